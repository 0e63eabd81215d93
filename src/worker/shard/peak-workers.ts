/**
 * Remembers how many workers shared the slots before owners stopped, so that what fitted then still fits until those
 * owners are replaced.
 *
 *   complete ──an owner stops──► incomplete ──it is replaced──────────────────────────────► complete
 *                                    └────────the locks have fitted without it for SETTLE_MS──► complete
 *
 * The second way out is for a scale-in and for the extra owner of a surge rollout. Nothing tells those from a failure.
 */
import type { SpaceLog } from './watermark.ts';

const SETTLE_MS = 15 * 60_000;
const UNPROTECTED =
  'owners have stopped, and the others have no room for a further takeover: replace them, or raise the memory ' +
  'limit: docs/operating/full.md, "Adding capacity"';

/** How many workers serve a shard. The shards of a place have the same workers, apart from those that come or go. */
export interface PlaceWorkers {
  readonly place: string;
  readonly workers: number;
}

export class PeakWorkers {
  private readonly log: SpaceLog;
  /** By place, not by shard, because slots may move to a new shard while an owner is missing. */
  private readonly peaks = new Map<string, number>();
  /** While owners are missing: whether the locks fit without them, and since when that has been so. */
  private incomplete: { readonly fits: boolean; readonly since: number } | undefined;

  constructor(log: SpaceLog) {
    this.log = log;
  }

  workersOf(place: string): number {
    return this.peaks.get(place) ?? 0;
  }

  saw(shards: readonly PlaceWorkers[]): void {
    for (const { place, workers } of shards) this.peaks.set(place, Math.max(workers, this.workersOf(place)));
  }

  /** @param fits whether the present workers have room for the locks and a takeover */
  age(shards: readonly PlaceWorkers[], fits: boolean, now: number): void {
    const complete = shards.filter(({ place, workers }) => workers === this.workersOf(place));
    if (new Set(complete.map(({ place }) => place)).size === this.peaks.size) this.incomplete = undefined;
    else if (this.incomplete?.fits !== fits) this.incomplete = { fits, since: now };
    else if (now - this.incomplete.since >= SETTLE_MS) {
      this.incomplete = undefined;
      if (fits) this.peaks.clear();
      else this.log('warn', UNPROTECTED);
    }
  }
}
