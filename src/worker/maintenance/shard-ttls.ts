/**
 * Keeps the TTL record of one shard (storage/slots/longest-ttl.ts) up to date:
 *
 * - It copies TTLs that other shards have recorded, or that older versions have granted.
 * - While all processes on all shards record TTLs, one worker adds the elapsed time to `keptMs`.
 * - When a process is found that doesn't record TTLs, `keptMs` is reset to 0.
 *
 * Such a process is detected while its term lives, or when one of its former slots is taken.
 */
import { LIMITS } from '../../platform/limits.ts';
import {
  changeTtlRecord,
  classOf,
  hasOlderOwner,
  recordsTtls,
  keptMsMax,
  ownerToLookUp,
  readTtlRecord,
  replaceTtlRecord,
  type SeenTtlRecord,
  withoutTtlRecords,
  withTtls,
} from '../../storage/slots/longest-ttl.ts';
import type { SlotRecord, TermRecord } from '../../storage/slots/records.ts';
import type { ShardStore } from '../../storage/store.ts';
import type { WorkerWith } from '../shard/dependencies.ts';
import type { ShardWith } from '../term/shard-with.ts';
import type { WorkerTtls } from './worker-ttls.ts';

export type TtlHost = WorkerWith<'clock' | 'counters'> & { readonly ttls: WorkerTtls };

/** The limit on remembered terms. It is higher than the number of terms that live at one time. */
const TERMS_MAX = 4_096;

export class ShardTtls {
  private readonly store: ShardStore;
  private readonly place: string | undefined;
  private readonly host: TtlHost;
  private seen: SeenTtlRecord | undefined;
  private readAt = 0;
  /**
   * `keptMs` includes the time up to this moment. Undefined if another worker counts, or if TTLs may have
   * gone unrecorded.
   */
  private countedTo: number | undefined;
  private clearedAt = -Infinity;
  /** Terms that have already been checked. */
  private readonly judged = new Set<string>();
  private hasOlder = false;
  private counts = false;

  constructor({ store, place }: ShardWith<'store' | 'place'>, host: TtlHost) {
    this.store = store;
    this.place = place;
    this.host = host;
  }

  /**
   * Call this when a term begins. Since the last term, other workers may have served the shard and changed
   * the record.
   */
  begin(): void {
    this.seen = undefined;
    this.countedTo = undefined;
  }

  /** @param counts whether this is the one worker that adds to `keptMs` */
  sawTerms(living: ReadonlyMap<string, TermRecord>, counts: boolean): void {
    this.counts = counts;
    if (!counts) this.countedTo = undefined;
    if (this.judged.size > TERMS_MAX) this.judged.clear();
    let hasOlder = false;
    for (const [id, record] of living) {
      if (recordsTtls(record)) this.judged.add(id);
      else hasOlder = true;
    }
    if (hasOlder && !this.hasOlder) this.found();
    this.hasOlder = hasOlder;
  }

  /** Call this before taking slots, which overwrites their previous owner. @throws ShardError */
  async beforeTaking(records: Iterable<{ readonly record: SlotRecord }>): Promise<void> {
    const owners = new Set<string>();
    for (const { record } of records) {
      const last = ownerToLookUp(record);
      if (last !== undefined && !this.judged.has(last)) owners.add(last);
    }
    if (owners.size === 0) return;
    const found = await withoutTtlRecords(this.store, owners);
    // This worker's copy of the slot records may be outdated, so confirm with the store.
    if (found.length > 0 && (await hasOlderOwner(this.store, this.judged))) {
      this.found();
      await this.clear();
    }
    for (const term of owners) this.judged.add(term);
  }

  /** Runs the updates that are due. */
  async keep(): Promise<void> {
    try {
      if (this.host.ttls.foundAt > this.clearedAt) await this.clear();
      await this.share();
      if (this.counts) await this.count();
    } catch (error) {
      this.begin();
      throw error;
    }
  }

  private found(): void {
    this.host.ttls.foundAt = this.host.clock.now();
  }

  private async clear(): Promise<void> {
    const now = this.host.clock.now();
    this.countedTo = undefined;
    // Write even if `keptMs` is already 0. The new revision stops a worker that is about to add to the old
    // value.
    this.seen = await changeTtlRecord(this.store, (record) => ({ ...record, keptMs: 0 }));
    this.clearedAt = now;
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
      if (this.seen.modRevision !== before) this.countedTo = undefined;
    }
    const { record } = this.seen;
    ttls.askedMs = Math.max(ttls.askedMs, record.askedMs);
    ttls.notedMs = Math.max(ttls.notedMs, record.notedMs);
    const longestMs = Math.max(ttls.askedMs, counters.longestTtlMs);
    const askedMs = longestMs > LIMITS.ttlUnrecordedMs ? classOf(longestMs) : 0;
    if (withTtls(record, askedMs, ttls.notedMs) === record) return;
    this.seen = await changeTtlRecord(this.store, (newest) => withTtls(newest, askedMs, ttls.notedMs));
    this.countedTo = undefined;
  }

  private async count(): Promise<void> {
    const { seen, host } = this;
    if (seen === undefined || seen.record.keptMs >= keptMsMax()) return;
    const now = host.clock.now();
    if (!host.ttls.areComplete(this.place)) {
      this.countedTo = undefined;
      return;
    }
    // Start counting one interval later, so that long TTLs of claims that were just taken over are
    // recorded first.
    this.countedTo ??= now + LIMITS.ttlRecordsEveryMs;
    const passedMs = now - this.countedTo;
    if (passedMs < LIMITS.ttlRecordsEveryMs) return;
    const keptMs = Math.min(keptMsMax(), seen.record.keptMs + Math.floor(passedMs));
    this.countedTo = now;
    this.seen = await replaceTtlRecord(this.store, seen, { ...seen.record, keptMs });
  }
}
