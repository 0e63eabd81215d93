/** Gateways while an operator acts or a shard fails, with the default limits. */
import { expect, it } from 'vitest';
import { addPlaces } from '../../../src/cluster/admin/add-places.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { SLOT_PREFIX, TERM_PREFIX } from '../../../src/storage/slots/records.ts';
import { prefixEnd } from '../../../src/storage/store.ts';
import { connect } from '../actors/operator.ts';
import { beginCalm, type Cluster } from '../cluster.ts';
import type { SimProcess } from '../process.ts';
import { CALM } from '../world/model-connection.ts';
import type { ModelStore } from '../world/model-store.ts';
import { Random } from '../../../harness/random.ts';

const SLOTS = 16;
const EXPIRED_MS = LIMITS.gatewayLeaseMs + 1_000;

const pass = ({ scheduler }: Cluster, ms: number) => scheduler.run(scheduler.now + ms);
const countIn = (store: ModelStore, prefix: string): number =>
  store.range(prefix, prefixEnd(prefix), Infinity, true).entries.length;
const readyGateways = ({ gateways }: Cluster): boolean[] =>
  gateways.map((gateway) => gateway!.front.core.cluster.readiness().ready);

/** Starts two owners and two gateways, with the slots spread by these weights. */
async function begin(...weights: number[]): Promise<Cluster> {
  const cluster = await beginCalm(new Random(1), 2, SLOTS, ['gateways']);
  cluster.reweigh(weights, 1_000);
  await pass(cluster, 6_000);
  return cluster;
}

function cutFromSecondShard({ connections }: SimProcess): void {
  for (const connection of connections) connection.partitioned = connection.name === 's1';
}

it('moves wait for a gateway that lacks their shard, which stays ready', async () => {
  const cluster = await begin(1, 0);
  cutFromSecondShard(cluster.gateways[0]!);
  await pass(cluster, EXPIRED_MS);
  cluster.reweigh([0, 1], 1_000);
  await pass(cluster, 10_000);
  expect([countIn(cluster.stores[1], SLOT_PREFIX), readyGateways(cluster)]).toEqual([0, [true, true]]);
  cluster.heal();
  await pass(cluster, 10_000);
  expect(countIn(cluster.stores[1], SLOT_PREFIX)).toBe(SLOTS);
});

it('a gateway that was paused while slots moved to a shard that it lacks is cut off', async () => {
  const cluster = await begin(1, 0);
  const gateway = cluster.gateways[0]!;
  cutFromSecondShard(gateway);
  gateway.pause(gateway.process);
  cluster.reweigh([1, 1], 1_000);
  await pass(cluster, 2 * EXPIRED_MS);
  gateway.resume(gateway.process);
  await pass(cluster, 15_000);
  expect(readyGateways(cluster)).toEqual([false, true]);
  cluster.heal();
  await pass(cluster, 10_000);
  expect(readyGateways(cluster)).toEqual([true, true]);
});

it('gateways stay ready during and after the outage of one shard', async () => {
  const cluster = await begin(1, 1);
  for (let ms = 0; ms < 35_000; ms += 100) {
    cluster.stores[1].down = ms < 20_000;
    await pass(cluster, 100);
    expect(readyGateways(cluster)).toEqual([true, true]);
  }
});

it('gateways prevent a conversion to places, and owners that were paused during it begin no terms', async () => {
  const cluster = await begin(1, 1);
  const place = { name: 'home', regions: ['here'] };
  const file = {
    slots: SLOTS,
    places: [place],
    shards: cluster.plan.shards.map((one) => ({ ...one, place })),
  };
  const { connections, clock } = connect(cluster, cluster.stores, new Random(2), CALM);
  const convertWithout = async (paused: readonly (SimProcess | undefined)[]): Promise<unknown> => {
    for (const one of paused) one!.pause(one!.process);
    await pass(cluster, EXPIRED_MS);
    const outcome = addPlaces(connections, file, clock, () => {}).catch(String);
    await pass(cluster, 2 * LIMITS.leaseTtlMs);
    return outcome;
  };
  expect(await convertWithout(cluster.machines)).toContain("places can't be added while gateway");
  expect(await convertWithout(cluster.gateways)).toBeUndefined();
  cluster.heal();
  await pass(cluster, 15_000);
  expect(cluster.stores.map((store) => countIn(store, TERM_PREFIX))).toEqual([0, 0]);
  expect(readyGateways(cluster)).toEqual([false, false]);
});
