/** The faults of the nemesis that concern evictions. profiles.ts describes each of them. */
import { EVICTION_CAUSES } from '../../src/platform/metrics/counters.ts';
import { decodeTermRecord, TERM_PREFIX } from '../../src/storage/slots/records.ts';
import { wasRemoved } from '../../src/storage/slots/shards-plan.ts';
import { prefixEnd } from '../../src/storage/store.ts';
import type { Cluster } from './cluster.ts';
import type { SimProcess } from './process.ts';
import type { ModelStore } from './world/model-store.ts';
import type { Random } from '../../harness/random.ts';

/** Within this time the terms of a dead or frozen process must have ended. Its leases last at least 3 s. */
const EVICTED_MS = 2_000;
/** The time that processes get to find each other before the next failover. */
const RECOVERY_MS = 3_500;

export class EvictionFaults {
  private readonly cluster: Cluster;
  private readonly random: Random;
  private readonly isOver: () => boolean;
  private nextFailoverAt: number;

  /** @param isOver whether the period of faults has ended */
  constructor(cluster: Cluster, random: Random, isOver: () => boolean) {
    this.cluster = cluster;
    this.random = random;
    this.isOver = isOver;
    this.nextFailoverAt = cluster.scheduler.now + RECOVERY_MS;
  }

  /** Strikes now, or right after the next write to the store, so that it often hits between two steps. */
  evict(machine: number, store: ModelStore): void {
    const process = this.cluster.machines[machine];
    if (process === undefined) return;
    const strike = (): void => {
      const changes = termKeysOf(process, store).map((key) => ({ delete: key }));
      if (!this.isOver() && !store.down) store.txn({ compares: [], changes }, 'nemesis');
    };
    if (this.random.chance(0.3)) return strike();
    const watcher = (): void => {
      store.watchers.delete(watcher);
      this.cluster.scheduler.after(0, `${process.id} is evicted from ${store.name}`, strike);
    };
    store.watchers.add(watcher);
  }

  frame(machine: number): void {
    const { random } = this;
    const victim = this.cluster.machines[machine];
    if (victim === undefined) return;
    // The victim must be able to rebut the votes.
    const cause = random.pick(EVICTION_CAUSES.filter((one) => one !== 'unresponsive'));
    const accusers = this.cluster.processes.filter((process) => process !== victim && random.chance(0.8));
    const pairs = accusers.map((accuser) => [accuser, victim]);
    if (random.chance(0.5)) pairs.push(...accusers.map((accuser) => [victim, accuser]));
    for (const [accuser, suspect] of pairs) {
      accuser.frame(suspect.id, cause);
      const end = (): void => accuser.frame(suspect.id);
      this.cluster.scheduler.after(random.between(0, 1_500), `${accuser.id} trusts ${suspect.id}`, end);
    }
  }

  failover(machine: number): void {
    const { cluster } = this;
    const { scheduler } = cluster;
    const process = cluster.machines[machine];
    if (process === undefined || scheduler.now < this.nextFailoverAt) return;
    this.nextFailoverAt = scheduler.now + EVICTED_MS + RECOVERY_MS;
    const how = this.random.pick(['freeze', 'kill', 'restart']);
    // With places, each machine is its own region, and nobody evicts a process in another region.
    const listed = how !== 'restart' && cluster.has('places') ? [] : cluster.listedStores;
    const { version } = cluster.plan;
    if (how === 'freeze') process.pause(process.process);
    else cluster.kill(machine);
    if (how === 'restart') cluster.start(machine);
    scheduler.after(EVICTED_MS, 'nemesis checks the failover', () => {
      if (this.isOver()) return;
      // Nobody evicts from a shard while it is removed, even if it has been added again since.
      for (const store of listed.filter(({ name }) => !wasRemoved(cluster.plan, name, version)))
        if (termKeysOf(process, store).length > 0)
          cluster.violate(
            'liveness',
            `${process.id} still has terms in ${store.address} ${EVICTED_MS} ms after the fault "${how}"`,
          );
      if (how === 'freeze') process.resume(process.process);
      if (how === 'kill') cluster.start(machine);
    });
  }
}

function termKeysOf({ id }: SimProcess, store: ModelStore): string[] {
  const { entries } = store.range(TERM_PREFIX, prefixEnd(TERM_PREFIX), Infinity, false);
  return entries.filter(({ value }) => decodeTermRecord(value).process === id).map(({ key }) => key);
}
