/** An operator who changes or repairs stores. A repair often dies halfway, and is retried until it has worked. */
import { waitForLocks } from '../../../src/cluster/admin/lost-locks.ts';
import { declareLost } from '../../../src/cluster/admin/lost-shard.ts';
import { decidePlan } from '../../../src/cluster/admin/plan-copies.ts';
import { slotsThatNeed } from '../../../src/cluster/admin/removed-shards.ts';
import { acceptRestored } from '../../../src/cluster/admin/restored-shard.ts';
import { type Clock, sleep } from '../../../src/platform/clock.ts';
import { openCluster, raiseFormat } from '../../../src/storage/slots/bootstrap.ts';
import { CLUSTER_KEY, decodeClusterRecord, HALTED_KEY } from '../../../src/storage/slots/records.ts';
import type { ShardStore } from '../../../src/storage/store.ts';
import type { Cluster, RestoredStore } from '../cluster.ts';
import { CALM, type Host, ModelConnection, type NetworkFaults } from '../world/model-connection.ts';
import type { ModelStore } from '../world/model-store.ts';
import type { Random } from '../world/random.ts';
import { Domain } from '../world/scheduler.ts';
import { SimClock } from '../world/sim-clock.ts';

const AGAIN_MS = 200;
const CHANGE_EVERY_MS = 700;

/** The operator never states the clients' TTLs, because the other stores have recorded them. */
interface Repair {
  isDone(): boolean;
  attempt(
    store: ShardStore,
    others: readonly ShardStore[],
    options: { id: string; clock: Clock },
  ): Promise<unknown>;
}

export function declareStoreLost(cluster: Cluster, store: ModelStore, random: Random): void {
  operate(cluster, store, random, {
    isDone: () => {
      const record = store.get(CLUSTER_KEY);
      return record !== undefined && decodeClusterRecord(record.value).born;
    },
    attempt: (lost, others, options) =>
      declareLost(lost, undefined, others, { ...options, longestTtlMs: undefined }),
  });
}

/** Does what `holdfast shards restored` does, once the workers have halted the store. */
export function acceptStore(cluster: Cluster, restored: RestoredStore, random: Random): void {
  operate(cluster, restored.store, random, {
    isDone: () => restored.isAccepted,
    attempt: async (store, others, options) => {
      if ((await store.get(HALTED_KEY)) === undefined) throw new Error(`${store.name} is not halted`);
      const { waitMs } = await waitForLocks(store, others, undefined);
      await acceptRestored(store, others, { ...options, waitMs });
      restored.isAccepted = true;
    },
  });
}

/** Takes the steps of `holdfast shards apply` until `until`: it adds stores, empties them and removes them. */
export function changeShards(cluster: Cluster, random: Random, until: number): void {
  const { scheduler, options } = cluster;
  const { domain, clock, connections } = connect(cluster, cluster.stores, random, CALM);
  const change = async (store: ShardStore): Promise<void> => {
    const { plan } = cluster;
    const listed = plan.shards.find(({ name }) => name === store.name);
    const shards = plan.shards.filter((shard) => shard !== listed);
    const others = connections.filter(({ name }) => shards.some((shard) => shard.name === name));
    if (listed?.weight !== 0) shards.push(cluster.settingsOf(store.name, listed === undefined ? 1 : 0));
    else if ((await slotsThatNeed(store, others)) > 0) return;
    if (shards.every(({ weight }) => weight === 0)) return;
    const stores = [...others, store];
    if (listed === undefined)
      await openCluster(stores, { slots: options.slots, shards }, (n) => random.hex(n));
    await raiseFormat(stores);
    const next = { ...plan, shards, version: plan.version + 1, movesPerSecond: random.pick([10, 1_000]) };
    if (await decidePlan(stores, plan, next)) cluster.setPlan(next);
  };
  const repeat = async (): Promise<void> => {
    for (; scheduler.now < until; await sleep(clock, random.delay(CHANGE_EVERY_MS)))
      await change(random.pick(connections));
  };
  const fail = (error: unknown): void => cluster.violate('defect', `${domain.name}: ${String(error)}`);
  scheduler.after(CHANGE_EVERY_MS, `${domain.name} starts`, () => void repeat().catch(fail), domain);
}

function connect(
  { scheduler }: Cluster,
  stores: readonly ModelStore[],
  random: Random,
  faults: NetworkFaults,
): Host & { connections: ModelConnection[] } {
  const domain = new Domain(`operator ${random.hex(2)}`);
  const host = { domain, clock: new SimClock(scheduler, random.fork('clock'), 1).for(domain) };
  const connections = stores.map(
    (store) => new ModelConnection(scheduler, random.fork(store.name), store, domain.name, host, faults),
  );
  return { ...host, connections };
}

function operate(cluster: Cluster, store: ModelStore, random: Random, repair: Repair): void {
  const { scheduler, stores } = cluster;
  const ownFirst = [store, ...stores.filter((one) => one !== store)];
  const { domain, clock, connections } = connect(cluster, ownFirst, random, cluster.storeFaults);
  const [own, ...others] = connections;
  const retry = async (): Promise<void> => {
    while (!repair.isDone()) {
      try {
        await repair.attempt(own, others, { id: random.hex(8), clock });
      } catch (error) {
        scheduler.note(`${domain.name}: ${String(error)}`);
        await sleep(clock, AGAIN_MS);
      }
    }
  };
  scheduler.after(0, `${domain.name} repairs ${store.name}`, () => void retry(), domain);
  scheduler.after(random.between(0, 4_000), `${domain.name} ends`, () => {
    if (repair.isDone()) return;
    domain.kill();
    operate(cluster, store, random.fork('again'), repair);
  });
}
