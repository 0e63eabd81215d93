/**
 * Tracks the longest TTLs across all shards of a worker, and records new ones in those shards
 * (storage/slots/longest-ttl.ts).
 */
import { classOfDelays } from '../../storage/slots/longest-ttl.ts';
import type { WorkerWith } from '../shard/dependencies.ts';
import { TtlRecorder } from '../shard/ttl-recorder.ts';
import type { ShardWith } from '../term/shard-with.ts';

export type TtlShard = ShardWith<'store' | 'place' | 'report'>;

export class WorkerTtls {
  /** The values that every shard's record should have, at least, as `askedMs` and `notedMs`. */
  askedMs = 0;
  notedMs = 0;
  private readonly recorder: TtlRecorder;
  private readonly allShards: readonly TtlShard[];

  constructor(dependencies: WorkerWith<'clock' | 'emit'>, shards: readonly TtlShard[]) {
    this.recorder = new TtlRecorder(dependencies);
    this.allShards = shards;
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

  private shards(): TtlShard[] {
    return this.allShards.filter(({ report }) => !report.stopping);
  }
}
