/** An operator who takes the steps of `holdfast shards apply`: adds stores, empties them and removes them. */
import { decidePlan } from '../../../src/cluster/admin/plan-copies.ts';
import { slotsThatNeed } from '../../../src/cluster/admin/removed-shards.ts';
import { whyPublishersNeed } from '../../../src/cluster/admin/unpublished-trail.ts';
import { sleep } from '../../../src/platform/clock.ts';
import type { ShardSettings } from '../../../src/platform/config/shards.ts';
import { ClusterUnreachable, checkAllJoined } from '../../../src/storage/slots/bootstrap.ts';
import { hasShard, type ShardsPlan, withRemovals } from '../../../src/storage/slots/shards-plan.ts';
import { ShardError, type ShardStore } from '../../../src/storage/store.ts';
import type { Cluster } from '../cluster.ts';
import { CALM, type Host, ModelConnection } from '../world/model-connection.ts';
import type { Random } from '../../../harness/random.ts';
import { connect } from './operator.ts';

const CHANGE_EVERY_MS = 700;
const AGAIN_MS = 200;

export class ShardChanger {
  private readonly cluster: Cluster;
  private readonly random: Random;
  private readonly host: Host;
  /** One for each of the cluster's stores. */
  private readonly connections: ModelConnection[];
  private readonly replacedShare: number;

  /** @param replacedShare how many of the removed shards give their names to new, empty stores */
  constructor(cluster: Cluster, random: Random, replacedShare: number) {
    const { connections, ...host } = connect(cluster, cluster.stores, random, CALM);
    this.cluster = cluster;
    this.random = random;
    this.host = host;
    this.connections = connections;
    this.replacedShare = replacedShare;
  }

  start(until: number): void {
    const { cluster, random } = this;
    const { domain, clock } = this.host;
    const repeat = async (): Promise<void> => {
      for (; cluster.scheduler.now < until; await sleep(clock, random.delay(CHANGE_EVERY_MS)))
        await this.change(random.pick(this.connections)).catch((error: unknown) => this.noteOutage(error));
    };
    const fail = (error: unknown): void => cluster.violate('defect', `${domain.name}: ${String(error)}`);
    cluster.scheduler.after(
      CHANGE_EVERY_MS,
      `${domain.name} starts`,
      () => void repeat().catch(fail),
      domain,
    );
  }

  private noteOutage(error: unknown): void {
    if (!(error instanceof ShardError || error instanceof ClusterUnreachable)) throw error;
    this.cluster.scheduler.note(`${this.host.domain.name}: ${error.message}`);
  }

  /** Takes the store one step further: added ─► weight 0 ─► removed ─► added. */
  private async change(store: ModelConnection): Promise<void> {
    const { cluster, random } = this;
    const { plan } = cluster;
    const listed = plan.shards.find(({ name }) => name === store.name);
    const shards = plan.shards.filter((shard) => shard !== listed);
    const others = this.connections.filter(({ name }) => shards.some((shard) => shard.name === name));
    if (listed?.weight !== 0) shards.push(cluster.settingsOf(store.name, listed === undefined ? 1 : 0));
    else if (await this.isNeeded(store, others)) return;
    if (!plan.shards.every((shard) => hasRoom(shards, shard.place?.name))) return;
    const stores = [...others, store];
    if (listed === undefined) await cluster.open(stores, shards, random);
    await checkAllJoined(stores);
    const next = { ...plan, shards, version: plan.version + 1, movesPerSecond: random.pick([10, 1_000]) };
    await this.decide(stores, plan, withRemovals(plan, next));
    if (listed?.weight === 0 && random.fork(`plan ${next.version}`).chance(this.replacedShare))
      this.replace(store);
  }

  private async isNeeded(store: ShardStore, others: readonly ShardStore[]): Promise<boolean> {
    if ((await slotsThatNeed(store, others)) > 0) return true;
    if (this.cluster.broker === undefined) return false;
    return (await whyPublishersNeed(store, others, this.host.clock.wallMs())) !== undefined;
  }

  /**
   * There is no other operator, so a version that is already taken is the result of an attempt that timed out.
   * Only the deciding store has that version. Like a second `apply`, this stores the same shards as the next one.
   */
  private async decide(stores: readonly ShardStore[], plan: ShardsPlan, next: ShardsPlan): Promise<void> {
    for (;;) {
      try {
        const isDecided = await decidePlan(stores, plan, next);
        this.cluster.setPlan(next);
        if (isDecided) return;
        const kept = stores.filter(({ name }) => hasShard(next, name));
        return await this.decide(kept, next, { ...next, version: next.version + 1 });
      } catch (error) {
        this.noteOutage(error);
        await sleep(this.host.clock, AGAIN_MS);
      }
    }
  }

  private replace(old: ModelConnection): void {
    const { cluster, host, connections } = this;
    const store = cluster.replaceStore(old.store);
    const random = this.random.fork(store.address);
    const connection = new ModelConnection(cluster.scheduler, random, store, host.domain.name, host, CALM);
    connections[connections.indexOf(old)] = connection;
  }
}

/** Whether some shard takes the slots of the place. */
function hasRoom(shards: readonly ShardSettings[], place: string | undefined): boolean {
  return shards.some((shard) => shard.weight > 0 && shard.place?.name === place);
}
