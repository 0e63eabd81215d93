/** Upgrades and rollbacks in virtual time, with the publisher's own code of the previous release. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeAll, describe, expect, it } from 'vitest';
import { LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { ShardError } from '../../../src/storage/store.ts';
import { bySlot, TrailCluster, type TrailProcess } from '../trail-cluster.ts';
import { runWithFaults, SLOTS } from '../trail-faults.ts';

const SEEDS = Array.from({ length: Number(process.env.HOLDFAST_AUDIT_SEEDS ?? 8) }, (_, i) => i + 1);

/** The exports of the release's modules. */
let old: any;

const runRelease = (process: TrailProcess, cluster: TrailCluster): void => cluster.runPublisher(process, old);

describe('beside the previous release', () => {
  beforeAll(async () => {
    const { path } = await provideRelease(LATEST_RELEASE);
    const files = ['audit/kafka/publisher.js', 'audit/trimmer.js', 'storage/store.js'];
    const urls = files.map((file) => pathToFileURL(join(path, 'dist', file)));
    old = Object.assign({}, ...(await Promise.all(urls.map(({ href }) => import(href)))));
    // The model shards throw this version's class of errors.
    Object.defineProperty(old.ShardError, Symbol.hasInstance, {
      value: (error: unknown) => error instanceof ShardError,
    });
  });

  it.each(SEEDS)('no event is lost and no chain breaks while the versions take turns (seed %i)', (seed) =>
    runWithFaults(seed, runRelease),
  );

  it('the release continues after all processes were killed, and so does this version', async () => {
    const cluster = new TrailCluster(1);
    for (const isRelease of [true, false, true, false]) {
      for (const process of cluster.processes) cluster.kill(process);
      for (let i = 0; i < 2; i++)
        cluster.start(isRelease ? (process) => runRelease(process, cluster) : undefined);
      for (let i = 0; i < 60; i++) {
        cluster.commit(
          cluster.shards[i % 2],
          SLOTS.filter((_, at) => at % 2 === i % 2),
        );
        await cluster.pass(350);
      }
      expect(cluster.expected.length - [...cluster.received.values()].flat().length).toBeLessThan(
        3 * SLOTS.length,
      );
    }
    await cluster.pass(5_000);
    expect(cluster.received).toEqual(bySlot(cluster.expected));
  });
});
