/**
 * Finds the rows of all tables in an arena by the hash of their key or by their number.
 * It uses open addressing with linear probing.
 *
 * A cell has a row id, and next to it the search value: the hash with the index of the
 * table in its last five bits. So a probe reads the row itself only if table and hash
 * match, and it skips the rows of other tables. A deletion moves the following cells
 * back instead of leaving a marker. So the index stays fast even after months.
 *
 * Cells are signed 32-bit integers, because V8 compares these fastest.
 */

/** Bits for the index of a table in its arena. */
export const TABLE_BITS = 5;
export const TABLE_MASK = (1 << TABLE_BITS) - 1;

const SIZE_MIN = 8;
/** The index doubles when more than this share of its cells is used. */
const LOAD_MAX = 0.7;
/**
 * 2^32 / golden ratio: spreads the low bits of the hash over the high ones, because all
 * hashes of a slot have the same high bits.
 */
const SPREAD = 0x9e3779b1;

/** A larger index is released when it is empty. */
const KEPT_SIZE_MAX = 4_096;

/** Shared by all empty indexes: cells that are never written. */
const EMPTY = new Int32Array(2 * SIZE_MIN);
const SHIFT_EMPTY = Math.clz32(SIZE_MIN) + 1;

/** Returns the search value of a row in this table. `hash` is the hash of its key, or its number. */
export function cellOf(hash: number, table: number): number {
  return (hash & ~TABLE_MASK) | table;
}

/** A base class of Arena rather than a member, because this saves one object load on the way to a row. */
export abstract class RowIndex {
  /** Pairs of row id (0 = free) and search value. */
  cells = EMPTY;
  mask = SIZE_MIN - 1;
  private indexed = 0;
  private shift = SHIFT_EMPTY;
  /** The index doubles at this number of rows; 0 = it has no cells of its own yet. */
  private indexedMax = 0;

  /** Where the search for `cell` begins. */
  home(cell: number): number {
    return Math.imul(cell, SPREAD) >>> this.shift;
  }

  indexRow(cell: number, row: number): void {
    if (this.indexed >= this.indexedMax) this.growIndex();
    this.indexed++;
    this.insertCell(cell, row);
  }

  unindexRow(cell: number, row: number): void {
    const { cells, mask } = this;
    let hole = this.home(cell);
    while (cells[2 * hole] !== row) hole = (hole + 1) & mask;
    for (let i = (hole + 1) & mask; cells[2 * i] !== 0; i = (i + 1) & mask) {
      const home = this.home(cells[2 * i + 1]);
      // The cell may move back only if its search begins at the hole or before it.
      if (((i - home) & mask) < ((i - hole) & mask)) continue;
      cells[2 * hole] = cells[2 * i];
      cells[2 * hole + 1] = cells[2 * i + 1];
      hole = i;
    }
    cells[2 * hole] = 0;
    this.indexed--;
    if (this.indexed === 0 && mask >= KEPT_SIZE_MAX) this.clearIndex();
  }

  /** All rows of one table, in no particular order. */
  rowsOf(table: number): number[] {
    const { cells } = this;
    const rows: number[] = [];
    // Test the table first: the CPU can't predict which cells are free.
    for (let i = 0; i < cells.length; i += 2)
      if ((cells[i + 1] & TABLE_MASK) === table && cells[i] !== 0) rows.push(cells[i]);
    return rows;
  }

  /** The rows of every table, by table index, found in a single pass over the cells. */
  rowsByTable(): readonly (readonly number[])[] {
    const { cells } = this;
    const rows: number[][] = Array.from({ length: TABLE_MASK + 1 }, () => []);
    for (let i = 0; i < cells.length; i += 2)
      if (cells[i] !== 0) rows[cells[i + 1] & TABLE_MASK].push(cells[i]);
    return rows;
  }

  /** The rows of all tables. The index must not change during the iteration. */
  *allRows(): IterableIterator<number> {
    const { cells } = this;
    for (let i = 0; i < cells.length; i += 2) if (cells[i] !== 0) yield cells[i];
  }

  private clearIndex(): void {
    this.cells = EMPTY;
    this.mask = SIZE_MIN - 1;
    this.shift = SHIFT_EMPTY;
    this.indexed = 0;
    this.indexedMax = 0;
  }

  private insertCell(cell: number, row: number): void {
    const { cells, mask } = this;
    let i = this.home(cell);
    while (cells[2 * i] !== 0) i = (i + 1) & mask;
    cells[2 * i] = row;
    cells[2 * i + 1] = cell;
  }

  /** Allocates capacity for `times` the current number of rows in one step. */
  protected reserveIndex(times: number): void {
    let size = this.mask + 1;
    while (size * LOAD_MAX < this.indexed * times) size *= 2;
    if (size > this.mask + 1) this.resizeIndex(size);
  }

  private growIndex(): void {
    this.resizeIndex(this.indexedMax === 0 ? SIZE_MIN : 2 * (this.mask + 1));
  }

  private resizeIndex(size: number): void {
    const before = this.cells;
    this.cells = new Int32Array(2 * size);
    this.mask = size - 1;
    this.shift = Math.clz32(size) + 1;
    this.indexedMax = Math.floor(size * LOAD_MAX);
    for (let i = 0; i < before.length; i += 2) {
      if (before[i] !== 0) this.insertCell(before[i + 1], before[i]);
    }
  }
}
