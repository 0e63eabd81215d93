/**
 * Remembers the tokens of recently ended claims, for all tables of one arena. A late
 * copy of an acquire must not take the lock again after its claim has ended.
 *
 *   log     the newest entries of all tables, append-only, with a small filter of its own
 *   rings   the older entries: one ring per table, all in one array
 *   filter  a Bloom filter of the rings, in two generations (bloom-filter.ts)
 *
 * At high rates the rings and their filter take tens of megabytes, and a random access to
 * them costs more than the rest of an op. So `add` only appends to the log, which is moved to
 * the rings in bulk when it is full. Nearly every lookup ends at the two filters. Each table has
 * its own ring so that a checkpoint reads the slot's tokens without skipping those of other slots.
 *
 * Entries go into the filter's current generation. When that is full, every entry of the
 * previous generation has normally expired, so that generation is cleared and reused. Otherwise
 * the rate has risen, and the filter is rebuilt.
 *
 * An entry counts for `keepMs`, or until its table has LIMITS.endedTokensMax newer ones.
 */
import { LIMITS } from '../../platform/limits.ts';
import { partialWord, viewOf } from '../../platform/byte-ranges.ts';
import {
  addTo,
  capacityOf,
  clearGeneration,
  emptyFilter,
  mayHave,
  NO_FILTER,
  threeBits,
} from './bloom-filter.ts';

// Words of an entry.
const LOW = 0;
const HIGH = 1;
const ENDED = 2;
const ENTRY_WORDS = 3;
/** An entry in the log also has its table, or MOVED once it is in its ring. */
const TABLE = 3;
const LOG_ENTRY_WORDS = 4;
const MOVED = -1;
const ALL_TABLES = -2;

// The log's array begins with these words for each table. Its filter and its entries follow.
const LOGGED = 0;
/** The time of the table's last entry, rounded down. */
const LATEST = 1;
const TABLE_WORDS = 2;
/** Emptying the log visits every ring, so its size follows the number of tables. */
const LOG_ENTRIES_PER_TABLE = 4;
const LOG_ENTRIES_MIN = 32;

// Words that describe a ring.
/** Its position in `words`. */
const START = 0;
// In entries.
const CAPACITY = 1;
const FIRST = 2;
const COUNT = 3;
const RING_WORDS = 4;

const RING_ENTRIES_MIN = 8;
/**
 * A full ring grows by this factor. A repacked array has this much headroom, in each ring and
 * after the last.
 */
const GROWTH = 1.25;
/** Memory is released when the array could hold this many times the entries that it has. */
const SHRINK_AT = 8;
/** A rebuilt filter may be slightly overfull, which avoids doubling it for a few entries. */
const FILTER_SHARE = 0.9;
/** Times are stored as milliseconds after `origin`. The origin moves when they exceed this value. */
const ORIGIN_MS_MAX = 2 ** 31 - 1;

/** Under a steady load, an array is repacked through this one. Replaced arrays would need full garbage collections. */
let scratch: Int32Array<ArrayBuffer> | undefined;
const SCRATCH_WORDS = 2 ** 20;

const NONE = new Int32Array(0);

export class EndedTokens {
  private readonly keepMs: number;
  private log = NONE;
  /** Positions in `log`: where its filter and its entries begin, and where the next entry goes. */
  private readonly logFilterAt: number;
  private readonly logStart: number;
  private logEnd = 0;
  private readonly rings: Int32Array;
  /** The entries of all rings. Words from `top` on are unused. */
  private words = NONE;
  private top = 0;
  /** Number of entries in all rings. */
  private total = 0;
  /** Monotonic ms from which stored times count. */
  private origin = 0;
  private filter = NO_FILTER;
  /** The filter's current generation, 0 or 1, and how many more entries it takes. */
  private generation = 0;
  private generationLeft = 0;
  /** Monotonic ms at which every entry of the previous generation has expired. */
  private previousExpiresAt = 0;
  /** Monotonic ms at which the newest entry in the filter ended. */
  private newestAt = 0;

  /**
   * @param keepMs how long an ended token is remembered
   * @param tables number of tables; their indexes start at 0
   */
  constructor(keepMs: number, tables = 1) {
    this.keepMs = keepMs;
    this.logFilterAt = TABLE_WORDS * tables;
    // One filter word per entry. Their number is a power of two.
    const entries = 2 ** Math.ceil(Math.log2(Math.max(LOG_ENTRIES_MIN, LOG_ENTRIES_PER_TABLE * tables)));
    this.logStart = this.logFilterAt + entries;
    this.rings = new Int32Array(RING_WORDS * tables);
  }

  /** Remembers the token of a claim on the key with this hash. `now` is monotonic ms. */
  add(table: number, hash: number, view: DataView, at: number, length: number, now: number): void {
    fingerprint(hash, view, at, length);
    if (this.logEnd === this.log.length || now - this.origin >= ORIGIN_MS_MAX) this.beginLog(now);
    const { log, logEnd } = this;
    log[logEnd + LOW] = low;
    log[logEnd + HIGH] = high;
    log[logEnd + ENDED] = Math.max(0, Math.ceil(now - this.origin));
    log[logEnd + TABLE] = table;
    this.logEnd = logEnd + LOG_ENTRY_WORDS;
    log[this.logFilterWord(low)] |= threeBits(high);
    log[TABLE_WORDS * table + LOGGED]++;
    log[TABLE_WORDS * table + LATEST] = now - this.origin;
  }

  has(table: number, hash: number, view: DataView, at: number, length: number, now: number): boolean {
    if (this.log === NONE) return false;
    fingerprint(hash, view, at, length);
    return (
      (this.mayBeLogged(low, high) || mayHave(this.filter, low, high)) && this.search(table, low, high, now)
    );
  }

  /** Undoes the table's last `add` if it was for this token. Returns false if it may have displaced another entry. */
  undoAdd(table: number, hash: number, view: DataView, at: number, length: number): boolean {
    this.moveToRings(table);
    const ring = RING_WORDS * table;
    const count = this.rings[ring + COUNT];
    if (count === 0) return true;
    fingerprint(hash, view, at, length);
    const newest = this.entryAt(ring, count - 1);
    if (this.words[newest + LOW] !== low || this.words[newest + HIGH] !== high) return true;
    this.rings[ring + COUNT]--;
    this.total--;
    return count < LIMITS.endedTokensMax;
  }

  /** Returns the number of entries of one table, including expired ones that are not dropped yet. */
  count(table: number): number {
    return Math.min(LIMITS.endedTokensMax, this.rings[RING_WORDS * table + COUNT] + this.logged(table));
  }

  /** Removes the expired entries of one table and releases unused memory. */
  forget(table: number, now: number): void {
    this.moveToRings(table);
    this.dropExpired(RING_WORDS * table, now);
    this.releaseMemory();
  }

  /** Removes all entries of a table that is no longer used. */
  dispose(table: number): void {
    this.moveToRings(table);
    this.drop(RING_WORDS * table, this.rings[RING_WORDS * table + COUNT]);
    this.releaseMemory();
  }

  /**
   * Visits the entries of one table, oldest first. The fingerprint's words are signed.
   * `ageMs` is the entry's age in whole ms when the table's newest token ended.
   */
  each(table: number, visit: (low: number, high: number, ageMs: number) => void): void {
    if (this.log === NONE) return;
    this.moveToRings(table);
    const { rings, words } = this;
    const ring = RING_WORDS * table;
    const latest = this.log[TABLE_WORDS * table + LATEST];
    const start = rings[ring + START];
    const end = start + ENTRY_WORDS * rings[ring + CAPACITY];
    for (let left = rings[ring + COUNT], at = this.entryAt(ring, 0); left > 0; left--) {
      visit(words[at + LOW], words[at + HIGH], Math.max(0, latest - words[at + ENDED]));
      at += ENTRY_WORDS;
      if (at === end) at = start;
    }
  }

  /** Appends an entry by its fingerprint, as `each` reports it. Add the oldest entry first. */
  restore(table: number, lowWord: number, highWord: number, ageMs: number, now: number): void {
    if (this.log === NONE || now - this.origin >= ORIGIN_MS_MAX) this.beginLog(now);
    this.moveToRings(table);
    this.log[TABLE_WORDS * table + LATEST] = now - this.origin;
    this.append(table, lowWord, highWord, Math.max(0, Math.ceil(now - ageMs - this.origin)));
  }

  /** Checks whether the table really has a token that a filter may have. */
  private search(table: number, lowWord: number, highWord: number, now: number): boolean {
    const ring = RING_WORDS * table;
    // Logged entries may have displaced the oldest ones of the ring.
    if (this.rings[ring + COUNT] + this.logged(table) > LIMITS.endedTokensMax) this.moveToRings(table);
    const { log } = this;
    const logEnd = this.mayBeLogged(lowWord, highWord) ? this.logEnd : 0;
    for (let at = this.logStart; at < logEnd; at += LOG_ENTRY_WORDS) {
      if (log[at + LOW] !== lowWord || log[at + HIGH] !== highWord || log[at + TABLE] !== table) continue;
      if (!this.isExpired(log[at + ENDED], now)) return true;
    }
    return mayHave(this.filter, lowWord, highWord) && this.isInRing(ring, lowWord, highWord, now);
  }

  /** @param ended a stored time */
  private isExpired(ended: number, now: number): boolean {
    return this.origin + ended <= now - this.keepMs;
  }

  // ---- log

  private logged(table: number): number {
    return this.log === NONE ? 0 : this.log[TABLE_WORDS * table + LOGGED];
  }

  private mayBeLogged(lowWord: number, highWord: number): boolean {
    return (threeBits(highWord) & ~this.log[this.logFilterWord(lowWord)]) === 0;
  }

  /** The position of a fingerprint's word in the log's filter, whose size is a power of two. */
  private logFilterWord(lowWord: number): number {
    return this.logFilterAt + (lowWord & (this.logStart - this.logFilterAt - 1));
  }

  /** Empties the log into the rings, and drops expired entries. */
  private beginLog(now: number): void {
    const { logFilterAt, logStart, log: before } = this;
    this.moveToRings(ALL_TABLES);
    for (let ring = 0; ring < this.rings.length; ring += RING_WORDS) this.dropExpired(ring, now);
    if (before === NONE) this.log = new Int32Array(logStart + LOG_ENTRY_WORDS * (logStart - logFilterAt));
    else before.fill(0, logFilterAt, logStart);
    this.logEnd = logStart;
    if (before === NONE || now - this.origin >= ORIGIN_MS_MAX) this.moveOrigin(now);
  }

  /** Moves the logged entries of one table, or of ALL_TABLES, to the rings. */
  private moveToRings(wanted: number): void {
    if (wanted !== ALL_TABLES && this.logged(wanted) === 0) return;
    const { log, logEnd } = this;
    for (let at = this.logStart; at < logEnd; at += LOG_ENTRY_WORDS) {
      const table = log[at + TABLE];
      if (wanted === ALL_TABLES ? table === MOVED : table !== wanted) continue;
      log[at + TABLE] = MOVED;
      log[TABLE_WORDS * table + LOGGED]--;
      this.append(table, log[at + LOW], log[at + HIGH], log[at + ENDED]);
    }
  }

  // ---- rings. `ring` is the position of a table's description in `rings`

  /** @param ended a stored time */
  private append(table: number, lowWord: number, highWord: number, ended: number): void {
    const { rings } = this;
    const ring = RING_WORDS * table;
    if (this.generationLeft === 0) this.beginGeneration(this.latest(table));
    if (rings[ring + COUNT] === rings[ring + CAPACITY]) this.makeSpace(ring, this.latest(table));
    const { words } = this;
    const at = this.entryAt(ring, rings[ring + COUNT]++);
    words[at + LOW] = lowWord;
    words[at + HIGH] = highWord;
    words[at + ENDED] = ended;
    this.total++;
    this.generationLeft--;
    this.newestAt = Math.max(this.newestAt, this.origin + ended);
    addTo(this.filter, this.generation, lowWord, highWord);
  }

  /** When the table's last entry was added (monotonic ms): a time that has certainly been reached. */
  private latest(table: number): number {
    return this.origin + this.log[TABLE_WORDS * table + LATEST];
  }

  /** The position in `words` of the ring's `i`th entry, counted from the oldest. */
  private entryAt(ring: number, i: number): number {
    const { rings } = this;
    const index = rings[ring + FIRST] + i;
    const capacity = rings[ring + CAPACITY];
    return rings[ring + START] + ENTRY_WORDS * (index < capacity ? index : index - capacity);
  }

  private isInRing(ring: number, lowWord: number, highWord: number, now: number): boolean {
    const { rings, words } = this;
    const start = rings[ring + START];
    const end = start + ENTRY_WORDS * rings[ring + CAPACITY];
    for (let left = rings[ring + COUNT], at = this.entryAt(ring, 0); left > 0; left--) {
      if (
        words[at + LOW] === lowWord &&
        words[at + HIGH] === highWord &&
        !this.isExpired(words[at + ENDED], now)
      )
        return true;
      at += ENTRY_WORDS;
      if (at === end) at = start;
    }
    return false;
  }

  private dropExpired(ring: number, now: number): void {
    const count = this.rings[ring + COUNT];
    let expired = 0;
    while (expired < count && this.isExpired(this.words[this.entryAt(ring, expired) + ENDED], now)) expired++;
    this.drop(ring, expired);
  }

  /** Drops the `count` oldest entries. */
  private drop(ring: number, count: number): void {
    if (count === 0) return;
    const { rings } = this;
    rings[ring + FIRST] = (rings[ring + FIRST] + count) % rings[ring + CAPACITY];
    rings[ring + COUNT] -= count;
    this.total -= count;
  }

  /** Drops expired entries, and ensures that the ring can take one more. */
  private makeSpace(ring: number, now: number): void {
    const { rings } = this;
    this.dropExpired(ring, now);
    const count = rings[ring + COUNT];
    if (count < rings[ring + CAPACITY]) return;
    if (count >= LIMITS.endedTokensMax) return this.drop(ring, 1);
    const capacity = capacityFor(count);
    // The last ring can grow in place. That is the usual case while checkpoints are loaded.
    const isLast = rings[ring + FIRST] === 0 && rings[ring + START] + ENTRY_WORDS * count === this.top;
    const start = isLast ? rings[ring + START] : this.top;
    if (start + ENTRY_WORDS * capacity > this.words.length) return this.repack(ring);
    if (!isLast) this.moveRing(ring, this.words, start);
    rings[ring + CAPACITY] = capacity;
    this.top = start + ENTRY_WORDS * capacity;
  }

  /** Copies a ring's entries, oldest first, to `start` in `target`. The caller then sets the capacity. */
  private moveRing(ring: number, target: Int32Array, start: number): void {
    const { rings, words } = this;
    const count = rings[ring + COUNT];
    const unwrapped = Math.min(count, rings[ring + CAPACITY] - rings[ring + FIRST]);
    const [first, from] = [this.entryAt(ring, 0), rings[ring + START]];
    target.set(words.subarray(first, first + ENTRY_WORDS * unwrapped), start);
    target.set(
      words.subarray(from, from + ENTRY_WORDS * (count - unwrapped)),
      start + ENTRY_WORDS * unwrapped,
    );
    rings[ring + START] = start;
    rings[ring + FIRST] = 0;
  }

  /** Places all rings anew, each with headroom. The ring `growing` is placed last; -1 = none. */
  private repack(growing: number): void {
    const { rings } = this;
    const order: number[] = [];
    for (let ring = 0; ring < rings.length; ring += RING_WORDS) {
      if (ring === growing) continue;
      if (rings[ring + COUNT] > 0) order.push(ring);
      else rings.fill(0, ring, ring + RING_WORDS);
    }
    if (growing >= 0) order.push(growing);
    const entries = order.reduce((sum, ring) => sum + capacityFor(rings[ring + COUNT]), 0);
    let size = ENTRY_WORDS * Math.ceil(GROWTH * entries);
    // If other rings have shrunk, their space is enough.
    if (growing >= 0 && ENTRY_WORDS * entries * Math.sqrt(GROWTH) <= this.words.length)
      size = this.words.length;
    const isInPlace = size === this.words.length && size <= SCRATCH_WORDS;
    const target = isInPlace ? (scratch ??= new Int32Array(SCRATCH_WORDS)) : new Int32Array(size);
    this.top = 0;
    for (const ring of order) {
      this.moveRing(ring, target, this.top);
      rings[ring + CAPACITY] = capacityFor(rings[ring + COUNT]);
      this.top += ENTRY_WORDS * rings[ring + CAPACITY];
    }
    if (isInPlace) this.words.set(target.subarray(0, this.top));
    else this.words = target;
  }

  /** Calls `visit` with the position in `words` of every entry. */
  private eachEntry(visit: (at: number) => void): void {
    const { rings } = this;
    for (let ring = 0; ring < rings.length; ring += RING_WORDS)
      for (let i = 0; i < rings[ring + COUNT]; i++) visit(this.entryAt(ring, i));
  }

  /**
   * Moves the origin to `keepMs` before `now`, since older entries no longer count. The log must
   * be empty.
   */
  private moveOrigin(now: number): void {
    const { log, words } = this;
    const by = Math.floor(now - this.keepMs) - this.origin;
    this.eachEntry((at) => (words[at + ENDED] = Math.max(0, words[at + ENDED] - by)));
    for (let at = LATEST; at < this.logFilterAt; at += TABLE_WORDS) log[at] = Math.max(0, log[at] - by);
    this.origin += by;
  }

  // ---- filter

  private beginGeneration(now: number): void {
    if (this.filter === NO_FILTER || now < this.previousExpiresAt) return this.rebuildFilter();
    this.generation ^= 1;
    clearGeneration(this.filter, this.generation);
    this.generationLeft = capacityOf(this.filter);
    this.previousExpiresAt = this.newestAt + this.keepMs;
  }

  /** Builds a filter whose previous generation has all entries, and whose current one takes as many again. */
  private rebuildFilter(): void {
    const { words } = this;
    const filter = emptyFilter(FILTER_SHARE * this.total, this.filter);
    this.eachEntry((at) => addTo(filter, 0, words[at + LOW], words[at + HIGH]));
    this.filter = filter;
    this.generation = 1;
    this.generationLeft = capacityOf(filter);
    this.previousExpiresAt = this.newestAt + this.keepMs;
  }

  private releaseMemory(): void {
    // Other tables may still have entries in the log.
    if (this.total === 0) this.moveToRings(ALL_TABLES);
    if (this.total === 0) {
      this.log = NONE;
      this.logEnd = 0;
      this.rings.fill(0);
      this.words = NONE;
      this.top = 0;
      this.filter = NO_FILTER;
      this.generationLeft = 0;
    } else if (SHRINK_AT * ENTRY_WORDS * Math.max(RING_ENTRIES_MIN, this.total) < this.words.length) {
      this.repack(-1);
      this.rebuildFilter();
    }
  }
}

function capacityFor(entries: number): number {
  return Math.min(LIMITS.endedTokensMax, Math.max(RING_ENTRIES_MIN, Math.ceil(GROWTH * entries)));
}

/** Returns the fingerprint of a token as 16 hex characters, high word first, for people to read. */
export function fingerprintText(hash: number, bytes: Uint8Array, at: number, length: number): string {
  fingerprint(hash, viewOf(bytes), at, length);
  return [high, low].map((word) => (word >>> 0).toString(16).padStart(8, '0')).join('');
}

/** The low 52 bits of the fingerprint of a stub's key, which fit into a varint. */
export function sessionFingerprint(key: Uint8Array, at: number, length: number): number {
  return Number.parseInt(fingerprintText(0, key, at, length).slice(3), 16);
}

/** The result of `fingerprint`: signed 32-bit words. */
let low = 0;
let high = 0;

/**
 * Computes a 64-bit fingerprint of (key hash, token). Lock tokens are random and secret, so the
 * fingerprint only has to spread them evenly. It runs two multiply-and-shift chains with different
 * constants. Each step is reversible, and the chains are mixed at the end. The fingerprint is part
 * of the checkpoint's format (docs/internals/journal.md): it must never change.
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
