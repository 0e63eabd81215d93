/**
 * Picks the slots of one shard that this worker moves to other shards.
 *
 *   its target is another shard ─the rate allows it, and that shard is ready──► due
 *     ──fits in a commit──► frozen (slot-freezer.ts)
 *
 * A move is a handover from this worker to itself: from its term on one shard to its term on another. One
 * commit in the old shard writes the slot's whole state, deletes its record and records its new shard.
 * That commit decides the move. The worker then serves the slot in the new shard, where its next commit
 * creates the record. If the worker dies in between, move-finisher.ts creates the record.
 */
import { LIMITS, type TimeLimits } from '../../../platform/limits.ts';
import type { TargetShards } from '../../../storage/slots/target-shards.ts';
import type { SeenRecord } from '../../shard/view/slot-view.ts';
import type { ShardWith } from '../../term/shard-with.ts';
import type { GatewayGate } from './gateway-gate.ts';

type Gate = Pick<GatewayGate, 'isOpen' | 'rest'>;

interface Shard extends ShardWith<'store' | 'report' | 'currentTerm' | 'living' | 'ownedSlots'> {
  readonly limits: TimeLimits;
  readonly slotRecords: ReadonlyMap<number, SeenRecord>;
  /** The shard is available and has space, and no slot is waiting for a commit there. */
  readonly isReadyForSlots: boolean;
}

interface Host {
  readonly targetShards: TargetShards;
  readonly shards: readonly Shard[];
  shardNamed(name: string): Shard | undefined;
}

export interface ShardMove {
  readonly slot: number;
  readonly shard: string;
  /** The worker's term on that shard. */
  readonly term: string;
}

export class ShardMoves {
  private readonly shard: Shard;
  private readonly host: Host;
  private readonly gateways: Gate;
  private due: ShardMove[] = [];
  /** When `refill` last found nothing to move (monotonic ms). */
  private emptyAt = -Infinity;

  constructor(shard: Shard, host: Host, gateways: Gate) {
    this.shard = shard;
    this.host = host;
    this.gateways = gateways;
  }

  /** True when a slot can be frozen now. */
  get isDue(): boolean {
    return this.due.length > 0;
  }

  /** Looks for slots to move. Call this every few tens of milliseconds. */
  refill(now: number): void {
    const { targetShards } = this.host;
    this.due = [];
    if (!targetShards.isMoving || now - this.emptyAt < LIMITS.targetsCheckMs) return this.gateways.rest();
    const ready = new Map<string, boolean>();
    let allowed: number | undefined;
    let bytes = 0;
    for (const [slot, owned] of this.shard.ownedSlots) {
      const targetName = targetShards.shardFor(slot);
      if (targetName === this.shard.store.name) continue;
      allowed ??= targetShards.allowance(now, () => countMovers(this.host));
      if (this.due.length >= Math.min(allowed, LIMITS.movesAtOnceMax)) break;
      const target = this.host.shardNamed(targetName);
      if (!ready.has(targetName))
        ready.set(
          targetName,
          target !== undefined && mayMove(this.shard, target, now) && this.gateways.isOpen(target.store),
        );
      if (!ready.get(targetName)) continue;
      bytes += owned.slot.sizeBytes;
      if (this.due.length > 0 && bytes > LIMITS.movesAtOnceBytesMax) break;
      this.due.push({ slot, shard: targetName, term: target!.currentTerm!.id });
    }
    if (allowed === undefined) this.emptyAt = now;
  }

  /** Makes the next `refill` search again, because the plan or the served slots have changed. */
  reset(): void {
    this.due = [];
    this.emptyAt = -Infinity;
  }

  /** Returns the next slot to freeze. */
  next(): ShardMove | undefined {
    for (let move = this.due.shift(); move !== undefined; move = this.due.shift()) {
      const owned = this.shard.ownedSlots.get(move.slot);
      if (owned === undefined || owned.lacksRecord) continue;
      if (this.host.shardNamed(move.shard)?.currentTerm?.id !== move.term) continue;
      this.host.targetShards.moved();
      return move;
    }
    return undefined;
  }
}

/** Counts the workers that have slots to move. The few writers of a new shard own all slots that go there. */
function countMovers({ shards, targetShards }: Host): number {
  const movers = new Set<string>();
  for (const { store, slotRecords, living } of shards)
    for (const [slot, { record }] of slotRecords) {
      const owner = living.get(record.owner ?? '');
      if (owner && targetShards.shardFor(slot) !== store.name) movers.add(`${owner.process}/${owner.lane}`);
    }
  return movers.size;
}

/** Slots may move only if every process of the old shard can serve them in the new one. */
function mayMove(from: Shard, to: Shard, now: number): boolean {
  if (from.currentTerm === undefined || to.currentTerm === undefined || !to.isReadyForSlots) return false;
  // A term without slots makes no round trips, so it seems to live on after its worker has lost the shard.
  if (to.report.isFailing || to.report.readingMs(now) > to.limits.stallMs) return false;
  const own = [from, to].map(({ living, currentTerm }) => living.get(currentTerm!.id));
  if (own.some((term) => term?.state !== 'serving')) return false;
  const terms = [...from.living.values(), ...to.living.values()];
  const there = new Set([...to.living.values()].map(({ process }) => process));
  return terms.every(({ process, state }) => there.has(process) || state === 'leaving');
}
