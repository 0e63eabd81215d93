/**
 * In which shard each slot should be, and how fast slots may move there. The records in the
 * shards say where a slot is; this is only the wish, from the shards file that was applied last.
 */
import { placeOf } from './places.ts';
import { shardOf, type Candidate } from './rendezvous.ts';

export interface HomeShard extends Candidate {
  /** The number of its place; undefined: there are no places. */
  readonly place?: number | undefined;
}

export interface HomeTargets {
  readonly shards: readonly HomeShard[];
  /** Slots that all processes together may move in a second. 0: none, the moves are paused. */
  readonly movesPerSecond: number;
}

/** Moves that were not made in time may be made up for, but not more than this many seconds of them. */
const BURST_SECONDS = 0.1;

export class HomePlan {
  private targets: HomeTargets | undefined;
  /** By slot. Computed on first use. */
  private readonly homes = new Map<number, string>();
  private allowed = 0;
  private allowedAt = 0;

  update(targets: HomeTargets, now: number): void {
    this.targets = targets;
    this.homes.clear();
    this.allowed = 0;
    this.allowedAt = now;
  }

  get isMoving(): boolean {
    return this.targets !== undefined && this.targets.movesPerSecond > 0;
  }

  /** The name of the shard that should have the slot. Only while `isMoving`. */
  homeOf(slot: number): string {
    let home = this.homes.get(slot);
    if (home === undefined) {
      const own = placeOf(slot);
      home = shardOf(
        slot,
        this.targets!.shards.filter(({ place }) => place === undefined || place === own),
      );
      this.homes.set(slot, home);
    }
    return home;
  }

  /** How many slots one of `lanes` workers may move now. */
  allowance(now: number, workers: number): number {
    const perSecond = this.targets!.movesPerSecond / Math.max(1, workers);
    const most = Math.max(1, perSecond * BURST_SECONDS);
    this.allowed = Math.min(most, this.allowed + ((now - this.allowedAt) / 1_000) * perSecond);
    this.allowedAt = now;
    return Math.floor(this.allowed);
  }

  /** The worker moves a slot. */
  moved(): void {
    this.allowed--;
  }
}
