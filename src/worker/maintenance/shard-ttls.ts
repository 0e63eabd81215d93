/**
 * Keeps the TTL record of one shard (storage/slots/longest-ttl.ts) up to date:
 *
 * - It copies TTLs that other shards have recorded, or that the worker's claims have.
 * - One worker adds the elapsed time to `keptMs`.
 */
import { LIMITS } from '../../platform/limits.ts';
import { RunningClock } from '../../platform/running-time.ts';
import {
  changeTtlRecord,
  classOf,
  keptMsMax,
  readTtlRecord,
  replaceTtlRecord,
  type SeenTtlRecord,
  withTtls,
} from '../../storage/slots/longest-ttl.ts';
import type { ShardStore } from '../../storage/store.ts';
import type { WorkerWith } from '../shard/dependencies.ts';
import type { ShardWith } from '../term/shard-with.ts';
import type { WorkerTtls } from './worker-ttls.ts';

export type TtlHost = WorkerWith<'clock' | 'counters'> & { readonly ttls: WorkerTtls };

export class ShardTtls {
  private readonly store: ShardStore;
  private readonly host: TtlHost;
  private seen: SeenTtlRecord | undefined;
  private readAt = 0;
  /** Measures what to add to `keptMs`. Undefined if another worker counts. */
  private kept: RunningClock | undefined;
  private counts = false;

  constructor({ store }: ShardWith<'store'>, host: TtlHost) {
    this.store = store;
    this.host = host;
  }

  /**
   * Call this when a term begins. Since the last term, other workers may have served the shard and changed
   * the record.
   */
  begin(): void {
    this.seen = undefined;
    this.kept = undefined;
  }

  /** @param counts whether this is the one worker that adds to `keptMs` */
  setCounting(counts: boolean): void {
    this.counts = counts;
    if (!counts) this.kept = undefined;
  }

  /** Runs the updates that are due. */
  async keep(): Promise<void> {
    try {
      await this.share();
      if (this.counts) await this.count();
    } catch (error) {
      this.begin();
      throw error;
    }
  }

  /** Merges this shard's record with the TTLs that the worker has seen in other shards. */
  private async share(): Promise<void> {
    const { clock, ttls, counters } = this.host;
    const now = clock.now();
    if (this.seen === undefined || now - this.readAt >= LIMITS.ttlRecordsEveryMs) {
      const before = this.seen?.modRevision;
      this.seen = await readTtlRecord(this.store);
      this.readAt = now;
      // A changed record means that another worker has written it, and may be counting.
      if (this.seen.modRevision !== before) this.kept = undefined;
    }
    const { record } = this.seen;
    ttls.askedMs = Math.max(ttls.askedMs, record.askedMs);
    ttls.notedMs = Math.max(ttls.notedMs, record.notedMs);
    const longestMs = Math.max(ttls.askedMs, counters.longestTtlMs);
    const askedMs = longestMs > LIMITS.ttlUnrecordedMs ? classOf(longestMs) : 0;
    if (withTtls(record, askedMs, ttls.notedMs) === record) return;
    this.seen = await changeTtlRecord(this.store, (newest) => withTtls(newest, askedMs, ttls.notedMs));
    this.kept = undefined;
  }

  private async count(): Promise<void> {
    const { seen, host } = this;
    if (seen === undefined || seen.record.keptMs >= keptMsMax()) return;
    const now = host.clock.now();
    // Start counting one interval later, so that long TTLs of claims that were just taken over are
    // recorded first.
    this.kept ??= new RunningClock().startClock(now + LIMITS.ttlRecordsEveryMs);
    if (this.kept.uncountedMs(now) < LIMITS.ttlRecordsEveryMs) return;
    const keptMs = Math.min(keptMsMax(), seen.record.keptMs + this.kept.advanceClock(now));
    this.seen = await replaceTtlRecord(this.store, seen, { ...seen.record, keptMs });
  }
}
