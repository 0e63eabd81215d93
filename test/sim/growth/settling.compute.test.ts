/** Where the slots of a whole cluster come to rest, and which of them move on the way. */
import { expect, it } from 'vitest';
import { decodeSlotRecord, PLAN_KEY, SLOT_PREFIX } from '../../../src/storage/slots/records.ts';
import { encodePlan } from '../../../src/storage/slots/shards-plan.ts';
import { checkAtRest } from '../checks/placement-check.ts';
import type { Cluster } from '../cluster.ts';
import { beginCluster, runFor, SETTLE_MS, writersOf } from './calm-cluster.ts';

const SLOTS = 256;
const ABSENCE_MS = 2_500;

async function settled(owners: number, shards: number): Promise<Cluster> {
  const cluster = await beginCluster({ owners, workers: 1, shards, slots: SLOTS });
  await runFor(cluster, SETTLE_MS);
  return cluster;
}

function handedOverSince({ stores }: Cluster, since: number): Set<number> {
  const changes = stores.flatMap(({ log }) =>
    log.flatMap((write) => (write.at > since ? write.changes : [])),
  );
  const handovers = changes.filter(
    ({ key, value }) => key.startsWith(SLOT_PREFIX) && value && decodeSlotRecord(value).next !== null,
  );
  return new Set(handovers.map(({ key }) => Number(key.slice(SLOT_PREFIX.length))));
}

async function expectToSettle(cluster: Cluster): Promise<void> {
  await runFor(cluster, 2 * SETTLE_MS);
  const since = cluster.scheduler.now;
  await runFor(cluster, SETTLE_MS);
  expect(handedOverSince(cluster, since)).toEqual(new Set());
  expect(writersOf(cluster).flatMap(({ slots }) => [...slots])).toHaveLength(SLOTS);
}

function applyWeights(cluster: Cluster, weights: number[], paused: boolean, stores = cluster.stores): void {
  const shards = weights.map((weight, i) => cluster.settingsOf(`s${i}`, weight));
  const plan = { ...cluster.plan, version: cluster.plan.version + 1, shards, movesPerSecond: 50, paused };
  for (const store of stores)
    store.txn({ compares: [], changes: [{ put: PLAN_KEY, value: encodePlan(plan) }] }, 'operator');
  cluster.setPlan(plan);
}

it('moves only the slots of a restarted process, and returns them', async () => {
  const cluster = await settled(3, 3);
  const before = writersOf(cluster);
  expect(before.map(({ machine }) => machine)).toEqual([0, 1, 2]);
  for (const { machine, slots } of before) {
    const since = cluster.scheduler.now;
    // A stop may wait 1.5 s for its peers, and the process must be back before the others rebalance.
    const restartInMs = () => Math.max(0, since + ABSENCE_MS - cluster.scheduler.now);
    cluster.stop(machine, () =>
      cluster.scheduler.after(restartInMs(), 'restart', () => cluster.start(machine)),
    );
    await runFor(cluster, 2 * SETTLE_MS);
    expect(handedOverSince(cluster, since)).toEqual(slots);
    expect(writersOf(cluster)).toEqual(before);
  }
});

it('comes to rest while a process has no term on its shard', async () => {
  const cluster = await settled(3, 3);
  const before = writersOf(cluster);
  for (const connection of cluster.processes[0].connections)
    connection.partitioned = connection.name === before[0].shard;
  await expectToSettle(cluster);
  cluster.heal();
  await expectToSettle(cluster);
  expect(writersOf(cluster)).toEqual(before);
});

it('comes to rest while a plan has reached only one shard', async () => {
  const cluster = await settled(3, 3);
  for (const connection of cluster.processes[0].connections)
    connection.partitioned = connection.name === 's0';
  applyWeights(cluster, [5, 1, 2], true, cluster.stores.slice(0, 1));
  await expectToSettle(cluster);
});

it('keeps shares even while moves are paused, and follows the weights afterwards', async () => {
  const cluster = await settled(4, 3);
  applyWeights(cluster, [0, 1, 3], true);
  await expectToSettle(cluster);
  for (const { front } of cluster.processes)
    expect(front.core.routing.ownedCount).toBeGreaterThan((0.7 * SLOTS) / 4);
  const since = cluster.scheduler.now;
  applyWeights(cluster, [0, 1, 3], false);
  await runFor(cluster, SETTLE_MS);
  expect(handedOverSince(cluster, since)).toEqual(new Set());
  expect(
    writersOf(cluster)
      .map(({ shard }) => shard)
      .sort(),
  ).toEqual(['s1', 's2', 's2', 's2']);
  checkAtRest(cluster);
  expect(cluster.violations).toEqual([]);
});
