/**
 * An operator who declares a store lost, and retries until the store has its slots back. The command often
 * dies halfway.
 */
import { sleep } from '../../../src/platform/clock.ts';
import { declareLost } from '../../../src/cluster/admin/lost-shard.ts';
import { CLUSTER_KEY, decodeClusterRecord } from '../../../src/storage/slots/records.ts';
import type { Cluster } from '../cluster.ts';
import { ModelConnection } from '../world/model-connection.ts';
import type { ModelStore } from '../world/model-store.ts';
import type { Random } from '../world/random.ts';
import { Domain } from '../world/scheduler.ts';
import { SimClock } from '../world/sim-clock.ts';

const AGAIN_MS = 200;

export function declareStoreLost(cluster: Cluster, store: ModelStore, random: Random): void {
  const { scheduler, stores } = cluster;
  const domain = new Domain(`operator ${random.hex(2)}`);
  const clock = new SimClock(scheduler, random.fork('clock'), 1).for(domain);
  const connections = [store, ...stores.filter((one) => one !== store)].map((one) => {
    const of = random.fork(one.name);
    return new ModelConnection(scheduler, of, one, domain.name, { domain, clock }, cluster.storeFaults);
  });
  const [lost, ...others] = connections;
  const isDone = (): boolean => {
    const record = store.get(CLUSTER_KEY);
    return record !== undefined && decodeClusterRecord(record.value).born;
  };
  const declare = async (): Promise<void> => {
    while (!isDone()) {
      // The operator does not know the clients' TTLs, but the other stores have recorded them.
      const options = { longestTtlMs: undefined, id: random.hex(8), clock };
      try {
        await declareLost(lost, undefined, others, options);
      } catch (error) {
        scheduler.note(`${domain.name}: ${String(error)}`);
        await sleep(clock, AGAIN_MS);
      }
    }
  };
  scheduler.after(0, `${domain.name} declares ${store.name} lost`, () => void declare(), domain);
  scheduler.after(random.between(0, 4_000), `${domain.name} ends`, () => {
    if (isDone()) return;
    domain.kill();
    declareStoreLost(cluster, store, random.fork('again'));
  });
}
