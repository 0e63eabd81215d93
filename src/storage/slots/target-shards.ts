/**
 * The target shard of each slot, and the rate at which slots may move there. This is only the desired
 * state, from the shards file that was applied last. The records in the shards determine where a slot
 * actually is.
 */
import { LIMITS } from '../../platform/limits.ts';
import { placeOf } from './places.ts';
import { shardOf, type Candidate } from './rendezvous.ts';

export interface WeightedShard extends Candidate {
  /** The number of the shard's place. Undefined if the cluster has no places. */
  readonly place?: number | undefined;
}

export interface ShardTargets {
  readonly shards: readonly WeightedShard[];
  /** How many slots all processes together may move per second. 0 pauses the moves. */
  readonly movesPerSecond: number;
}

/** Unused allowance accumulates for at most this many seconds. */
const BURST_SECONDS = 0.1;

export class TargetShards {
  private targets: ShardTargets | undefined;
  /** The target shard of each slot, computed on first use. */
  private readonly bySlot = new Map<number, string>();
  private allowed = 0;
  private allowedAt = 0;
  private movers = 1;
  private countedAt = -Infinity;

  update(targets: ShardTargets, now: number): void {
    this.targets = targets;
    this.bySlot.clear();
    this.countedAt = -Infinity;
    this.allowed = 0;
    this.allowedAt = now;
  }

  get isMoving(): boolean {
    return this.targets !== undefined && this.targets.movesPerSecond > 0;
  }

  /** Returns the name of the shard that should have the slot. Valid only while `isMoving`. */
  shardFor(slot: number): string {
    let target = this.bySlot.get(slot);
    if (target === undefined) {
      const own = placeOf(slot);
      target = shardOf(
        slot,
        this.targets!.shards.filter(({ place }) => place === undefined || place === own),
      );
      this.bySlot.set(slot, target);
    }
    return target;
  }

  /**
   * Returns how many slots this worker may move now.
   * @param countMovers returns the number of workers that share the rate
   */
  allowance(now: number, countMovers: () => number): number {
    if (now - this.countedAt >= LIMITS.targetsCheckMs) {
      this.movers = Math.max(1, countMovers());
      this.countedAt = now;
    }
    const perSecond = this.targets!.movesPerSecond / this.movers;
    const most = Math.max(1, perSecond * BURST_SECONDS);
    this.allowed = Math.min(most, this.allowed + ((now - this.allowedAt) / 1_000) * perSecond);
    this.allowedAt = now;
    return Math.floor(this.allowed);
  }

  /** Counts one move against the allowance. */
  moved(): void {
    this.allowed--;
  }
}
