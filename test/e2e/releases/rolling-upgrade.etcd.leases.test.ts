/** Tests processes of a released and the current version on the same shard, as in a rolling upgrade. */
import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { PROVISION_MS, startTestEtcd, type EtcdCluster } from '../../../harness/servers/etcd.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { Owners } from '../../../harness/servers/owners.ts';
import { Processes, type ManagedProcess } from '../../../harness/servers/processes.ts';
import { LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { releaseMissing } from '../../servers/missing/release.ts';
import { HttpClient } from '../http.ts';
import { until } from '../../../harness/patience.ts';

interface Held {
  readonly name: string;
  readonly lockToken: string;
  readonly fencingToken: number;
}

/** Enough locks that each process owns some of them. */
const LOCKS = 24;

describe.skipIf(etcdMissing || releaseMissing)('a rolling upgrade from the previous release', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let etcd: EtcdCluster;
  let processes: Processes;
  const held: Held[] = [];
  beforeAll(async () => {
    folder = await temporaryFolder();
    etcd = await startTestEtcd();
    const { path: program } = await provideRelease(LATEST_RELEASE);
    processes = await Processes.start({
      count: 2,
      etcd: [etcd.endpoints],
      folder: folder.path,
      program,
      args: ['--workers', '1', '--request-timeout-ms', '60000'],
      env: { HOLDFAST_AUDIT: 'audit' },
    });
  }, PROVISION_MS);
  afterAll(async () => {
    await processes?.kill();
    await etcd?.stop();
    await folder?.remove();
  });

  const at = (place: ManagedProcess) => new HttpClient(place.url);

  async function take(place: ManagedProcess, prefix: string): Promise<void> {
    for (let i = 0; i < LOCKS; i++) {
      const { status, body } = await at(place).acquire(`${prefix}-${i}`, { ttlMs: 600_000 });
      expect(status, JSON.stringify(body)).toBe(201);
      held.push(body as Held);
    }
  }

  /**
   * Sends the request through each of `places`, so that one of them must forward
   * it to the owner of the lock.
   */
  async function expectAllHeld(places: readonly ManagedProcess[]): Promise<void> {
    for (const place of places) {
      for (const { name, lockToken, fencingToken } of held) {
        const { status, body } = await at(place).renew(name, lockToken);
        expect([name, status, body.fencingToken]).toEqual([name, 200, fencingToken]);
        expect((await at(place).acquire(name)).status).toBe(409);
      }
    }
  }

  async function upgrade(place: ManagedProcess): Promise<void> {
    await place.stop();
    place.program = undefined;
    await place.start();
    await processes.settled();
  }

  it('keeps every lock while both versions serve, and each forwards to the other', async () => {
    const [first, second] = processes.places;
    await take(first, 'before');
    await upgrade(first);
    await take(first, 'at-new');
    await take(second, 'at-old');
    const owners = await Owners.read([etcd.endpoints]);
    expect(new Set(held.map(({ name }) => owners.addressOf(name)))).toEqual(
      new Set([first.address, second.address]),
    );
    await expectAllHeld(processes.places);
  });

  it('lets a client wait at one version for a lock that is released at the other', async () => {
    for (const [here, there] of [processes.places, [...processes.places].reverse()]) {
      for (const name of ['hand-off-1', 'hand-off-2', 'hand-off-3', 'hand-off-4']) {
        const holder = await at(here).acquire(name);
        const waiter = at(there).acquire(name, { waitMs: 10_000 });
        while ((await at(here).get(name)).body.queueLength === 0);
        expect((await at(here).release(name, holder.body.lockToken)).status).toBe(204);
        const { status, body } = await waiter;
        expect(status).toBe(201);
        expect((await at(there).release(name, body.lockToken)).status).toBe(204);
      }
    }
  });

  it("accepts a standby's wait at both versions, and shows it without its session", async () => {
    const [current, old] = processes.places;
    const owners = await Owners.read([etcd.endpoints]);
    const { sessionId } = (await at(old).call('POST', '/v1/sessions', { body: { ttlMs: 600_000 } })).body;
    for (const owner of processes.places)
      for (const front of processes.places) {
        const { name } = held.find((one) => owners.addressOf(one.name) === owner.address)!;
        const lockToken = randomUUID();
        const request = {
          body: { sessionId, lockToken, waitMs: 60_000 },
          headers: { 'holdfast-standby': 'true' },
        };
        const wait = at(front).call('POST', `/v1/locks/${name}`, request);
        const state = async () => (await at(front).call('GET', `/v1/locks/${name}?waiters=true`)).body;
        await until(async () => expect((await state()).waiters).toHaveLength(1));
        expect(JSON.stringify(await state())).not.toContain('session');
        await at(front).release(name, lockToken);
        expect((await wait).body.code).toBe('cancelled');
      }
    expect((await at(current).call('GET', '/v1/waits')).body.missing).toEqual([]);
  });

  it('cancels a wait at either version, whichever owns the lock', async () => {
    const owners = await Owners.read([etcd.endpoints]);
    for (const owner of processes.places)
      for (const front of processes.places) {
        const { name } = held.find((one) => owners.addressOf(one.name) === owner.address)!;
        const wait = at(front).acquire(name, { owner: 'stuck', waitMs: 60_000 });
        await until(async () => (await at(front).get(name)).body.queueLength === 1);
        const body = { owner: 'stuck', reason: 'a test' };
        const response = await at(front).call('POST', `/v1/locks/${name}/cancel-wait`, { body });
        expect([response.body.cancelled, (await wait).body.code]).toEqual([1, 'cancelled_by_admin']);
      }
  });

  it('can be rolled back: the old version reads what the new one wrote before it was killed', async () => {
    const [first, second] = processes.places;
    await first.kill();
    // Until it notices the closed link, a forwarded request has an unknown outcome.
    await until(async () => expect(await second.slotsOwned()).toBe(LIMITS.slots), { timeout: 90_000 });
    await expectAllHeld([second]);
    await first.start();
    await processes.settled();
  });

  it('ends with the new version alone, and every lock as it was', async () => {
    const [, second] = processes.places;
    await upgrade(second);
    await expectAllHeld(processes.places);
    for (const { name, lockToken } of held)
      expect((await at(second).release(name, lockToken)).status).toBe(204);
  });
});
