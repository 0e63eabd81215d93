/**
 * Finds the rows of an arena's tables by the hash of their key or by their number. Each table
 * has its own region of cells, so it is listed and grown without touching the other tables. The
 * regions use open addressing with linear probing.
 *
 * A cell has a row id, and next to it the search value, so a probe reads the row itself only if
 * the value matches. A deletion moves the following cells back instead of leaving a marker. So the
 * index stays fast even after months.
 *
 * Cells are signed 32-bit integers, because V8 compares these fastest.
 */

// The words that describe a region. All zeros describe an empty one, because the first cell of an
// arena is never written.
/** Its position in `cells`. */
const START = 0;
/** Its number of cells, a power of two, minus one. */
const MASK = 1;
const USED = 2;
const REGION_WORDS = 3;

const SIZE_MIN = 8;
/** A region doubles when more than this share of its cells is used. */
const LOAD_MAX = 0.7;
/**
 * 2^32 / golden ratio: spreads the low bits of the hash over the high ones, because all
 * hashes of a slot have the same high bits.
 */
const SPREAD = 0x9e3779b1;

/** The cell of a region at which the search for `value` begins. */
export function homeOf(value: number, mask: number): number {
  return (Math.imul(value, SPREAD) >>> Math.clz32(mask)) & mask;
}

/** A base class of Arena rather than a member, because this saves one object load on the way to a row. */
export abstract class RowIndex {
  /** A view of the arena's memory. A cell is a pair of row id (0 = free) and search value. */
  abstract cells: Int32Array;
  readonly tablesMax: number;
  private readonly regions: Int32Array;

  constructor(tables: number) {
    this.regions = new Int32Array(2 * REGION_WORDS * tables);
    this.tablesMax = tables;
  }

  /** Each table has a second region, which finds its stubs by key. Pass its number in place of `table`. */
  stubRegionOf(table: number): number {
    return this.tablesMax + table;
  }

  /** The position of the table's region in `cells`. */
  startOf(table: number): number {
    return this.regions[REGION_WORDS * table + START];
  }

  maskOf(table: number): number {
    return this.regions[REGION_WORDS * table + MASK];
  }

  /** The position in `cells` at which the search for `value` begins. */
  homeCellOf(table: number, value: number): number {
    return this.startOf(table) + 2 * homeOf(value, this.maskOf(table));
  }

  /** The row in the cell at this position, 0 = none. */
  rowIn(cell: number): number {
    return this.cells[cell];
  }

  /** For prefetching: the row with this search value in this cell or the next, 0 = none. It may be no row at all. */
  likelyRow(cell: number, value: number): number {
    const { cells } = this;
    if (cells[cell + 1] === value) return cells[cell];
    return cell + 3 < cells.length && cells[cell + 3] === value ? cells[cell + 2] : 0;
  }

  /** May replace the views of the arena, unless a row of this table was just taken out of the index. */
  indexRow(table: number, value: number, row: number): void {
    const used = ++this.regions[REGION_WORDS * table + USED];
    if (used > LOAD_MAX * this.maskOf(table)) this.growRegion(table);
    this.insertCell(table, value, row);
  }

  unindexRow(table: number, value: number, row: number): void {
    const { cells } = this;
    const start = this.startOf(table);
    const mask = this.maskOf(table);
    let hole = homeOf(value, mask);
    while (cells[start + 2 * hole] !== row) hole = (hole + 1) & mask;
    for (let i = (hole + 1) & mask; cells[start + 2 * i] !== 0; i = (i + 1) & mask) {
      const home = homeOf(cells[start + 2 * i + 1], mask);
      // The cell may move back only if its search begins at the hole or before it.
      if (((i - home) & mask) < ((i - hole) & mask)) continue;
      cells[start + 2 * hole] = cells[start + 2 * i];
      cells[start + 2 * hole + 1] = cells[start + 2 * i + 1];
      hole = i;
    }
    cells[start + 2 * hole] = 0;
    this.regions[REGION_WORDS * table + USED]--;
  }

  /** All rows of one table, in no particular order. */
  rowsOf(table: number): number[] {
    const { cells } = this;
    const start = this.startOf(table);
    const rows: number[] = [];
    for (let at = start, left = this.regions[REGION_WORDS * table + USED]; left > 0; at += 2) {
      if (cells[at] === 0) continue;
      rows.push(cells[at]);
      left--;
    }
    return rows;
  }

  /** Frees the region of a table that has no rows. */
  dropRegion(table: number): void {
    const start = this.startOf(table);
    if (start !== 0) this.freeUnits(start / 2, this.maskOf(table) + 1);
    this.regions.fill(0, REGION_WORDS * table, REGION_WORDS * (table + 1));
  }

  /** Call when the arena's memory is released. */
  protected forgetRegions(): void {
    this.regions.fill(0);
  }

  /** Returns the position of `units` zeroed units of 8 bytes. May replace `cells`. */
  protected abstract allocateUnits(units: number): number;
  protected abstract freeUnits(at: number, units: number): void;

  private insertCell(table: number, value: number, row: number): void {
    const { cells } = this;
    const start = this.startOf(table);
    const mask = this.maskOf(table);
    let i = homeOf(value, mask);
    while (cells[start + 2 * i] !== 0) i = (i + 1) & mask;
    cells[start + 2 * i] = row;
    cells[start + 2 * i + 1] = value;
  }

  private growRegion(table: number): void {
    const before = this.startOf(table);
    const sizeBefore = before === 0 ? 0 : this.maskOf(table) + 1;
    const size = Math.max(SIZE_MIN, 2 * sizeBefore);
    this.regions[REGION_WORDS * table + START] = 2 * this.allocateUnits(size);
    this.regions[REGION_WORDS * table + MASK] = size - 1;
    const { cells } = this;
    for (let at = before; at < before + 2 * sizeBefore; at += 2)
      if (cells[at] !== 0) this.insertCell(table, cells[at + 1], cells[at]);
    if (sizeBefore > 0) this.freeUnits(before / 2, sizeBefore);
  }
}
