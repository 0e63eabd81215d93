/**
 * Memory for the rows of several slots: blocks in one ArrayBuffer. SLOTS_PER_ARENA
 * slots share an arena. With one arena for each slot there would be thousands of
 * arenas and views, which do not fit into the CPU cache; with shared ones there are about a hundred.
 *
 * Row ids are offsets in units of 8 bytes, plus `base`. A block keeps its position and size class
 * as long as the arena lives. When a large arena is empty, its memory is released and `base` moves
 * past all its ids. So an old id (of a timer or a response in flight) never refers to a later row.
 *
 * A block that belonged to one table may later belong to another, so use `tableOf` to find the
 * table of a row id. A timer belongs to the block: it serves the row that is there when it fires.
 */
import { BLOCK_CLASSES, classOf, unitsOf } from './block-classes.ts';
import { EndedTokens } from './ended-tokens.ts';
import { Listeners } from './listeners.ts';
import { RowIndex, TABLE_BITS, TABLE_MASK } from './row-index.ts';
import { RowBits, RowField } from './row-layout.ts';

/**
 * Slots that share an arena. More slots would make the pause longer when the arena
 * grows: with ten million claims it copies 10 MB.
 */
export const SLOTS_PER_ARENA = 1 << TABLE_BITS;

const { TIMER, LENGTHS, CLASS } = RowField;
const { TABLE_SHIFT } = RowBits;
/** The word of a free block that links to the next free block. */
const NEXT = RowField.HASH;

/** No row uses the first units of an arena: id 0 means "none" and reads as zeros. */
const RESERVED_UNITS = 8;
const UNITS_MIN = 128;
/**
 * From 8 KiB on an arena grows by a quarter instead of doubling. So 12 % of it is unused
 * on average, not 28 %.
 */
const DOUBLING_UNITS_MAX = 1_024;
/** The margin that `reserve` adds, because future rows may be larger than the existing ones. */
const RESERVED_SHARE = 1.02;
/** An arena larger than this is released when it is empty: 64 KiB. */
const KEPT_UNITS_MAX = 8_192;
/** Ids have 31 bits. When `base` reaches this value, arenas are no longer released. */
const BASE_MAX = 2 ** 30;

const NO_ARENA = new ArrayBuffer(RESERVED_UNITS * 8);
const NO_BYTES = new Uint8Array(NO_ARENA);
const NO_VIEW = new DataView(NO_ARENA);
const NO_U32 = new Uint32Array(NO_ARENA);
const NO_F64 = new Float64Array(NO_ARENA);

export class Arena extends RowIndex {
  /**
   * Views of the arena's memory. They are replaced when it grows, so read them again
   * after an insert or setMetadata of any of its tables.
   */
  bytes = NO_BYTES;
  view = NO_VIEW;
  u32 = NO_U32;
  f64 = NO_F64;
  /** The difference between a row's id and its position in the arena. */
  base = 0;
  /** Size class of the block that allocateBlock returned last. */
  allocatedClass = 0;
  /** The number of this arena in the worker's timing wheel; 0 = none yet. */
  wheelTable = 0;
  /** The ended tokens of all tables. The first slot of the arena creates it. */
  ended: EndedTokens | undefined = undefined;
  private listenerTable: Listeners | undefined;
  /** Number of tables created in this arena. */
  private tables = 0;
  /** Number of row blocks in use. */
  private rows = 0;
  /** Units in use from the start of the arena, free blocks included. */
  private top = RESERVED_UNITS;
  /** By size class: the first free block for rows, then for metadata. */
  private freeLists: Int32Array | undefined;

  /**
   * Adds a table and returns its index. An arena takes at most SLOTS_PER_ARENA
   * tables, disposed ones included.
   */
  addTable(): number {
    if (this.tables === SLOTS_PER_ARENA) throw new RangeError('the arena cannot take another table');
    return this.tables++;
  }

  /** True if no more tables can be added. */
  get isFull(): boolean {
    return this.tables === SLOTS_PER_ARENA;
  }

  /** The ended tokens of all tables. Each is kept for `keepMs`. */
  endedTokens(keepMs: number): EndedTokens {
    return (this.ended ??= new EndedTokens(keepMs, SLOTS_PER_ARENA));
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

  /**
   * Allocates a block of at least `bytes`. `list` is 0 for rows and BLOCK_CLASSES for
   * metadata; their blocks are never mixed.
   */
  allocateBlock(bytes: number, list: number): number {
    const wanted = classOf(bytes);
    if (list === 0) this.rows++;
    const at = this.takeFree(wanted, list);
    return at !== 0 ? at : this.allocateNew(wanted, list);
  }

  /** Takes a free block of this class; 0 = there is none. */
  private takeFree(blockClass: number, list: number): number {
    const free = (this.freeLists ??= new Int32Array(2 * BLOCK_CLASSES));
    const at = free[list + blockClass];
    this.allocatedClass = blockClass;
    if (at !== 0) free[list + blockClass] = this.u32[2 * at + (list === 0 ? NEXT : 0)];
    return at;
  }

  private allocateNew(wanted: number, list: number): number {
    const units = unitsOf(wanted);
    if (this.top + units > this.f64.length) {
      const larger = this.takeFree(this.freeClassAbove(wanted, list), list);
      if (larger !== 0) return larger;
      this.grow(units);
    }
    const at = this.top;
    this.top += units;
    if (list === 0) this.view.setUint8(8 * at + CLASS, wanted);
    return at;
  }

  /** Finds the next larger class with a free block, up to twice the size. This avoids growing the arena. */
  private freeClassAbove(wanted: number, list: number): number {
    const unitsMax = 2 * unitsOf(wanted);
    for (let i = wanted + 1; i < BLOCK_CLASSES && unitsOf(i) <= unitsMax; i++) {
      if (this.freeLists![list + i] !== 0) return i;
    }
    return wanted;
  }

  /** Frees the block of a row. Free its metadata first. */
  freeBlock(at: number): void {
    const blockClass = this.view.getUint8(8 * at + CLASS);
    this.u32[2 * at + NEXT] = this.freeLists![blockClass];
    this.freeLists![blockClass] = at;
    if (--this.rows === 0) this.releaseMemory();
  }

  /** Frees a block of metadata. */
  freeMetadataBlock(at: number, blockClass: number): void {
    this.u32[2 * at] = this.freeLists![BLOCK_CLASSES + blockClass];
    this.freeLists![BLOCK_CLASSES + blockClass] = at;
  }

  /**
   * Allocates capacity for `times` the current content in one step. Growing gradually would copy
   * each row of a large arena about four times.
   *
   * @param growth a further factor for later growth of the rows; pages that are never written cost
   *   no memory
   */
  reserve(times: number, growth = 1): void {
    const units = Math.ceil(this.top * times * growth * RESERVED_SHARE);
    if (units > this.f64.length) this.resize(units);
    this.reserveIndex(times);
  }

  private grow(units: number): void {
    const have = this.f64 === NO_F64 ? 0 : this.f64.length;
    const grown = have < DOUBLING_UNITS_MAX ? 2 * have : have + (have >>> 2);
    this.resize(Math.max(UNITS_MIN, grown, this.top + units));
  }

  private resize(size: number): void {
    const before = this.bytes;
    this.setViews(new ArrayBuffer(8 * size));
    this.bytes.set(before.subarray(0, 8 * this.top));
  }

  private releaseMemory(): void {
    if (this.f64.length <= KEPT_UNITS_MAX || this.base + this.top > BASE_MAX) return;
    this.base += this.top;
    this.top = RESERVED_UNITS;
    this.freeLists = undefined;
    this.bytes = NO_BYTES;
    this.view = NO_VIEW;
    this.u32 = NO_U32;
    this.f64 = NO_F64;
  }

  private setViews(arena: ArrayBuffer): void {
    this.bytes = new Uint8Array(arena);
    this.view = new DataView(arena);
    this.u32 = new Uint32Array(arena);
    this.f64 = new Float64Array(arena);
  }
}
