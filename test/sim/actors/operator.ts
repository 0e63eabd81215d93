/** An operator who repairs stores. A repair often dies halfway, and is retried until it has worked. */
import { waitForLocks } from '../../../src/cluster/admin/lost-locks.ts';
import { declareLost } from '../../../src/cluster/admin/lost-shard.ts';
import { acceptRestored } from '../../../src/cluster/admin/restored-shard.ts';
import { type Clock, sleep } from '../../../src/platform/clock.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { CLUSTER_KEY, decodeClusterRecord, HALTED_KEY } from '../../../src/storage/slots/records.ts';
import type { ShardStore } from '../../../src/storage/store.ts';
import type { Cluster, RestoredStore } from '../cluster.ts';
import { type Host, ModelConnection, type NetworkFaults } from '../world/model-connection.ts';
import type { ModelStore } from '../world/model-store.ts';
import type { Random } from '../../../harness/random.ts';
import { Domain } from '../world/scheduler.ts';
import { SimClock } from '../world/sim-clock.ts';
import { PIPED_TTL_MS_MAX } from './piper.ts';

const AGAIN_MS = 200;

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
    attempt: (lost, others, options) => {
      const siblings = siblingsOf(cluster, lost, others);
      const witnesses = siblings.length > 0 ? siblings : others;
      return declareLost(lost, cluster.placeOf(lost.name), witnesses, {
        ...options,
        longestTtlMs: statedTtlMs(siblings),
      });
    },
  });
}

/** Does what `holdfast shards restored` does, once the workers have halted the store. */
export function acceptStore(cluster: Cluster, restored: RestoredStore, random: Random): void {
  operate(cluster, restored.store, random, {
    isDone: () => restored.isAccepted,
    attempt: async (store, all, options) => {
      const others = siblingsOf(cluster, store, all);
      if ((await store.get(HALTED_KEY)) === undefined) throw new Error(`${store.name} is not halted`);
      const { waitMs } = await waitForLocks(store, others, statedTtlMs(others));
      await acceptRestored(store, others, { ...options, waitMs });
      restored.isAccepted = true;
    },
  });
}

/** `--longest-ttl`. Only siblings record a store's TTLs, so a store that is alone in its place would wait a day. */
function statedTtlMs(siblings: readonly ShardStore[]): number | undefined {
  return siblings.length > 0 ? undefined : PIPED_TTL_MS_MAX + LIMITS.lockDelayMsMax;
}

function siblingsOf(cluster: Cluster, store: ShardStore, others: readonly ShardStore[]): ShardStore[] {
  return others.filter(({ name }) => cluster.placeOf(name) === cluster.placeOf(store.name));
}

/** Connects a new operator to these stores. */
export function connect(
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
