/**
 * Outages of etcd that outlast the leases, while clients compete for locks. The log shows where the slots came from
 * afterwards, so no test measures time.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { LIMITS } from '../../src/platform/limits.ts';
import { Relay } from '../client/live/relay.ts';
import { until } from '../../harness/patience.ts';
import { Cluster } from '../../harness/servers/cluster.ts';
import { PROVISION_MS } from '../../harness/servers/etcd.ts';
import { pause } from '../../harness/servers/holdfast.ts';
import { etcdMissing } from '../servers/missing/etcd.ts';
import { Owners } from '../../harness/servers/owners.ts';
import type { Processes } from '../../harness/servers/processes.ts';
import { checkClaims } from '../../harness/chaos/checker.ts';
import { Contenders } from '../../harness/chaos/contenders.ts';
import { HeldLocks } from '../../harness/chaos/held-locks.ts';

const OUTAGE_MS = LIMITS.leaseTtlMs + 1_500;
/** Nearly every slot is then large enough to have its effects undone. */
const LOCKS = 2 * LIMITS.undoRowsMin * LIMITS.slots;
const CONTENDED = Array.from({ length: 40 }, (_, i) => `contended/${i}`);

describe.skipIf(etcdMissing).each([
  { count: 1, members: 1, frozen: 'etcd is paused' },
  { count: 2, members: 3, frozen: 'etcd has no quorum' },
] as const)('$count processes', ({ count, members, frozen }) => {
  let cluster: Cluster;
  let relays: Relay[] = [];
  let processes: Processes;
  let held: HeldLocks;
  let names: string[];

  beforeAll(async () => {
    cluster = await Cluster.inTemporaryFolder('outage');
    await cluster.startShards(1, { members });
    relays = await Promise.all(cluster.endpoints[0].map((url) => Relay.start(Number(new URL(url).port))));
    processes = await cluster.startProcesses(count, {
      etcd: [relays.map(({ url }) => url)],
      args: ['--workers', '1'],
    });
    held = await HeldLocks.acquire(processes.places[0].wsUrl, 'held', LOCKS);
    names = held.onePerSlot(await Owners.read(cluster.endpoints));
  }, PROVISION_MS);

  afterAll(async () => {
    for (const relay of relays) relay.stop();
    await cluster?.kill();
  });

  /** Adds up a field of all takeovers so far. */
  function logged(field: string): number {
    const lines = processes.places.flatMap(({ server }) => server.output.split('\n'));
    const takeovers = lines.filter((line) => line.includes('slots taken over'));
    return takeovers.reduce((sum, line) => sum + (JSON.parse(line.slice(line.indexOf('{')))[field] ?? 0), 0);
  }
  const loaded = (): number => logged('slots') - logged('fromLastTerm') - logged('fromStandby');

  async function copied(): Promise<void> {
    await processes.settled();
    for (const { url } of count > 1 ? processes.places : [])
      await until(async () => {
        const metrics = await (await fetch(`${url}/metrics`)).text();
        const [owned, copies] = ['slots_owned', 'standby_slots'].map((name) =>
          Number(new RegExp(`^holdfast_${name}\\S* (\\d+)`, 'm').exec(metrics)![1]),
        );
        expect(owned + copies).toBe(LIMITS.slots);
      });
  }

  async function outage(setDown: (isDown: boolean) => void): Promise<void> {
    await copied();
    const before = loaded();
    const wsUrl = (socket: number): string => processes.places[socket % count].wsUrl;
    const contenders = new Contenders({
      wsUrl,
      names: CONTENDED,
      sockets: 2,
      clientsPerSocket: 20,
      ttlMs: 15_000,
    });
    contenders.start();
    await pause(300);
    setDown(true);
    await pause(OUTAGE_MS);
    setDown(false);
    await held.renew(wsUrl(0), names);
    await contenders.stop();
    expect([...contenders.wrong, ...checkClaims(contenders.held)]).toEqual([]);
    // By chance, the slot of a contended lock may be too small.
    expect(loaded() - before).toBeLessThan(3);
  }

  test('serve their slots from memory after they were cut off from etcd', async () => {
    await outage((isCut) => relays.forEach((relay) => (relay.isCut = isCut)));
    await until(() => expect(logged('fromLastTerm')).toBeGreaterThan(LIMITS.slots / 3));
  });

  // Whether the leases survive depends on a race in etcd, and on whether it elects a leader.
  test(`load no slots after ${frozen}`, () =>
    outage((isDown) => {
      for (const member of cluster.shards[0].members.slice(0, 2)) member[isDown ? 'pause' : 'resume']();
    }));
});
