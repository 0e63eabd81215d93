/**
 * Reads the trail entries of one shard in the order in which they were committed. Each
 * term writes its own (docs/internals/journal.md, "Entries of the audit trail").
 *
 *   terms ─► a page of each ─► merged by revision, up to where all of them were read
 *
 * Readers in different processes share the entries. Each reader records its position. Entries are deleted
 * once all readers have passed them, or when they take too much space.
 */
import { LIMITS } from '../platform/limits.ts';
import { type Change, eachEntry, type KeyValue, prefixEnd, type ShardStore } from '../storage/store.ts';
import { TRAIL_PREFIX, trailReaderKey, TRAIL_READER_PREFIX } from '../storage/slots/records.ts';

/** Just below half of the quota, at which a shard starts to reject acquires. */
const TIGHT_SHARE = 0.45;

interface Stream {
  /** The next key to read. */
  from: string;
  /** Read, but not returned yet. */
  entries: KeyValue[];
  /** Everything up to this revision was read. */
  complete: number;
  hasMore: boolean;
}

/** A snapshot of this reader's progress. */
interface Mark {
  readonly revision: number;
  /** Total size of the entries read up to this mark. */
  readonly bytes: number;
  /** The last key read from each term, by the term's prefix. */
  readonly keys: ReadonlyMap<string, string>;
}

interface ReaderRecord {
  readonly revision: number;
  /** When the record was written, in ms since the epoch. */
  readonly at: number;
}

export class Outbox {
  readonly store: ShardStore;
  /** Revision of the last entry that was returned. */
  position: number;
  /** Everything up to this revision was returned. */
  complete = 0;
  /** The shard's revision at the last call of `next`. */
  seen = 0;
  private readonly streams = new Map<string, Stream>();
  private readonly lastKeys = new Map<string, string>();
  private bytes = 0;
  private deletedBytes = 0;
  /** Revision of the last entry that was deleted although a reader needed it. */
  private droppedTo = 0;
  private recorded: ReaderRecord = { revision: -1, at: 0 };
  private marks: Mark[] = [];

  constructor(store: ShardStore, position: number) {
    this.store = store;
    this.position = position;
  }

  /** Returns the next entries, about one page per term, or none if all have been read. @throws ShardError */
  async next(): Promise<KeyValue[]> {
    for (;;) {
      this.seen = await this.findTerms();
      // Entries of a term that starts after this read will have higher revisions.
      let complete = this.seen;
      for (const [prefix, stream] of this.streams) {
        if (stream.entries.length === 0) await this.read(prefix, stream);
        complete = Math.min(complete, stream.complete);
      }
      const entries = this.takeUpTo(complete);
      this.complete = complete;
      if (entries.length > 0) return entries;
      if (![...this.streams.values()].some((stream) => stream.hasMore)) return [];
    }
  }

  /** The revision of the shard. */
  async revision(): Promise<number> {
    const range = { limit: 1, keysOnly: true };
    return (await this.store.range(TRAIL_PREFIX, prefixEnd(TRAIL_PREFIX), range)).revision;
  }

  /** Finds the terms that have entries, with one small read for each. Returns the revision of the first read. */
  private async findTerms(): Promise<number> {
    let from = TRAIL_PREFIX;
    let revision: number | undefined;
    for (;;) {
      const page = await this.store.range(from, prefixEnd(TRAIL_PREFIX), { limit: 1, keysOnly: true });
      revision ??= page.revision;
      if (revision < this.position) this.startOver();
      if (page.entries.length === 0) return revision;
      const { key } = page.entries[0];
      const prefix = key.slice(0, key.lastIndexOf('/') + 1);
      if (!this.streams.has(prefix))
        this.streams.set(prefix, { from: prefix, entries: [], complete: 0, hasMore: true });
      from = prefixEnd(prefix);
    }
  }

  /**
   * Starts over after the revision went backwards, which means that the store was restored from a backup or
   * replaced.
   */
  private startOver(): void {
    this.position = 0;
    this.streams.clear();
    this.lastKeys.clear();
    this.marks = [];
    this.deletedBytes = this.bytes;
    this.droppedTo = 0;
  }

  private async read(prefix: string, stream: Stream): Promise<void> {
    const page = await this.store.range(stream.from, prefixEnd(prefix), { limit: LIMITS.trailPageEntries });
    const last = page.entries.at(-1);
    stream.entries = page.entries.filter(({ modRevision }) => modRevision > this.position);
    stream.hasMore = page.more;
    stream.complete = page.more && last !== undefined ? last.modRevision : page.revision;
    if (last !== undefined) stream.from = `${last.key}\0`;
  }

  private takeUpTo(revision: number): KeyValue[] {
    const taken: KeyValue[] = [];
    for (const [prefix, stream] of this.streams) {
      const count = stream.entries.findIndex(({ modRevision }) => modRevision > revision);
      const entries = stream.entries.splice(0, count < 0 ? stream.entries.length : count);
      taken.push(...entries);
      if (entries.length > 0) this.lastKeys.set(prefix, entries.at(-1)!.key);
    }
    if (taken.length === 0) return taken;
    taken.sort((a, b) => a.modRevision - b.modRevision);
    for (const { value } of taken) this.bytes += value.length;
    this.position = taken.at(-1)!.modRevision;
    this.marks.push({ revision: this.position, bytes: this.bytes, keys: new Map(this.lastKeys) });
    if (this.marks.length > LIMITS.trailMarksMax) this.marks = this.marks.filter((_, i) => i % 2 === 1);
    return taken;
  }

  /**
   * Records that reader `id` has finished with the entries up to `revision`, and deletes the entries that no
   * reader needs. If the backlog is still too large, the oldest entries are deleted anyway.
   *
   * @param expected a reader that needs all entries until it has recorded a position
   * @returns how many bytes were deleted although this reader needed them
   */
  async acknowledge(id: string, revision: number, wallMs: number, expected?: string): Promise<number> {
    const hasChanged = revision !== this.recorded.revision || this.marks.length > 0;
    if (!hasChanged && wallMs - this.recorded.at < LIMITS.trailReaderMs / 24) return 0;
    const needed = Math.min(revision, await this.passedByOthers(id, wallMs, expected));
    const free = this.marks.findLast((mark) => mark.revision <= needed);
    const bytesMax = await this.findBytesMax();
    const isTooMuch = this.bytes - this.deletedBytes > bytesMax;
    const tooOld = isTooMuch ? this.marks.find((mark) => this.bytes - mark.bytes <= bytesMax) : undefined;
    const isDropping = tooOld !== undefined && tooOld.revision > needed;
    const mark = isDropping ? tooOld : free;
    const record: ReaderRecord = { revision, at: wallMs };
    const changes: Change[] = [
      { put: trailReaderKey(id), value: Buffer.from(JSON.stringify(record)), unwatched: true },
    ];
    for (const [prefix, key] of mark?.keys ?? [])
      changes.push({ delete: prefix, upTo: `${key}\0`, unwatched: true });
    await this.store.txn({ compares: [], changes: changes.slice(0, LIMITS.txnOpsMax) });
    this.recorded = record;
    if (mark === undefined) return 0;
    this.marks = this.marks.filter((other) => other.revision > mark.revision);
    for (const [prefix, key] of mark.keys) if (this.lastKeys.get(prefix) === key) this.forgetTerm(prefix);
    const dropped =
      isDropping && revision < mark.revision ? mark.bytes - (free?.bytes ?? this.deletedBytes) : 0;
    this.deletedBytes = mark.bytes;
    if (isDropping) this.droppedTo = mark.revision;
    return dropped;
  }

  /** Returns the lowest position of the readers, other than `id`, for which entries are kept. */
  private async passedByOthers(id: string, wallMs: number, expected: string | undefined): Promise<number> {
    const others = new Map<string, ReaderRecord>();
    if (expected !== undefined) others.set(trailReaderKey(expected), { revision: 0, at: wallMs });
    await eachEntry(this.store, TRAIL_READER_PREFIX, {}, ({ key, value }) => {
      others.set(key, JSON.parse(Buffer.from(value).toString()) as ReaderRecord);
    });
    others.delete(trailReaderKey(id));
    let passed = Infinity;
    // A reader that has let the backlog overflow would keep it at its limit.
    for (const { revision, at } of others.values())
      if (wallMs - at < LIMITS.trailReaderMs && revision >= this.droppedTo)
        passed = Math.min(passed, revision);
    return passed;
  }

  /**
   * The backlog limit: a quarter of the shard's quota, and less once the shard is nearly half full, because
   * locks have priority.
   */
  private async findBytesMax(): Promise<number> {
    const kept = this.bytes - this.deletedBytes;
    // A backlog this small is always allowed.
    if (kept < LIMITS.trailBytesMin) return Infinity;
    const { quotaBytes, bytesInUse } = await this.store.status();
    if (quotaBytes === 0) return LIMITS.trailBytesMax;
    return bytesInUse > TIGHT_SHARE * quotaBytes ? kept / 2 : quotaBytes / 4;
  }

  /** If the term writes more entries, `findTerms` finds it again. */
  private forgetTerm(prefix: string): void {
    const stream = this.streams.get(prefix);
    if (stream === undefined || stream.entries.length > 0) return;
    this.streams.delete(prefix);
    this.lastKeys.delete(prefix);
  }
}
