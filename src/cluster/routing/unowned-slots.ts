/**
 * Finds slots that nobody has served for longer than a failover takes, whatever the cause. The
 * log, the metrics, `/readyz`, `/v1/cluster` and `/v1/shards` all report them from here.
 *
 *   served ──no owner──► in failover ──LIMITS.unownedAfterMs──► reported
 *     ▲                       │                                    │
 *     └───────────────────────┴──────────── an owner serves it ────┘
 *
 * A slot of another process counts as served while that process's term lives. If that process
 * can't load the slot, it reports the slot itself.
 */
import { LIMITS } from '../../platform/limits.ts';
import type { Log } from '../../platform/log.ts';
import type { WorkerShardState } from '../../worker/channel/messages.ts';
import type { SlotOwnership } from './slot-ownership.ts';

/** Slots that have no owner for the same cause. */
export interface UnownedGroup {
  /** Undefined if their shard is unknown. */
  readonly shard: string | undefined;
  readonly slots: number;
  /** The longest time for which any of these slots has had no owner. */
  readonly forMs: number;
  /** The cause without addresses or paths, safe to show to anybody. */
  readonly reason: string;
  /** The cause for operators. */
  readonly detail: string;
  /** Set if their shard only waits after a recovery. */
  readonly isExpected?: true;
}

type Cause = Omit<UnownedGroup, 'slots' | 'forMs'>;
type Failure = Pick<WorkerShardState, 'reason' | 'detail' | 'endsAt'> & { readonly at: number };

const RUNBOOK = 'docs/operating/cluster.md, "Slots without an owner"';

export class UnownedSlots {
  /** Empty while all is well. */
  groups: readonly UnownedGroup[] = [];
  /** Whether every slot had an owner at the last check. */
  areNone = false;
  /** Whether, at the last check, there was a slot for which no shard had shown an owner. */
  areSomeMissing = false;
  log: Log<'info' | 'error'> | undefined;
  private readonly ownership: SlotOwnership;
  private readonly shards: readonly string[];
  private readonly isUsed: (slot: number) => boolean;
  /** By slot: how long it has had no owner. */
  private readonly unownedMs: Float64Array;
  /** By shard: the last failure that a worker reported. */
  private readonly failures = new Map<string, Failure>();
  private used = 0;
  private checkedAt: number | undefined;
  /** When each cause was logged last. */
  private readonly loggedAt = new Map<string, number>();

  constructor(
    ownership: SlotOwnership,
    { slots, shards }: { readonly slots: number; readonly shards: readonly string[] },
    isUsed: (slot: number) => boolean,
  ) {
    this.ownership = ownership;
    this.shards = shards;
    this.isUsed = isUsed;
    this.unownedMs = new Float64Array(slots);
  }

  get count(): number {
    return this.groups.reduce((sum, { slots }) => sum + slots, 0);
  }

  /** True when no request for any lock can be served. */
  get areAll(): boolean {
    return this.groups.length > 0 && this.count === this.used;
  }

  /** Records why a worker failed to use a shard, as a possible cause. */
  shardFailed({ shard, reason, detail, endsAt }: WorkerShardState, now: number): void {
    this.failures.set(shard, { reason, detail, endsAt, at: now });
  }

  /** After the wait that follows a recovery, the workers get the time of a failover to take the slots. */
  shardReturned(shard: string): void {
    if (this.failures.get(shard)?.endsAt === undefined) return;
    this.failures.delete(shard);
    const index = this.shards.indexOf(shard);
    for (let slot = 0; slot < this.unownedMs.length; slot++)
      if ((this.ownership.map.at(slot)?.shard ?? index) === index) this.unownedMs[slot] = 0;
    this.groups = this.groups.filter((group) => (group.shard ?? shard) !== shard);
  }

  /** Call a few times per second. */
  sweep(now: number, stalledMs: number): void {
    // While this process stalled it could not learn of new owners, so that time doesn't count.
    this.checkedAt = (this.checkedAt ?? now - stalledMs) + stalledMs;
    const passedMs = now - this.checkedAt;
    if (passedMs < LIMITS.unownedCheckMs) return;
    this.checkedAt = now;
    const overdue: number[] = [];
    this.used = 0;
    this.areNone = true;
    this.areSomeMissing = false;
    for (let slot = 0; slot < this.unownedMs.length; slot++) {
      if (!this.isUsed(slot)) continue;
      this.used++;
      this.unownedMs[slot] = this.ownership.hasOwner(slot) ? 0 : this.unownedMs[slot] + passedMs;
      this.areNone &&= this.unownedMs[slot] === 0;
      this.areSomeMissing ||= this.ownership.map.at(slot) === undefined;
      if (this.unownedMs[slot] >= LIMITS.unownedAfterMs) overdue.push(slot);
    }
    this.groups = this.group(overdue, now);
    this.report(now);
  }

  private group(slots: readonly number[], now: number): UnownedGroup[] {
    const groups = new Map<string, Cause & { slots: number; forMs: number }>();
    for (const slot of slots) {
      const owner = this.ownership.map.at(slot);
      const isTaken = owner?.info !== undefined;
      const key = `${owner?.shard} ${isTaken}`;
      let group = groups.get(key);
      if (group === undefined) {
        const cause = owner === undefined ? this.causeWithoutShard() : this.cause(owner.shard, isTaken, now);
        group = { ...cause, slots: 0, forMs: 0 };
        groups.set(key, group);
      }
      group.slots++;
      group.forMs = Math.max(group.forMs, Math.round(this.unownedMs[slot]));
    }
    return [...groups.values()];
  }

  /** @param isTaken the slots' records name a live term of this process */
  private cause(index: number, isTaken: boolean, now: number): Cause {
    const shard = this.shards[index];
    if (shard === '') return this.causeWithoutShard();
    if (this.ownership.isShardDown(index)) return this.outage([shard]);
    const reason = isTaken
      ? `a worker of this process has taken them in shard ${shard}, but has not loaded them`
      : `their owner in shard ${shard} has ended, and no worker has taken them over`;
    const failure = this.failures.get(shard);
    const isRecent = failure !== undefined && now - failure.at < LIMITS.unownedAfterMs;
    return { shard, reason, detail: isRecent ? `${reason}; the last error: ${failure.detail}` : reason };
  }

  private causeWithoutShard(): Cause {
    const down = this.shards.filter((name, i) => name !== '' && this.ownership.isShardDown(i));
    if (down.length > 0) return this.outage(down);
    const names = this.shards.filter((name) => name !== '').join(', ');
    const reason =
      `no worker has taken them in any shard (${names}): ` +
      'their shard may be missing from the shards file, or may have lost its data';
    return { shard: undefined, reason, detail: reason };
  }

  private outage(shards: readonly string[]): Cause {
    const describe = (part: 'reason' | 'detail'): string =>
      shards
        .map((name) => {
          const state = this.isWaiting(name) ? 'is' : "can't be used:";
          return `shard ${name} ${state} ${this.failures.get(name)?.[part] ?? 'it is down'}`;
        })
        .join('; ');
    const shard = shards.length === 1 ? shards[0] : undefined;
    const isExpected = shards.every((name) => this.isWaiting(name));
    return {
      shard,
      reason: describe('reason'),
      detail: describe('detail'),
      ...(isExpected && { isExpected }),
    };
  }

  private isWaiting(shard: string): boolean {
    return this.failures.get(shard)?.endsAt !== undefined;
  }

  private report(now: number): void {
    if (this.groups.length === 0) {
      if (this.loggedAt.size > 0) this.log?.info({}, 'the slots that had no owner are served again');
      this.loggedAt.clear();
      return;
    }
    for (const [reason, at] of this.loggedAt)
      if (now - at >= LIMITS.outageLogIntervalMs) this.loggedAt.delete(reason);
    for (const { shard, slots, forMs, reason, detail, isExpected } of this.groups) {
      if (isExpected || this.loggedAt.has(reason)) continue;
      this.loggedAt.set(reason, now);
      this.log?.error(
        { shard, slots, forMs },
        `${slots} of ${this.used} slots have had no owner for ${Math.round(forMs / 1_000)} s, ` +
          `so requests for their locks fail: ${detail} (${RUNBOOK})`,
      );
    }
  }
}
