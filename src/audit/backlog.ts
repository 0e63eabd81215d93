/**
 * The trail entries that one shard keeps. They are deleted once all readers have passed them, or when they take too
 * much space. Everything is derived from the shard, so it doesn't matter which process has read an entry, or when.
 */
import type { Clock } from '../platform/clock.ts';
import { LIMITS } from '../platform/limits.ts';
import { capacityOf, type ShardStore } from '../storage/store.ts';
import { TRAIL_PREFIX } from '../storage/slots/records.ts';
import { type FoundTerms, TermFinder } from '../storage/term-finder.ts';
import { passEntries } from '../storage/trail/entries.ts';
import { hasPublishers } from '../storage/trail/publishers.ts';
import { KAFKA_READER, passedIn, readHistory, readReaders, replaceReader } from '../storage/trail/readers.ts';
import { Outbox } from './outbox.ts';
import { ReaderSilence } from './reader-silence.ts';

/** A backlog at its limit is measured in this many parts, and dropped one part at a time. */
const TRAIL_MARKS_MAX = 1_024;

/** Just below half of the capacity, at which a shard starts to reject acquires. */
const TIGHT_SHARE = 0.45;

/**
 * While etcd compacts slowly, it stays tight for minutes whatever is deleted, and acquires go on. A backlog below
 * this share then stays, so that readers that keep up lose nothing.
 */
const KEPT_SHARE = 1 / 16;

/** Consecutive entries, up to `revision`. */
interface Part {
  revision: number;
  bytes: number;
}

export interface Trimmed {
  /** The size of the backlog as a share of its limit. It is 0 while all readers keep up. */
  readonly ratio: number;
  /** Size of the entries that were deleted although `losers` had not read them. */
  readonly droppedBytes: number;
  readonly losers: readonly string[];
}

export class Backlog {
  readonly store: ShardStore;
  readonly silence: ReaderSilence;
  private readonly clock: Clock;
  private readonly finder: TermFinder;
  private history: string | undefined;
  private revision = 0;
  /** A revision of the shard and when it was seen, to time how long the readers take to pass it. */
  private probe = { revision: Infinity, at: -Infinity };
  private isLagging = true;
  /** Reads the entries for their sizes, which etcd doesn't tell otherwise. Undefined while the readers keep up. */
  private scout: Outbox | undefined;
  private parts: Part[] = [];
  /** Revision of the last entry that was deleted although a reader needed it. */
  private droppedTo = 0;

  /** @param onGone called when entries are no longer kept for a silent reader */
  constructor(store: ShardStore, clock: Clock, onGone: (reader: string) => void = () => {}) {
    this.store = store;
    this.clock = clock;
    this.silence = new ReaderSilence(store, clock, onGone);
    this.finder = new TermFinder(store, TRAIL_PREFIX);
  }

  /**
   * @param expected readers that exist for certain, whatever their records say
   * @throws ShardError
   */
  async trim(expected: readonly string[]): Promise<Trimmed> {
    const found = await this.finder.find();
    if (found.terms.size === 0) {
      this.probe = { revision: found.revision, at: this.clock.now() };
      this.isLagging = false;
      this.stopMeasuring();
      this.silence.clear();
      return { ratio: 0, droppedBytes: 0, losers: [] };
    }
    const oldest = [...found.terms.values()].reduce((a, b) => (b.modRevision < a.modRevision ? b : a));
    const readers = await this.findReaders(expected, found.revision);
    const needed = readers.size === 0 ? 0 : Math.min(found.revision, ...readers.values());
    await this.deleteUpTo(needed, found);
    const gone = Math.max(needed, oldest.modRevision - 1);
    this.timeReaders(gone, found.revision);
    const { bytes, bytesMax } = await this.measure(gone);
    let droppedBytes = 0;
    let dropTo = 0;
    for (const part of this.parts) {
      if (bytes - droppedBytes <= bytesMax) break;
      droppedBytes += part.bytes;
      dropTo = part.revision;
    }
    await this.deleteUpTo(dropTo, found);
    this.droppedTo = Math.max(this.droppedTo, dropTo);
    const losers = [...readers].filter(([, passed]) => passed < dropTo).map(([id]) => id);
    return { ratio: (bytes - droppedBytes) / bytesMax, droppedBytes, losers };
  }

  /** Another process keeps the limit for now. The next `trim` therefore times the readers before it reads any sizes. */
  suspend(): void {
    this.probe = { revision: Infinity, at: Infinity };
    this.silence.clear();
    this.isLagging = false;
    this.stopMeasuring();
  }

  /** Returns the position of each reader for which entries are kept, and deletes the records of abandoned logs. */
  private async findReaders(expected: readonly string[], revision: number): Promise<Map<string, number>> {
    const [records, history] = await Promise.all([readReaders(this.store), readHistory(this.store)]);
    if (history !== (this.history ?? history) || revision < this.revision) {
      this.probe = { revision: Infinity, at: -Infinity };
      this.droppedTo = 0;
      this.stopMeasuring();
    }
    this.history = history;
    this.revision = revision;
    const readers = new Map(expected.map((id) => [id, passedIn(history, records.get(id))]));
    const others = [...records].filter(([id]) => !readers.has(id));
    const gone = await this.silence.findGone(others);
    for (const [id, record] of others) {
      const passed = passedIn(history, record);
      // A retired reader that has let the backlog overflow would keep it at its limit.
      if (!gone.has(id) && (passed >= this.droppedTo || (await this.isPublishing(id))))
        readers.set(id, passed);
      // Each new audit folder has a new id, so their records would pile up.
      if (gone.has(id) && id !== KAFKA_READER) await replaceReader(this.store, id, record);
    }
    return readers;
  }

  /** Whether the reader is Kafka, and other processes still try to deliver to it. */
  private async isPublishing(reader: string): Promise<boolean> {
    return reader === KAFKA_READER && (await hasPublishers(this.store));
  }

  /** One transaction per page, so that its size depends neither on the terms nor on the backlog. */
  private async deleteUpTo(revision: number, { terms }: FoundTerms): Promise<void> {
    for (const oldest of terms.values()) {
      if (oldest.modRevision > revision) continue;
      // etcd also walks deleted keys until they are compacted, so each deletion begins where the last one ended.
      let from = oldest.key;
      for await (const upTo of passEntries(this.store, oldest.key, revision)) {
        await this.store.txn({ compares: [], changes: [{ delete: from, upTo, unwatched: true }] });
        from = upTo;
      }
    }
  }

  /** @param gone the revision up to which no entry is left */
  private timeReaders(gone: number, revision: number): void {
    const now = this.clock.now();
    const isLate = now - this.probe.at > LIMITS.trailMeasureAfterMs;
    const isPassed = gone >= this.probe.revision;
    if (isLate || isPassed) this.isLagging = isLate;
    if (isPassed || this.probe.revision === Infinity) this.probe = { revision, at: now };
  }

  /** The limit is a quarter of the shard's capacity, and less once it is nearly half full: locks have priority. */
  private async measure(gone: number): Promise<{ bytes: number; bytesMax: number }> {
    const status = await this.store.status();
    const { quotaBytes, bytesInUse } = status;
    const capacity = capacityOf(status) || Infinity;
    const isTight = bytesInUse > TIGHT_SHARE * capacity;
    const usualMax =
      quotaBytes === 0
        ? Math.min(LIMITS.trailBytesMax, capacity / 4)
        : Math.max(LIMITS.trailBytesMin, capacity / 4);
    const size = (): number => this.parts.reduce((sum, part) => sum + part.bytes, 0);
    this.parts = this.parts.filter((part) => part.revision > gone);
    if (this.isLagging || isTight || size() > usualMax / 2) await this.readSizes(gone, usualMax);
    else this.stopMeasuring();
    const bytes = size();
    const keptBytes = status.isCompactionSlow ? KEPT_SHARE * capacity : 0;
    const isShrinking = isTight && bytes >= Math.max(LIMITS.trailBytesMin, keptBytes);
    return { bytes, bytesMax: isShrinking ? Math.min(usualMax, bytes / 2) : usualMax };
  }

  private async readSizes(gone: number, bytesMax: number): Promise<void> {
    const scout = (this.scout ??= new Outbox(this.store, { revision: gone, history: this.history }));
    await scout.refresh();
    do {
      for (const { modRevision: revision, value } of await scout.next()) {
        const bytes = value.length + LIMITS.keyOverheadBytes;
        const last = this.parts.at(-1);
        if (last === undefined || last.bytes >= bytesMax / TRAIL_MARKS_MAX)
          this.parts.push({ revision, bytes });
        else Object.assign(last, { revision, bytes: last.bytes + bytes });
      }
    } while (scout.complete < scout.seen);
  }

  private stopMeasuring(): void {
    this.scout = undefined;
    this.parts = [];
  }
}
