/**
 * The shards that this process uses, in the order in which workers, routing and metrics number them. The
 * list follows the plans that operators apply, without a restart:
 *
 *   a newer plan ──► new shards are opened, weights change, slots begin to move
 *     └─► a shard that the plan has removed has no slots left: it is closed, and its number is not reused
 *
 * The number identifies a shard in this process. Its name doesn't, because a later shard may get the same.
 */
import { changedConnection, nearFirst, type ShardSettings } from '../../platform/config/shards.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Log } from '../../platform/log.ts';
import { isSharedShard } from '../../storage/engines.ts';
import { hasShard, type ShardsPlan, targetsOf, wasRemoved } from '../../storage/slots/shards-plan.ts';
import type { WorkerShards } from '../../worker/channel/messages.ts';

/** The name of a shard that was removed. */
const REMOVED = '';

export interface ShardListHost {
  /** Prepares the process for a new shard. @throws Error if this process can't use the shard */
  prepare(shard: ShardSettings): void;
  /** Sends the change to the workers and the other threads. Removed shards still have their names. */
  publish(change: Omit<WorkerShards, 'kind'>): void;
  readonly log: Log<'info' | 'warn' | 'error'>;
}

export class ShardList {
  /** These two arrays only grow, and are shared with every part that refers to shards by number. */
  readonly settings: ShardSettings[];
  readonly names: string[];
  plan: ShardsPlan;
  private host: ShardListHost | undefined;
  /** A plan that came before `start`. */
  private early: ShardsPlan | undefined;

  private readonly region: string | undefined;

  /**
   * @param plan the plan that was applied last, with this process's connection settings
   * @param region where this process runs, if there are places
   */
  constructor(plan: ShardsPlan, region?: string) {
    this.plan = plan;
    this.region = region;
    this.settings = [...plan.shards];
    this.names = plan.shards.map(({ name }) => name);
  }

  /** True if other processes can use one of the shards, too. Every HTTP response asks. */
  get isShared(): boolean {
    return this.settings.some(isSharedAndCurrent);
  }

  /** The shards that have not been removed. */
  get current(): ShardSettings[] {
    return this.settings.filter(({ name }) => name !== REMOVED);
  }

  /** Undefined before `start`. */
  get log(): ShardListHost['log'] | undefined {
    return this.host?.log;
  }

  /** Starts following changes. Call this once the workers are running. */
  start(host: ShardListHost): void {
    this.host = host;
    if (this.plan.version > 0) this.publish([]);
    if (this.early !== undefined) this.follow(this.early);
  }

  /** Adopts a plan that was found in a shard, if it is newer than the current one. */
  follow(plan: ShardsPlan): void {
    const { host, names, settings } = this;
    // Ignore a plan that predates the places.
    const isOld = plan.places === undefined && settings.some(({ place }) => place !== undefined);
    if (plan.version <= this.plan.version || isOld) return;
    if (host === undefined) {
      if (plan.version > (this.early?.version ?? 0)) this.early = plan;
      return;
    }
    const last = this.plan;
    // This process may have missed the plans between the removal of a shard and the reuse of its name.
    const removed = names.filter(
      (name) => name !== REMOVED && (!hasShard(plan, name) || wasRemoved(plan, name, last.version)),
    );
    // Warn only about settings that this plan changes. Other settings may differ on this machine on
    // purpose.
    const changed = plan.shards.filter(
      (shard) => !removed.includes(shard.name) && restartWarnings(last.shards, [shard]).length > 0,
    );
    for (const warning of restartWarnings(this.current, changed))
      host.log.warn({ version: plan.version }, warning);
    this.plan = plan;
    const { version, by, paused } = plan;
    host.log.info({ version, by, paused, removed }, `the shards were changed: ${describeWeights(plan)}`);
    // Every thread closes a shard before it learns of another with the same name.
    const replaced = removed.filter((name) => hasShard(plan, name));
    if (replaced.length > 0) this.publish(replaced);
    for (const shard of plan.shards) {
      const at = names.indexOf(shard.name);
      if (at >= 0) settings[at] = { ...settings[at], weight: shard.weight };
      else this.add(nearFirst(shard, this.region), host);
    }
    this.publish(removed.filter((name) => !replaced.includes(name)));
  }

  private add(shard: ShardSettings, host: ShardListHost): void {
    try {
      if (this.names.length >= LIMITS.shardsMax)
        throw new Error(
          `this process has had ${LIMITS.shardsMax} shards, including removed ones: restart it`,
        );
      host.prepare(shard);
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error);
      host.log.error(
        { shard: shard.name },
        `shard ${shard.name} can't be used, so no slot moves there: ${why}`,
      );
      return;
    }
    this.names.push(shard.name);
    this.settings.push(shard);
  }

  private publish(removed: readonly string[]): void {
    const { names, settings } = this;
    this.host!.publish({ shards: [...settings], removed, targets: targetsOf(this.plan) });
    for (const name of removed) {
      const at = names.indexOf(name);
      names[at] = REMOVED;
      settings[at] = { ...settings[at], name: REMOVED, weight: 0 };
    }
  }
}

function isSharedAndCurrent(shard: ShardSettings): boolean {
  return shard.name !== REMOVED && isSharedShard(shard);
}

/** Returns a warning for each shard whose new settings take effect only after a restart. */
export function restartWarnings(used: readonly ShardSettings[], wanted: readonly ShardSettings[]): string[] {
  return wanted.flatMap((shard) => {
    const before = used.find(({ name }) => name === shard.name);
    const changed = before === undefined ? [] : changedConnection(before, shard);
    if (changed.length === 0) return [];
    return (
      `shard ${shard.name} has new settings (${changed.join(', ')}) that running processes don't use: ` +
      'a restart is required. Copy the shards file to each machine, and restart the processes one by one'
    );
  });
}

function describeWeights({ shards }: ShardsPlan): string {
  return shards.map(({ name, weight }) => `${name} has weight ${weight}`).join(', ');
}
