/** The previous release ran two workers on a machine with three or more cores. This version runs one. */
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { PROVISION_MS } from '../../../harness/servers/etcd.ts';
import type { HoldfastServer } from '../../../harness/servers/holdfast.ts';
import { slotsOwnedIn } from '../../../harness/servers/processes.ts';
import { LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { releaseMissing } from '../../servers/missing/release.ts';
import { type Claim, HttpClient } from '../http.ts';
import { Stage, type StartOptions, type StoreName } from '../stores.ts';

const LOCKS = 200;

describe.skipIf(etcdMissing || releaseMissing)('from two workers to the default', () => {
  let previous: StartOptions;

  beforeAll(async () => {
    previous = { program: (await provideRelease(LATEST_RELEASE)).path, args: ['--workers', '2'] };
  }, PROVISION_MS);

  async function open(store: StoreName): Promise<Stage> {
    const stage = new Stage(store, [1]);
    onTestFinished(() => stage.close());
    await stage.open();
    await stage.start(previous);
    return stage;
  }

  async function acquire({ http }: Stage, prefix: string): Promise<Claim[]> {
    const names = Array.from({ length: LOCKS }, (_, i) => `${prefix}-${i}`);
    const { body } = await http.batch(names.map((name) => ({ op: 'acquire', name, ttlMs: 600_000 })));
    expect(body.results).toMatchObject(names.map(() => ({ status: 201 })));
    return names.map((name, i) => ({ ...body.results[i], name }));
  }

  async function expectHeld({ url }: HoldfastServer, claims: readonly Claim[]): Promise<void> {
    const renewals = claims.map(({ name, lockToken }) => ({ op: 'renew', name, lockToken }));
    const { body } = await new HttpClient(url).batch(renewals);
    expect(body.results).toMatchObject(claims.map(({ fencingToken }) => ({ status: 200, fencingToken })));
  }

  it.each(['stop', 'kill'] as const)('a data folder keeps its locks after a %s', async (end) => {
    const stage = await open('embedded');
    // A worker's first commit bypasses the log.
    const claims = [...(await acquire(stage, 'a')), ...(await acquire(stage, 'b'))];
    await stage.server[end]();
    await expectHeld(await stage.start(), claims);
    await stage.server.kill();
    await expectHeld(await stage.start(), claims);
  });

  it('a cluster keeps its locks in a rolling upgrade, and ends with even shares', async () => {
    const stage = await open('etcd');
    const [first, second] = [stage.server, await stage.join(previous)];
    const claims = await acquire(stage, 'a');
    await first.stop();
    const upgraded = await stage.join({ port: first.port });
    await expectHeld(upgraded, claims);
    await second.kill();
    await expectHeld(await stage.join({ port: second.port }), claims);
    await until(async () => {
      const { body } = await new HttpClient(upgraded.url).call('GET', '/metrics');
      expect(slotsOwnedIn(body) / LIMITS.slots).toBeCloseTo(0.5, 1);
    });
  });
});
