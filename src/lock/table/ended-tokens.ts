/**
 * Remembers the tokens of claims that ended recently, for all tables of one arena.
 * A late copy of an acquire must not take the lock again after its claim has ended.
 *
 *   recent the newest tokens of all tables, in order of arrival
 *   lists  the other tokens: for each table a FIFO in chunks of one array
 *   filter a Bloom filter of all of them
 *
 * Nearly every lookup ends at the filter. Only if that may have the token is the
 * table's list searched. Memory access limits the speed, and the filter is the
 * only part that is read at random places, so it is small. New tokens are moved
 * to the lists in batches.
 *
 * Nothing is removed from the filter. A token without an entry only costs a search.
 * When the filter is full, it is rebuilt.
 *
 * An entry counts for `keepMs`, or until LIMITS.endedTokensMax newer ones of its
 * table have come. Expired entries are removed when the table needs room.
 */
import { LIMITS } from '../../platform/limits.ts';
import { partialWord, viewOf } from '../../platform/byte-ranges.ts';
import { addTo, emptyFilter, mayHave, NO_FILTER, capacityOf } from './bloom-filter.ts';

// Words of an entry. A recent entry also has its table.
const LOW = 0;
const HIGH = 1;
const ENDED = 2;
const RECENT_TABLE = 3;
const ENTRY_WORDS = 3;
const RECENT_WORDS = 4;
const RECENT_MAX = 128;
// A chunk holds 21 entries, and then the position of the next chunk.
const CHUNK_WORDS = 64;
const NEXT = 63;
const IN_CHUNK = CHUNK_WORDS - 1;
/** The first chunk is never used, because position 0 means "none". */
const CHUNKS_MIN = 4;
/** Memory is released when there are this many times more chunks than are in use. */
const SHRINK_AT = 8;

/** A rebuilt filter has room for at least this many times the entries that there are. */
const FILTER_GROWTH = 1.5;
/** Times are stored as milliseconds after `origin`. The origin moves when they exceed this value. */
const ORIGIN_MS_MAX = 2 ** 31 - 1;

const NONE = new Int32Array(0);

export class EndedTokens {
  private readonly keepMs: number;
  /** Number of entries of all tables. */
  private total = 0;
  private recent = NONE;
  private recentCount = 0;
  /**
   * The chunks. Each chunk in use is linked from the oldest one of its table. Unused
   * chunks are linked from `free`.
   */
  private words = NONE;
  private free = 0;
  private chunksUsed = 0;
  private filter = NO_FILTER;
  /** How many more entries the filter takes. */
  private filterCapacity = 0;
  /** Monotonic ms from which the times of entries count. */
  private origin = 0;
  /** By table: position of the oldest entry in its list (0 = none), and the position after the newest. */
  private readonly oldest: Int32Array;
  private readonly end: Int32Array;
  /** By table: the number of entries, recent ones included, and the time of the newest. */
  private readonly counts: Int32Array;
  private readonly latest: Float64Array;

  /**
   * @param keepMs how long an ended token is remembered
   * @param tables number of tables; their indexes start at 0
   */
  constructor(keepMs: number, tables = 1) {
    this.keepMs = keepMs;
    this.oldest = new Int32Array(tables);
    this.end = new Int32Array(tables);
    this.counts = new Int32Array(tables);
    this.latest = new Float64Array(tables);
  }

  /** Remembers the token of a claim of the key with this hash. `now` is monotonic ms. */
  add(table: number, hash: number, view: DataView, at: number, length: number, now: number): void {
    fingerprint(hash, view, at, length);
    this.latest[table] = now;
    this.append(table, low, high, now);
  }

  has(table: number, hash: number, view: DataView, at: number, length: number, now: number): boolean {
    fingerprint(hash, view, at, length);
    return mayHave(this.filter, low, high) && this.isListed(table, low, high, now);
  }

  /** Returns the number of entries of one table. */
  count(table: number): number {
    return this.counts[table];
  }

  /** Removes the expired entries of one table and releases unused memory. */
  forget(table: number, now: number): void {
    this.moveRecentToLists();
    this.dropExpired(table, now);
    this.releaseMemory();
  }

  /** Removes all entries of a table that is no longer used. */
  dispose(table: number): void {
    this.moveRecentToLists();
    while (this.oldest[table] !== 0) this.dropOldest(table);
    this.releaseMemory();
  }

  /**
   * Visits the entries of one table from the oldest to the newest. `ageMs` is the age in
   * whole ms at the time when the newest token ended.
   */
  each(table: number, visit: (low: number, high: number, ageMs: number) => void): void {
    this.moveRecentToLists();
    const { words } = this;
    const latest = this.latest[table] - this.origin;
    for (let at = this.oldest[table]; at !== 0; at = nextOf(words, at, this.end[table])) {
      const age = Math.max(0, Math.floor(latest - words[at + ENDED]));
      visit(words[at + LOW] >>> 0, words[at + HIGH] >>> 0, age);
    }
  }

  /** Adds an entry that `each` returned. Call this from the oldest entry to the newest. */
  restore(table: number, lowWord: number, highWord: number, ageMs: number, now: number): void {
    this.latest[table] = now;
    this.append(table, lowWord | 0, highWord | 0, now - ageMs);
  }

  private append(table: number, lowWord: number, highWord: number, endedAt: number): void {
    // A restored entry may be older than the first one.
    if (this.total === 0) this.origin = Math.floor(endedAt - this.keepMs);
    if (endedAt - this.origin > ORIGIN_MS_MAX) this.moveOrigin(Math.floor(endedAt - this.keepMs));
    if (this.recentCount === RECENT_MAX || this.counts[table] === LIMITS.endedTokensMax)
      this.moveRecentToLists();
    if (this.counts[table] === LIMITS.endedTokensMax) this.dropOldest(table);
    if (this.filterCapacity === 0) this.rebuildFilter();
    if (this.recent === NONE) this.recent = new Int32Array(RECENT_WORDS * RECENT_MAX);
    const { recent } = this;
    const at = RECENT_WORDS * this.recentCount++;
    recent[at + LOW] = lowWord;
    recent[at + HIGH] = highWord;
    recent[at + ENDED] = Math.max(0, Math.ceil(endedAt - this.origin));
    recent[at + RECENT_TABLE] = table;
    this.counts[table]++;
    this.total++;
    this.filterCapacity--;
    addTo(this.filter, lowWord, highWord);
  }

  private isExpired(at: number, now: number): boolean {
    return this.origin + this.words[at + ENDED] <= now - this.keepMs;
  }

  // ---- lists

  /** Moves the recent entries to the lists of their tables. */
  private moveRecentToLists(): void {
    const { recent, recentCount } = this;
    this.recentCount = 0;
    for (let at = 0; at < RECENT_WORDS * recentCount; at += RECENT_WORDS) {
      const table = recent[at + RECENT_TABLE];
      if (isFull(this.end[table])) this.dropExpired(table, this.latest[table]);
      this.appendToList(table, recent[at + LOW], recent[at + HIGH], recent[at + ENDED]);
    }
  }

  private appendToList(table: number, lowWord: number, highWord: number, ended: number): void {
    const at = isFull(this.end[table]) ? this.addChunk(table) : this.end[table];
    const { words } = this;
    words[at + LOW] = lowWord;
    words[at + HIGH] = highWord;
    words[at + ENDED] = ended;
    this.end[table] = at + ENTRY_WORDS;
  }

  /** Adds a chunk to a table whose last chunk is full or that has none. Returns the position of the chunk. */
  private addChunk(table: number): number {
    if (this.free === 0) this.grow(Math.ceil((this.words.length / CHUNK_WORDS) * 1.5));
    const added = this.free;
    const { words } = this;
    this.free = words[added + NEXT];
    this.chunksUsed++;
    words[added + NEXT] = 0;
    if (this.oldest[table] === 0) this.oldest[table] = added;
    else words[(this.end[table] & ~IN_CHUNK) + NEXT] = added;
    return added;
  }

  private dropExpired(table: number, now: number): void {
    while (this.oldest[table] !== 0 && this.isExpired(this.oldest[table], now)) this.dropOldest(table);
  }

  private dropOldest(table: number): void {
    const at = this.oldest[table];
    const next = nextOf(this.words, at, this.end[table]);
    this.counts[table]--;
    this.total--;
    this.oldest[table] = next;
    if (next === 0) this.end[table] = 0;
    const chunk = at & ~IN_CHUNK;
    if ((next & ~IN_CHUNK) === chunk) return;
    this.words[chunk + NEXT] = this.free;
    this.free = chunk;
    this.chunksUsed--;
  }

  private grow(chunks: number): void {
    const before = this.words;
    this.words = new Int32Array(CHUNK_WORDS * Math.max(CHUNKS_MIN, chunks));
    this.words.set(before);
    const first = Math.max(CHUNK_WORDS, before.length);
    for (let at = this.words.length - CHUNK_WORDS; at >= first; at -= CHUNK_WORDS) {
      this.words[at + NEXT] = this.free;
      this.free = at;
    }
  }

  // ---- filter

  /** Checks whether the table's list really contains a token that the filter may have. */
  private isListed(table: number, lowWord: number, highWord: number, now: number): boolean {
    this.moveRecentToLists();
    const { words } = this;
    for (let at = this.oldest[table]; at !== 0; at = nextOf(words, at, this.end[table])) {
      if (words[at + LOW] === lowWord && words[at + HIGH] === highWord && !this.isExpired(at, now))
        return true;
    }
    return false;
  }

  /** Rebuilds the filter from the current entries, with room for more. */
  private rebuildFilter(): void {
    this.moveRecentToLists();
    this.filter = emptyFilter(FILTER_GROWTH * this.total, this.filter);
    this.filterCapacity = capacityOf(this.filter) - this.total;
    const { words, oldest, end } = this;
    for (let table = 0; table < oldest.length; table++) {
      for (let at = oldest[table]; at !== 0; at = nextOf(words, at, end[table]))
        addTo(this.filter, words[at + LOW], words[at + HIGH]);
    }
  }

  // ---- all tables

  /** Changes `origin` and adjusts all times to it. */
  private moveOrigin(origin: number): void {
    this.moveRecentToLists();
    const { words, oldest, end } = this;
    for (let table = 0; table < oldest.length; table++) {
      for (let at = oldest[table]; at !== 0; at = nextOf(words, at, end[table]))
        words[at + ENDED] = Math.max(0, words[at + ENDED] + this.origin - origin);
    }
    this.origin = origin;
  }

  private releaseMemory(): void {
    if (this.total === 0) this.clear();
    else if (this.chunksUsed * SHRINK_AT * CHUNK_WORDS < this.words.length) this.shrink();
  }

  /** Copies the chunks of each table next to each other, into an array with little free space. */
  private shrink(): void {
    const { words, chunksUsed } = this;
    const oldest = this.oldest.slice();
    const end = this.end.slice();
    this.words = NONE;
    this.free = 0;
    this.chunksUsed = 0;
    this.oldest.fill(0);
    this.end.fill(0);
    this.grow(1 + Math.ceil(chunksUsed * 1.25));
    for (let table = 0; table < oldest.length; table++) {
      for (let at = oldest[table]; at !== 0; at = nextOf(words, at, end[table]))
        this.appendToList(table, words[at + LOW], words[at + HIGH], words[at + ENDED]);
    }
    this.rebuildFilter();
  }

  private clear(): void {
    this.total = 0;
    this.recent = NONE;
    this.recentCount = 0;
    this.words = NONE;
    this.free = 0;
    this.chunksUsed = 0;
    this.filter = NO_FILTER;
    this.filterCapacity = 0;
    this.oldest.fill(0);
    this.end.fill(0);
    this.counts.fill(0);
  }
}

/** Whether the chunk has no room at this position, or there is no chunk. */
function isFull(end: number): boolean {
  return end === 0 || (end & IN_CHUNK) === NEXT;
}

/** Returns the entry after the one at `at`, in a list that ends at `end`. 0 = none. */
function nextOf(words: Int32Array, at: number, end: number): number {
  const next = at + ENTRY_WORDS;
  if (next === end) return 0;
  return isFull(next) ? words[(at & ~IN_CHUNK) + NEXT] : next;
}

/** Returns the fingerprint of a token as 16 hex characters, high word first, for people to read. */
export function fingerprintText(hash: number, bytes: Uint8Array, at: number, length: number): string {
  fingerprint(hash, viewOf(bytes), at, length);
  return [high, low].map((word) => (word >>> 0).toString(16).padStart(8, '0')).join('');
}

/** The result of `fingerprint`: signed 32-bit words. */
let low = 0;
let high = 0;

/**
 * Computes a 64-bit fingerprint of (key hash, token). Lock tokens are random and secret,
 * so the fingerprint only has to spread them evenly. It uses two workers of multiply and
 * shift with different constants. Each step is reversible, and then the workers are mixed.
 * The fingerprint is part of the checkpoint's format (docs/internals/journal.md): it must never
 * change.
 */
function fingerprint(hash: number, view: DataView, at: number, length: number): void {
  let a = Math.imul(hash ^ length, 0x9e3779b1);
  let b = Math.imul(hash + length, 0x85ebca77);
  const end = at + length;
  for (let i = at; i < end; i += 4) {
    const word = i + 4 <= end ? view.getInt32(i, true) : partialWord(view, i, end);
    a = Math.imul(a ^ word, 0xcc9e2d51);
    a ^= a >>> 15;
    b = Math.imul(b ^ word, 0x1b873593);
    b ^= b >>> 13;
  }
  a = Math.imul(a ^ (b >>> 16), 0xc2b2ae3d);
  b = Math.imul(b ^ (a >>> 15), 0x27d4eb2f);
  low = a ^ (b >>> 13);
  high = b ^ (low >>> 16);
}
