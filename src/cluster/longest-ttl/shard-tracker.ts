/**
 * Keeps what one shard knows of the longest TTLs complete (records.ts), in three ways:
 *
 *   TTLs that others have noted, or that older versions granted   are noted here as well
 *   all programs of all shards keep notes     ──► one worker adds up for how long
 *   one is found that doesn't                 ──► that time begins anew
 *
 * A program that doesn't is found while its term lives, or when a slot is claimed that it had.
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { ShardStore } from '../../storage/store.ts';
import type { SlotRecord, TermRecord } from '../../storage/slots/records.ts';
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
} from './records.ts';
import type { ShardReport } from '../../worker/shard-report.ts';
import type { WorkerTtls } from './worker-tracker.ts';

export interface TtlKeeperHost {
  readonly clock: Clock;
  readonly ttls: WorkerTtls;
  readonly counters: { readonly longestTtlMs: number };
}

/** Terms that are remembered, more than there are at a time. */
const TERMS_MAX = 4_096;

export class TtlKeeper {
  private readonly store: ShardStore;
  private readonly host: TtlKeeperHost;
  private readonly report: Pick<ShardReport, 'tasks'>;
  private seen: SeenTtlRecord | undefined;
  private readAt = 0;
  /** The time from here on is not in `keptMs` yet. undefined: it is not this worker that counts, or notes may be missing. */
  private countedTo: number | undefined;
  private clearedAt = -Infinity;
  /** Terms that need not be looked at again. */
  private readonly judged = new Set<string>();
  private hasOlder = false;
  private busy = false;

  constructor(store: ShardStore, host: TtlKeeperHost, report: Pick<ShardReport, 'tasks'>) {
    this.store = store;
    this.host = host;
    this.report = report;
  }

  /** A term begins: others may have changed the note, and served the shard, since the last one. */
  begin(): void {
    this.seen = undefined;
    this.countedTo = undefined;
  }

  sawTerms(living: ReadonlyMap<string, TermRecord>): void {
    if (this.judged.size > TERMS_MAX) this.judged.clear();
    let hasOlder = false;
    for (const [id, record] of living) {
      if (recordsTtls(record)) this.judged.add(id);
      else hasOlder = true;
    }
    if (hasOlder && !this.hasOlder) this.found();
    this.hasOlder = hasOlder;
  }

  /** To be called before this worker claims slots, because that hides who had them. @throws ShardError */
  async beforeClaims(records: Iterable<{ readonly record: SlotRecord }>): Promise<void> {
    const owners = new Set<string>();
    for (const { record } of records) {
      const last = ownerToLookUp(record);
      if (last !== undefined && !this.judged.has(last)) owners.add(last);
    }
    if (owners.size === 0) return;
    const found = await withoutTtlRecords(this.store, owners);
    // What this worker knows of the slots may be old.
    if (found.length > 0 && (await hasOlderOwner(this.store, this.judged))) {
      this.found();
      await this.clear();
    }
    for (const term of owners) this.judged.add(term);
  }

  /** Does what is due. @param counts whether this worker adds up the time, for all */
  async keep(counts: boolean): Promise<void> {
    if (!counts) this.countedTo = undefined;
    if (this.busy) return;
    this.busy = true;
    try {
      if (this.host.ttls.foundAt > this.clearedAt) await this.clear();
      await this.share();
      if (counts) await this.count();
      this.report.tasks.succeeded('ttl_records');
    } catch (error) {
      this.begin();
      this.report.tasks.failed('ttl_records', error);
    }
    this.busy = false;
  }

  private found(): void {
    this.host.ttls.foundAt = this.host.clock.now();
  }

  private async clear(): Promise<void> {
    const now = this.host.clock.now();
    this.countedTo = undefined;
    // In any case with a write: then a worker that is about to add to the old time can't.
    this.seen = await changeTtlRecord(this.store, (note) => ({ ...note, keptMs: 0 }));
    this.clearedAt = now;
  }

  /** Brings this shard's note and those of the others together. */
  private async share(): Promise<void> {
    const { clock, ttls, counters } = this.host;
    const now = clock.now();
    if (this.seen === undefined || now - this.readAt >= LIMITS.ttlRecordsEveryMs) {
      const before = this.seen?.modRevision;
      this.seen = await readTtlRecord(this.store);
      this.readAt = now;
      // Another worker counts.
      if (this.seen.modRevision !== before) this.countedTo = undefined;
    }
    const { note } = this.seen;
    ttls.askedMs = Math.max(ttls.askedMs, note.askedMs);
    ttls.notedMs = Math.max(ttls.notedMs, note.notedMs);
    const longestMs = Math.max(ttls.askedMs, counters.longestTtlMs);
    const askedMs = longestMs > LIMITS.ttlUnnotedMs ? classOf(longestMs) : 0;
    if (withTtls(note, askedMs, ttls.notedMs) === note) return;
    this.seen = await changeTtlRecord(this.store, (newest) => withTtls(newest, askedMs, ttls.notedMs));
    this.countedTo = undefined;
  }

  private async count(): Promise<void> {
    const { seen, host } = this;
    if (seen === undefined || seen.note.keptMs >= keptMsMax()) return;
    const now = host.clock.now();
    if (!host.ttls.areComplete(this.store.name)) {
      this.countedTo = undefined;
      return;
    }
    // Long TTLs of claims that were just taken over are noted meanwhile.
    this.countedTo ??= now + LIMITS.ttlRecordsEveryMs;
    const passedMs = now - this.countedTo;
    if (passedMs < LIMITS.ttlRecordsEveryMs) return;
    const keptMs = Math.min(keptMsMax(), seen.note.keptMs + Math.floor(passedMs));
    this.countedTo = now;
    this.seen = await replaceTtlRecord(this.store, seen, { ...seen.note, keptMs });
  }
}
