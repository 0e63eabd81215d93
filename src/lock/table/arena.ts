/**
 * Memory for the rows and indexes of up to SLOTS_PER_ARENA slots: blocks in one ArrayBuffer. A
 * worker needs only a few arenas, so their objects and views stay in the CPU cache.
 *
 * Row ids are offsets in units of 8 bytes, plus `base`. A block keeps its position and size class
 * as long as the arena lives. When a large arena is empty, its memory is released and `base` moves
 * past all its ids. So an old id (of a timer or a response in flight) never refers to a later row.
 *
 * A block that belonged to one table may later belong to another, so use `tableOf` to find the
 * table of a row id. A timer belongs to the block: it serves the row that is there when it fires.
 *
 * Unit tests and the simulation check each access and each free: test/lock/table/arena-checks.ts.
 */
import { LIMITS } from '../../platform/limits.ts';
import { BLOCK_CLASSES, classOf, unitsOf } from './block-classes.ts';
import { EndedTokens } from './ended-tokens.ts';
import { Listeners } from './listeners.ts';
import { PolledTokens } from './polled-tokens.ts';
import { RowBits, RowField, RowHeads } from './row-layout.ts';

const { TIMER, LENGTHS, CLASS, HEAD_BYTES } = RowField;
const { TABLE_SHIFT, TABLE_MASK } = RowBits;

/** As many as a row can tell apart. */
export const SLOTS_PER_ARENA = TABLE_MASK + 1;

/** The word of a free block that links to the next free block. */
const NEXT = RowField.HASH;

/** No row uses the first units of an arena: id 0 means "none" and reads as zeros. */
const RESERVED_UNITS = 8;
const UNITS_MIN = 128;
/** Pages that are never written cost no memory, so an arena grows in large steps. */
const GROWTH = 4;
/**
 * Growing copies the arena, which blocks the worker. So from 4 MiB it grows straight to 512 MiB of
 * address space, which is enough for about four million claims.
 */
const SMALL_UNITS_MAX = 2 ** 19;
const LARGE_UNITS_MIN = 2 ** 26;
/** 4 GiB. */
const UNITS_MAX = 2 ** 29;
/** An arena that has used more than 1 MiB is released when it is empty. */
const KEPT_UNITS_MAX = 2 ** 17;
/** Smaller pieces of spare memory are given up when a block doesn't fit. */
const SPARE_UNITS_MIN = 32;
/** Ids have 31 bits. When `base` reaches this value, arenas are no longer released. */
const BASE_MAX = 2 ** 30;
const WORDS_PER_CACHE_LINE = 16;
const SHORT_ROW_WORDS = 28;

const NO_ARENA = new ArrayBuffer(RESERVED_UNITS * 8);
const NO_BYTES = new Uint8Array(NO_ARENA);
const NO_VIEW = new DataView(NO_ARENA);
const NO_U32 = new Uint32Array(NO_ARENA);
const NO_I32 = new Int32Array(NO_ARENA);
const NO_F64 = new Float64Array(NO_ARENA);

export class Arena extends RowHeads {
  /**
   * Views of the arena's memory. They are replaced when it grows, so read them again
   * after an insert or setMetadata of any of its tables.
   */
  bytes = NO_BYTES;
  view = NO_VIEW;
  u32 = NO_U32;
  f64 = NO_F64;
  cells: Int32Array = NO_I32;
  /** The difference between a row's id and its position in the arena. */
  base = 0;
  /** Size class of the block that allocateBlock returned last. */
  allocatedClass = 0;
  /** The number of this arena in the worker's timing wheel; 0 = none yet. */
  wheelTable = 0;
  /** The ended tokens of all tables. The first slot of the arena creates it. */
  ended: EndedTokens | undefined = undefined;
  /** Exceptions to `ended`, and created with it. */
  polled: PolledTokens | undefined = undefined;
  private listenerTable: Listeners | undefined;
  /** Number of tables created in this arena. */
  private tables = 0;
  /** Number of row blocks in use. */
  private rows = 0;
  /** Units in use from the start of the arena, free blocks included. */
  private top = RESERVED_UNITS;
  /** By size class: the first free block for rows, then for metadata. */
  private freeLists: Int32Array | undefined;
  private unitsInLists = 0;
  /** The block that `prefetchFree` loads next. */
  private nextToPrefetch = 0;
  /** Pairs of position and end: zeroed memory of former index regions, from which new blocks are cut. */
  private readonly spare: number[] = [];

  constructor(tablesMax = SLOTS_PER_ARENA) {
    super(tablesMax);
  }

  /** Adds a table and returns its index. The index of a disposed table is not used again. */
  addTable(): number {
    if (this.isFull) throw new RangeError('the arena cannot take another table');
    return this.tables++;
  }

  /** True if no more tables can be added. */
  get isFull(): boolean {
    return this.tables === this.tablesMax;
  }

  /** The ended tokens of all tables. Each is kept for `keepMs`. */
  endedTokens(keepMs: number): EndedTokens {
    this.polled ??= new PolledTokens(keepMs);
    return (this.ended ??= new EndedTokens(keepMs, this.tablesMax));
  }

  /** The clients that are notified when claims are lost. */
  get listeners(): Listeners {
    return (this.listenerTable ??= new Listeners());
  }

  /** The index of the table that owns this row, or owned it last if the block is free. */
  tableOf(row: number): number {
    return (this.u32[2 * (row - this.base) + LENGTHS] >>> TABLE_SHIFT) & TABLE_MASK;
  }

  /**
   * Monotonic ms at which the timer of the row's block fires, 0 = it has none. The timer
   * outlives the row. undefined: there is no such block.
   */
  timerAt(row: number): number | undefined {
    return this.f64[row - this.base + TIMER];
  }

  setTimerAt(row: number, at: number): void {
    this.f64[row - this.base + TIMER] = at;
  }

  /** Loads the row's head and a short key and token. Store the result, because unused loads are optimized away. */
  prefetch(row: number): number {
    const word = 2 * (row - this.base);
    // The id may be stale, and one load outside the array would make V8 compile slower code.
    if (word < 0 || word + SHORT_ROW_WORDS > this.cells.length) return 0;
    return (
      this.cells[word] ^ this.cells[word + WORDS_PER_CACHE_LINE] ^ this.cells[word + SHORT_ROW_WORDS - 1]
    );
  }

  /** Begins with the block that the next row gets, if it has the size of the last one. */
  beginPrefetchFree(): void {
    this.nextToPrefetch = this.freeLists === undefined ? 0 : this.freeLists[this.allocatedClass];
  }

  /** Like `prefetch`, for one free block after the other. Nothing may be allocated since `beginPrefetchFree`. */
  prefetchFree(): number {
    const at = this.nextToPrefetch;
    if (at === 0) return 0;
    this.nextToPrefetch = this.cells[2 * at + NEXT];
    return this.prefetch(this.base + at);
  }

  /** Allocates the block of a row that has `bytes` after its head. */
  allocateRow(bytes: number): number {
    return this.allocateBlock(HEAD_BYTES + bytes, 0);
  }

  /**
   * Allocates a block of at least `bytes`. `list` is 0 for rows and BLOCK_CLASSES for
   * metadata; their blocks are never mixed.
   */
  allocateBlock(bytes: number, list: number): number {
    const wanted = classOf(bytes);
    if (list === 0) this.rows++;
    return this.takeFree(wanted, list) || this.takeLarger(wanted, list) || this.allocateNew(wanted, list);
  }

  /** Takes a free block of this class; 0 = there is none. */
  private takeFree(blockClass: number, list: number): number {
    const free = (this.freeLists ??= new Int32Array(2 * BLOCK_CLASSES));
    const at = free[list + blockClass];
    this.allocatedClass = blockClass;
    if (at === 0) return 0;
    free[list + blockClass] = this.u32[2 * at + (list === 0 ? NEXT : 0)];
    this.unitsInLists -= unitsOf(blockClass);
    return at;
  }

  private allocateNew(blockClass: number, list: number): number {
    const units = unitsOf(blockClass);
    const at = this.takeSpare(units) || this.allocateUnits(units);
    if (list === 0) this.view.setUint8(8 * at + CLASS, blockClass);
    return at;
  }

  /** Returns 0 if the block doesn't fit into the last piece of spare memory. */
  private takeSpare(units: number): number {
    const { spare } = this;
    for (let last = spare.length - 2; last >= 0; last -= 2) {
      const at = spare[last];
      const left = spare[last + 1] - at;
      if (left >= units) {
        spare[last] += units;
        return at;
      }
      if (left >= SPARE_UNITS_MIN) break;
      spare.length = last;
    }
    return 0;
  }

  /** Takes a free block of the next larger class that has one, up to twice the size; 0 = there is none. */
  private takeLarger(wanted: number, list: number): number {
    const unitsMax = 2 * unitsOf(wanted);
    for (let i = wanted + 1; i < BLOCK_CLASSES && unitsOf(i) <= unitsMax; i++) {
      if (this.freeLists![list + i] !== 0) return this.takeFree(i, list);
    }
    return 0;
  }

  /** Frees the block of a row. Free its metadata first. */
  freeBlock(at: number): void {
    const blockClass = this.view.getUint8(8 * at + CLASS);
    this.u32[2 * at + NEXT] = this.freeLists![blockClass];
    this.freeLists![blockClass] = at;
    this.unitsInLists += unitsOf(blockClass);
    if (--this.rows === 0) this.releaseMemory();
  }

  /** Frees a block of metadata. */
  freeMetadataBlock(at: number, blockClass: number): void {
    this.u32[2 * at] = this.freeLists![BLOCK_CLASSES + blockClass];
    this.freeLists![BLOCK_CLASSES + blockClass] = at;
    this.unitsInLists += unitsOf(blockClass);
  }

  /** Bytes that the arena has written so far. The rest of its buffer costs no memory. */
  get usedBytes(): number {
    return 8 * this.top;
  }

  /** False while the arena is empty and shares a placeholder with other arenas. */
  get hasOwnBuffer(): boolean {
    return this.bytes.buffer !== NO_ARENA;
  }

  /** True if no more rows should be added. */
  get isOutOfSpace(): boolean {
    return 8 * (this.top - this.unitsInLists) >= LIMITS.arenaBytesMax;
  }

  protected allocateUnits(units: number): number {
    if (this.top + units > this.f64.length) this.grow(this.top + units);
    this.top += units;
    return this.top - units;
  }

  protected freeUnits(at: number, units: number): void {
    this.f64.fill(0, at, at + units);
    this.spare.push(at, at + units);
  }

  private grow(needed: number): void {
    let size = Math.max(UNITS_MIN, GROWTH * this.f64.length, needed);
    if (size > SMALL_UNITS_MAX) size = Math.min(UNITS_MAX, Math.max(size, LARGE_UNITS_MIN));
    const before = this.bytes;
    this.setViews(largestBuffer(size, needed));
    this.bytes.set(before.subarray(0, 8 * this.top));
  }

  private releaseMemory(): void {
    if (this.top <= KEPT_UNITS_MAX || this.base + this.top > BASE_MAX) return;
    this.base += this.top;
    this.top = RESERVED_UNITS;
    this.freeLists = undefined;
    this.unitsInLists = 0;
    this.spare.length = 0;
    this.forgetRegions();
    this.setViews(NO_ARENA);
  }

  private setViews(arena: ArrayBuffer): void {
    this.bytes = new Uint8Array(arena);
    this.view = new DataView(arena);
    this.u32 = new Uint32Array(arena);
    this.f64 = new Float64Array(arena);
    this.cells = new Int32Array(arena);
  }
}

/** A system that limits address space may reject `units`; then half of it is tried, down to `needed`. */
function largestBuffer(units: number, needed: number): ArrayBuffer {
  if (units < needed) throw new RangeError(`no memory for ${8 * needed} bytes of locks`);
  try {
    return new ArrayBuffer(8 * units);
  } catch {
    return largestBuffer(units >>> 1, needed);
  }
}

/** Gives the slots that one owner loads as few arenas as possible. */
export class Arenas {
  private current: Arena | undefined;

  /** An arena that can take another table. */
  next(): Arena {
    const { current } = this;
    if (current !== undefined && !current.isFull && current.usedBytes < LIMITS.arenaSharedBytesMax)
      return current;
    return (this.current = new Arena());
  }
}
