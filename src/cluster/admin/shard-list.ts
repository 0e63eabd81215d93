/**
 * The shards that this process works with, in the order in which workers, routing and metrics
 * number them. It follows what an operator applies, without a restart:
 *
 *   a newer plan ──► new shards are opened, weights change, slots begin to move
 *     └─► a shard that is not in it has no slots any more: closed; its number stays unused
 */
import type { Logger } from 'pino';
import { changedConnection, nearFirst, type ShardSettings } from '../../platform/config/shards.ts';
import { isSharedShard } from '../../storage/engines.ts';
import { type ShardsPlan, targetsOf } from '../../storage/slots/shards-plan.ts';
import type { WorkerShards } from '../../worker/channel/messages.ts';

/** The name of a shard that was removed. */
const REMOVED = '';

export interface ShardListHost {
  /** Gets ready for a new shard. @throws Error: this process can't use it */
  prepare(shard: ShardSettings): void;
  /** Tells the workers and the thread that keeps leases. */
  tell(change: Omit<WorkerShards, 'kind'>): void;
  readonly log: Pick<Logger, 'info' | 'warn' | 'error'>;
}

export class ShardList {
  /** Both grow, and are shared with all that number shards. */
  readonly settings: ShardSettings[];
  readonly names: string[];
  plan: ShardsPlan;
  private host: ShardListHost | undefined;
  /** A plan that came before `start`. */
  private early: ShardsPlan | undefined;

  private readonly region: string | undefined;

  /**
   * @param plan what was applied last, with the settings that this process uses
   * @param region where this process runs, if there are places
   */
  constructor(plan: ShardsPlan, region?: string) {
    this.plan = plan;
    this.region = region;
    this.settings = [...plan.shards];
    this.names = plan.shards.map(({ name }) => name);
  }

  /** True if other processes can use one of the shards, too. */
  get isShared(): boolean {
    return this.current.some(isSharedShard);
  }

  /** The shards without removed ones. */
  get current(): ShardSettings[] {
    return this.settings.filter(({ name }) => name !== REMOVED);
  }

  /** Begins to follow changes. To be called when the workers run. */
  start(host: ShardListHost): void {
    this.host = host;
    if (this.plan.version > 0) this.tell([]);
    if (this.early !== undefined) this.follow(this.early);
  }

  /** Takes a plan that a worker found in a shard. */
  follow(plan: ShardsPlan): void {
    const { host, names, settings } = this;
    // A plan from before there were places knows none.
    const isOld = plan.places === undefined && settings.some(({ place }) => place !== undefined);
    if (plan.version <= this.plan.version || isOld) return;
    if (host === undefined) {
      if (plan.version > (this.early?.version ?? 0)) this.early = plan;
      return;
    }
    // Settings that the last plan had, too, may differ from this machine's on purpose.
    const last = this.plan.shards;
    const changed = plan.shards.filter((shard) => restartNotes(last, [shard]).length > 0);
    for (const note of restartNotes(this.current, changed)) host.log.warn({ version: plan.version }, note);
    this.plan = plan;
    for (const shard of plan.shards) {
      const at = names.indexOf(shard.name);
      if (at >= 0) settings[at] = { ...settings[at], weight: shard.weight };
      else this.add(nearFirst(shard, this.region), host);
    }
    const wanted = new Set(plan.shards.map(({ name }) => name));
    const removed = names.filter((name) => name !== REMOVED && !wanted.has(name));
    const { version, by, paused } = plan;
    host.log.info({ version, by, paused, removed }, `the shards were changed: ${textOf(plan)}`);
    this.tell(removed);
    for (const name of removed) {
      const at = names.indexOf(name);
      names[at] = REMOVED;
      settings[at] = { ...settings[at], name: REMOVED, weight: 0 };
    }
  }

  private add(shard: ShardSettings, host: ShardListHost): void {
    try {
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

  private tell(removed: readonly string[]): void {
    this.host!.tell({ shards: this.settings, removed, targets: targetsOf(this.plan) });
  }
}

/** One sentence for each shard whose new settings take effect only at the next start. */
export function restartNotes(used: readonly ShardSettings[], wanted: readonly ShardSettings[]): string[] {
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

function textOf({ shards }: ShardsPlan): string {
  return shards.map(({ name, weight }) => `${name} has weight ${weight}`).join(', ');
}
