/**
 * Tracks the longest TTLs across all shards of a worker, and records new ones in those shards
 * (storage/slots/longest-ttl.ts).
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { writableFormats } from '../../storage/slots/formats.ts';
import { classOfDelays } from '../../storage/slots/longest-ttl.ts';
import type { WorkerWith } from '../shard/dependencies.ts';
import { TtlRecorder } from '../shard/ttl-recorder.ts';
import type { ShardWith } from '../term/shard-with.ts';

export type TtlShard = ShardWith<'store' | 'place' | 'report' | 'currentTerm' | 'living'>;

export class WorkerTtls {
  /** The values that every shard's record should have, at least, as `askedMs` and `notedMs`. */
  askedMs = 0;
  notedMs = 0;
  /** When a process that doesn't record TTLs was last detected (monotonic ms). */
  foundAt = -Infinity;
  private readonly recorder: TtlRecorder;
  private readonly allShards: readonly TtlShard[];
  private readonly clock: Clock;
  /** By place. Each shard asks after each poll, and the check visits all terms of all shards. */
  private readonly checked = new Map<string | undefined, { at: number; areComplete: boolean }>();

  constructor(dependencies: WorkerWith<'clock' | 'emit'>, shards: readonly TtlShard[]) {
    this.recorder = new TtlRecorder(dependencies);
    this.allShards = shards;
    this.clock = dependencies.clock;
  }

  /**
   * Records that clients are about to rely on locks for `ttlMs`, and reports the allowed TTL to the front.
   */
  async record(ttlMs: number): Promise<void> {
    const allowedMs = await this.recorder.record(this.shards(), ttlMs);
    this.askedMs = Math.max(this.askedMs, allowedMs);
  }

  /** Called when an op or a recovered slot has a lock delay, which extends a lock beyond its TTL. */
  sawLockDelay(): void {
    this.askedMs = Math.max(this.askedMs, classOfDelays());
  }

  /** Whether every process in the place records TTLs and has terms on all shards of that place. */
  areComplete(place: string | undefined): boolean {
    const now = this.clock.now();
    if (now - (this.checked.get(place)?.at ?? -Infinity) >= LIMITS.termPollMs)
      this.checked.set(place, { at: now, areComplete: this.checkTerms(place) });
    return this.checked.get(place)!.areComplete;
  }

  private checkTerms(place: string | undefined): boolean {
    const processes = new Set<string>();
    for (const { currentTerm, living, report } of this.shards().filter((shard) => shard.place === place)) {
      // While a shard fails, its terms are those of the last successful read.
      if (currentTerm === undefined || report.isFailing) return false;
      if (writableFormats(living.values()).ttls === 0) return false;
      processes.add([...new Set(Array.from(living.values(), ({ process }) => process))].sort().join());
    }
    return processes.size === 1;
  }

  private shards(): TtlShard[] {
    return this.allShards.filter(({ report }) => !report.stopping);
  }
}
