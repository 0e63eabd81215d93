/**
 * Schedules when each claim is checked for expiry: a hierarchical timing wheel
 * (Varghese and Lauck), one per worker, for all rows of all its tables.
 *
 *    level 0: 64 buckets of one tick (10 ms) ── level 1: 64 of 64 ticks ──
 *    level 2: 64 of 4,096 ── level 3: 64 of 262,144: 46 hours in all
 *
 * An entry is in the lowest level whose current revolution contains its tick. When
 * the time reaches a bucket of a higher level, its entries move down. Entries
 * beyond the range of the wheel stay in the top level until they fit. Both moving
 * and firing count against the budget of `advance`, so ten million entries for the
 * same minute are handled in small steps.
 *
 * An entry fires once, never early, and at most one tick late if `advance` is
 * called in time. Entries can't be cancelled: the caller checks whether a fired
 * entry still matters.
 */

const TICK_MS = 10;
const LEVEL_BITS = 6;
const BUCKETS = 1 << LEVEL_BITS;
const LEVELS = 4;
/** The number of ticks ahead that the top level can distinguish. */
const SPAN_TICKS = 2 ** (LEVELS * LEVEL_BITS) - 2 ** ((LEVELS - 1) * LEVEL_BITS);

/** Words per entry: table, row, tick modulo 2^32. */
const WORDS = 3;
const CHUNK_ENTRIES_MIN = 8;
const CHUNK_ENTRIES_MAX = 2_048;
/** Number of full-size chunks that are kept for reuse, 24 KiB each. */
const SPARE_CHUNKS_MAX = 64;

/** A stack of entries. */
class Bucket {
  /** All chunks except the last are full. */
  readonly chunks: Uint32Array[] = [];
  /** Number of words used in the last chunk. */
  used = 0;
}

export class TimingWheel {
  /** Number of entries in the wheel. */
  count = 0;
  /** The current tick. All entries of earlier ticks have left the buckets. */
  private tick: number;
  /** Indexed by level × 64 + position. The current position of a level never holds entries. */
  private readonly buckets = new Array<Bucket | undefined>(LEVELS * BUCKETS).fill(undefined);
  /** Entries that are due. */
  private due = new Bucket();
  /** The highest level whose current bucket may still have entries to move down; 0 = none. */
  private moving = 0;
  private readonly spare: Uint32Array[] = [];

  /** @param now the current time in monotonic ms */
  constructor(now: number) {
    this.tick = Math.floor(now / TICK_MS);
  }

  /** Fires (table, row), both u32, at `at` (monotonic ms), or at the first call of `advance` after that. */
  schedule(table: number, row: number, at: number): void {
    this.count++;
    this.insert(table, row, Math.ceil(at / TICK_MS));
  }

  /**
   * Fires all entries that are due at `now` (monotonic ms). The order within a tick is
   * undefined. `fire` may call `schedule`; an entry for a past time then fires in this
   * call too.
   *
   * @param budget the most entries to fire or move, ≥ 1
   * @returns true if more entries are due: call again soon
   */
  advance(now: number, budget: number, fire: (table: number, row: number) => void): boolean {
    const target = Math.floor(now / TICK_MS);
    for (let left = budget; ;) {
      left -= this.moveDown(left);
      left -= this.fireDue(left, fire);
      if (left <= 0) return this.nextAt() <= now;
      const next = this.nextTick();
      if (next > target) break;
      this.moveTo(next);
    }
    this.tick = Math.max(this.tick, target);
    return false;
  }

  /** Monotonic ms at which `advance` has work to do, even if it only moves entries down. Infinity = never. */
  nextAt(): number {
    const next = this.due.chunks.length > 0 || this.moving > 0 ? this.tick : this.nextTick();
    return next * TICK_MS;
  }

  /** Sets the current tick. No entry may be due before it. */
  private moveTo(tick: number): void {
    this.tick = tick;
    this.moving = LEVELS - 1;
    const bucket = this.buckets[bucketAt(0, tick)];
    if (bucket === undefined) return;
    this.buckets[bucketAt(0, tick)] = undefined;
    this.due = bucket;
  }

  private fireDue(budget: number, fire: (table: number, row: number) => void): number {
    let fired = 0;
    for (; fired < budget && this.due.chunks.length > 0; fired++) {
      const { chunks, used } = this.due;
      const chunk = chunks[chunks.length - 1];
      const table = chunk[used - WORDS];
      const row = chunk[used - WORDS + 1];
      this.pop(this.due);
      this.count--;
      fire(table, row);
    }
    return fired;
  }

  private moveDown(budget: number): number {
    let moved = 0;
    while (this.moving > 0 && moved < budget) {
      const at = bucketAt(this.moving, this.tick);
      const bucket = this.buckets[at];
      if (bucket === undefined || bucket.chunks.length === 0) {
        this.buckets[at] = undefined;
        this.moving--;
        continue;
      }
      const chunk = bucket.chunks[bucket.chunks.length - 1];
      const from = bucket.used - WORDS;
      // Only 32 bits of the tick are stored. They stand for the tick that is closest to the current one.
      const tick = this.tick + ((chunk[from + 2] - this.tick) | 0);
      this.insert(chunk[from], chunk[from + 1], tick);
      this.pop(bucket);
      moved++;
    }
    return moved;
  }

  private insert(table: number, row: number, tick: number): void {
    if (tick <= this.tick) {
      this.push(this.due, table, row, tick);
      return;
    }
    const near = Math.min(tick, this.tick + SPAN_TICKS);
    const level = Math.min(LEVELS - 1, ((31 - Math.clz32(near ^ this.tick)) / LEVEL_BITS) | 0);
    const at = bucketAt(level, near);
    this.push((this.buckets[at] ??= new Bucket()), table, row, tick);
  }

  /** Returns the next tick at which a bucket must be emptied; Infinity = none. */
  private nextTick(): number {
    let next = Infinity;
    for (let level = 0, scale = 1; level < LEVELS; level++, scale *= BUCKETS) {
      const present = Math.floor(this.tick / scale);
      for (let ahead = 1; ahead < BUCKETS; ahead++) {
        if (this.buckets[level * BUCKETS + ((present + ahead) & (BUCKETS - 1))] === undefined) continue;
        next = Math.min(next, (present + ahead) * scale);
        break;
      }
    }
    return next;
  }

  private push(bucket: Bucket, table: number, row: number, tick: number): void {
    const { chunks } = bucket;
    let chunk = chunks[chunks.length - 1];
    if (chunk === undefined || bucket.used === chunk.length) {
      chunk = this.newChunk(chunk === undefined ? CHUNK_ENTRIES_MIN : (2 * chunk.length) / WORDS);
      chunks.push(chunk);
      bucket.used = 0;
    }
    chunk[bucket.used] = table;
    chunk[bucket.used + 1] = row;
    chunk[bucket.used + 2] = tick;
    bucket.used += WORDS;
  }

  private pop(bucket: Bucket): void {
    bucket.used -= WORDS;
    if (bucket.used > 0) return;
    const { chunks } = bucket;
    const chunk = chunks.pop()!;
    if (chunk.length === WORDS * CHUNK_ENTRIES_MAX && this.spare.length < SPARE_CHUNKS_MAX) {
      this.spare.push(chunk);
    }
    bucket.used = chunks.length === 0 ? 0 : chunks[chunks.length - 1].length;
  }

  private newChunk(entries: number): Uint32Array {
    if (entries < CHUNK_ENTRIES_MAX) return new Uint32Array(WORDS * entries);
    return this.spare.pop() ?? new Uint32Array(WORDS * CHUNK_ENTRIES_MAX);
  }
}

/** Returns the index of the bucket for `tick` at `level`. */
function bucketAt(level: number, tick: number): number {
  return level * BUCKETS + ((tick >>> (level * LEVEL_BITS)) & (BUCKETS - 1));
}
