/** Upgrades and rollbacks in virtual time, with the publisher's own code of each release that divided the work differently. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import type { ChainedEvent } from '../../../harness/copying-chain.ts';
import type { Timer } from '../../../src/platform/clock.ts';
import { textOf } from '../../../harness/servers/audit-events.ts';
import { provideRelease } from '../../../harness/servers/release.ts';
import { bySlot, IDENTITY, TrailCluster, type TrailProcess } from '../trail-cluster.ts';
import { runWithFaults, SLOTS } from '../trail-faults.ts';

const SEEDS = Array.from({ length: Number(process.env.HOLDFAST_AUDIT_SEEDS ?? 8) }, (_, i) => i + 1);

/** The exports of the release's modules. */
let old: any;
/** The process that has just announced that it publishes. It starts its heartbeat next. */
let elected: TrailProcess;

async function load(release: string, files: readonly string[]): Promise<void> {
  const { path } = await provideRelease(release);
  const urls = ['audit/kafka/publisher.js', 'storage/store.js', ...files].map((file) =>
    pathToFileURL(join(path, 'dist', file)),
  );
  old = Object.assign({}, ...(await Promise.all(urls.map(({ href }) => import(href)))));
}

beforeAll(() => {
  vi.stubGlobal('setInterval', (run: () => void, ms: number): Timer => {
    const { clock } = elected;
    const repeat = (): void => ((timer = clock.after(ms, repeat)), run());
    let timer = clock.after(ms, repeat);
    return { cancel: () => timer.cancel() };
  });
  vi.stubGlobal('clearInterval', (timer: Timer) => timer.cancel());
});
afterAll(() => void vi.unstubAllGlobals());

/** A release recognizes only its own class of errors. */
function storesOf({ connections }: TrailProcess): { name: string }[] {
  const rethrow = ({ outcome, message }: any): never => {
    throw new old.ShardError(outcome, message);
  };
  return connections.map((store: any) => ({
    name: store.name,
    engine: store.engine,
    ...Object.fromEntries(
      ['get', 'range', 'txn', 'status'].map((call) => [
        call,
        (...args: unknown[]) => store[call](...args).catch(rethrow),
      ]),
    ),
  }));
}

/** All processes divide the slots, and each reads every shard. */
function runSharing(process: TrailProcess, cluster: TrailCluster): void {
  const { id, clock, stageOf } = process;
  const stores = storesOf(process);
  const trimmer = new old.Trimmer(['kafka'], clock, stageOf('backlog'), () => {});
  const publisher = new old.Publisher({
    identity: IDENTITY,
    process: id,
    clock,
    stages: { events: stageOf('kafka'), heads: stageOf('heads') },
    openSender: () => cluster.senderOf(process),
    onPublished: (bookmark: unknown) => trimmer.setBookmark('kafka', bookmark),
  });
  trimmer.setStores(stores);
  process.onShards = (draining) =>
    publisher.setStores(
      stores,
      stores.filter(({ name }) => draining.includes(name)),
    );
  process.onShards([]);
  const ended = publisher.run().then(() => trimmer.stop());
  process.stop = () => (publisher.stop(), ended);
}

/** One process publishes everything. */
function runAlone(process: TrailProcess): void {
  let undelivered: ChainedEvent[] | undefined;
  const producer = {
    // If it is stopped while a send fails, the release skips those events and sends later ones. No other
    // version can make up for that, so Kafka stays unreachable for such a process.
    send: async (events: ChainedEvent[]) => {
      if (events !== (undelivered ??= events)) throw new Error('no response from Kafka');
      await process.send(events.map(textOf));
      undelivered = undefined;
    },
    sendHeads: () => process.send([]),
    close: async () => {},
  };
  const events = Object.assign(process.stageOf('kafka'), { report: () => (elected = process) });
  const stores = storesOf(process);
  const stages = { events, heads: process.stageOf('heads') };
  const publisher = new old.Publisher(stores, IDENTITY, process.id, producer, process.clock, stages);
  const ended = publisher.run();
  process.stop = () => publisher.stop().then(() => ended);
}

describe.each([
  { release: '71d64cba', files: [], run: runAlone, followsMoves: false },
  { release: 'd6d2a892', files: ['audit/trimmer.js'], run: runSharing, followsMoves: true },
])('beside $release', (version) => {
  beforeAll(() => load(version.release, version.files));

  it.each(SEEDS)('no event is lost and no chain breaks while the versions take turns (seed %i)', (seed) =>
    runWithFaults(seed, version),
  );

  it('the release continues after all processes were killed, and so does this version', async () => {
    const cluster = new TrailCluster(1);
    for (const isRelease of [true, false, true, false]) {
      for (const process of cluster.processes) cluster.kill(process);
      for (let i = 0; i < 2; i++)
        cluster.start(isRelease ? (process) => version.run(process, cluster) : undefined);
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
