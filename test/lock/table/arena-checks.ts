/**
 * Assertions for the memory layer, which unit tests and the simulation turn on. They throw on a double free,
 * on the use of a freed row or of another table's row, and on an access outside a block.
 *
 * They wrap the arena's methods and keep a shadow byte for each of its units. Assertions inside the accessors
 * would slow production and benchmarks even when off, because V8 inlines functions by their size.
 */
import { Arena } from '../../../src/lock/table/arena.ts';
import { RowFields } from '../../../src/lock/table/row-fields.ts';
import { RowField, RowHeads } from '../../../src/lock/table/row-layout.ts';

const { HEAD_BYTES, METADATA_CLASS } = RowField;
const HEAD_UNITS = HEAD_BYTES / 8;

// What a shadow byte says about its unit. The low four bits count the bytes of strings in the unit.
const STRING_BYTES = 0x0f;
const ROW_START = 0x10;
const METADATA_START = 0x20;
/** The last unit of a head, which has the fields of one byte. */
const HEAD_END = 0x40;
/** A row began here and was freed. The block keeps its timer and its size class. */
const FREED_ROW = 0x80;

/**
 * The methods of RowFields that don't use RowHeads, and two that nearly every use of a row begins with. Checking
 * all of them would check most accesses twice.
 */
const WITH_TABLE_CHECK = ['isPlain', 'setFlags', 'fencingToken', 'keyAt'];

/** Every message begins with this string. */
export const FAILED_CHECK = 'arena check failed';

function fail(problem: string): never {
  throw new Error(`${FAILED_CHECK}: ${problem}`);
}

class Shadow {
  private units = new Uint8Array(128);
  /** True while the arena allocates or frees a block, which touches free blocks. */
  isSuspended = false;

  allocated(at: number, bytes: number, isRow: boolean): void {
    const end = at + Math.ceil(bytes / 8);
    if (end >= this.units.length) {
      const before = this.units;
      this.units = new Uint8Array(2 * end);
      this.units.set(before);
    }
    const { units } = this;
    if (units[at] === FREED_ROW && isRow) units[at] = 0;
    for (let unit = at; unit < end; unit++) {
      if (units[unit] !== 0) fail(`the new block at ${at} overlaps another block`);
      if (!isRow || unit >= at + HEAD_UNITS) units[unit] = Math.min(8, bytes - 8 * (unit - at));
    }
    units[at] |= isRow ? ROW_START : METADATA_START;
    if (isRow) units[at + HEAD_UNITS - 1] = HEAD_END;
  }

  freeRow(at: number): void {
    if (this.units[at] === FREED_ROW) fail(`double free of the row at ${at}`);
    this.expectRow(at, 'freeBlock');
    this.units[at] = FREED_ROW;
    this.clearFrom(at + HEAD_UNITS - 1);
  }

  freeMetadata(at: number): void {
    if ((this.units[at] & METADATA_START) === 0) fail(`double free, or no block of metadata at ${at}`);
    this.clearFrom(at);
  }

  /** Clears the unit and the strings that follow it in the same block. */
  private clearFrom(at: number): void {
    const { units } = this;
    units[at] = 0;
    for (let unit = at + 1; units[unit] > 0 && units[unit] <= 8; unit++) units[unit] = 0;
  }

  forget(): void {
    this.units = new Uint8Array(128);
  }

  expectRow(at: number, method: string): void {
    const unit = this.units[at];
    if (unit === ROW_START) return;
    fail(
      unit === FREED_ROW ? `${method} of the freed row at ${at}` : `${method} at ${at}, where no row begins`,
    );
  }

  expectBlock(at: number, method: string): void {
    if (this.units[at] !== FREED_ROW) this.expectRow(at, method);
  }

  /** The bytes must be strings or extra words of one block that is in use, or a one-byte field of a head. */
  expectBytes(offset: number, length: number): void {
    if (this.isSuspended) return;
    const { units } = this;
    const last = offset + length - 1;
    const at = offset >>> 3;
    const lastAt = last >>> 3;
    if ((last & 7) < (units[lastAt] & STRING_BYTES)) {
      if (at === lastAt || ((units[at] & STRING_BYTES) === 8 && units[lastAt] <= 8)) return;
    } else if (length === 1 && (units[at] === HEAD_END || at === HEAD_UNITS - 1)) {
      if (offset % 8 <= METADATA_CLASS % 8) return;
    }
    fail(`access to ${length} bytes at offset ${offset}, outside a row`);
  }
}

/** Has the methods with which strings and extra words are copied and compared. */
class CheckedView extends DataView<ArrayBuffer> {
  readonly shadow: Shadow;

  constructor(buffer: ArrayBuffer, shadow: Shadow) {
    super(buffer);
    this.shadow = shadow;
  }

  override getUint8(offset: number): number {
    this.shadow.expectBytes(offset, 1);
    return super.getUint8(offset);
  }
  override setUint8(offset: number, value: number): void {
    this.shadow.expectBytes(offset, 1);
    super.setUint8(offset, value);
  }
  override getInt32(offset: number, littleEndian?: boolean): number {
    this.shadow.expectBytes(offset, 4);
    return super.getInt32(offset, littleEndian);
  }
  override setInt32(offset: number, value: number, littleEndian?: boolean): void {
    this.shadow.expectBytes(offset, 4);
    super.setInt32(offset, value, littleEndian);
  }
  override getFloat64(offset: number, littleEndian?: boolean): number {
    this.shadow.expectBytes(offset, 8);
    return super.getFloat64(offset, littleEndian);
  }
  override setFloat64(offset: number, value: number, littleEndian?: boolean): void {
    this.shadow.expectBytes(offset, 8);
    super.setFloat64(offset, value, littleEndian);
  }
  override getUint32(offset: number, littleEndian?: boolean): number {
    return this.getInt32(offset, littleEndian) >>> 0;
  }
  override setUint32(offset: number, value: number, littleEndian?: boolean): void {
    this.setInt32(offset, value, littleEndian);
  }
}

/** The arena's view carries its shadow, so this also replaces a view that the arena has just made. */
function shadowOf(arena: Arena, previous?: Shadow): Shadow {
  const { shadow } = arena.view as Partial<CheckedView>;
  return shadow ?? (arena.view = new CheckedView(arena.view.buffer, previous ?? new Shadow())).shadow;
}

function checkBlocks(): void {
  const arenas = Arena.prototype;
  const { allocateBlock, freeBlock, freeMetadataBlock, indexRow, unindexRow, setTimerAt } = arenas;
  arenas.allocateBlock = function (bytes, list) {
    const shadow = shadowOf(this);
    shadow.isSuspended = true;
    try {
      const at = allocateBlock.call(this, bytes, list);
      shadowOf(this, shadow).allocated(at, bytes, list === 0);
      return at;
    } finally {
      shadow.isSuspended = false;
    }
  };
  arenas.freeBlock = function (at) {
    const { base } = this;
    const shadow = shadowOf(this);
    shadow.freeRow(at);
    shadow.isSuspended = true;
    freeBlock.call(this, at);
    shadow.isSuspended = false;
    if (this.base !== base) shadow.forget();
  };
  arenas.freeMetadataBlock = function (at, blockClass) {
    shadowOf(this).freeMetadata(at);
    freeMetadataBlock.call(this, at, blockClass);
  };
  arenas.indexRow = function (table, value, row) {
    const shadow = shadowOf(this);
    shadow.expectRow(row - this.base, 'indexRow');
    indexRow.call(this, table, value, row);
    shadowOf(this, shadow);
  };
  // The search for a row that is not in the table's index would never end.
  arenas.unindexRow = function (table, value, row) {
    expectRowOf(this, table % this.tablesMax, row, 'unindexRow');
    unindexRow.call(this, table, value, row);
  };
  arenas.setTimerAt = function (row, at) {
    // An id from before the memory was released is outside the array, so the write has no effect.
    if (row >= this.base) shadowOf(this).expectBlock(row - this.base, 'setTimerAt');
    setTimerAt.call(this, row, at);
  };
}

function expectRowOf(arena: Arena, table: number, row: number, method: string): void {
  shadowOf(arena).expectRow(row - arena.base, method);
  if (arena.tableOf(row) !== table) fail(`${method} of row ${row}, which belongs to another table`);
}

type Accessor<T> = (this: T, row: number, value?: unknown) => unknown;

/** Runs `check` before each of these methods. Row 0 means "none" and may be read. */
function checkAccessors<T extends object>(
  prototype: T,
  names: readonly string[],
  check: (owner: T, row: number, method: string) => void,
): void {
  for (const name of names) {
    const accessor = Reflect.get(prototype, name) as Accessor<T>;
    if (accessor.length > 2) throw new Error(`${name} has more arguments than its check passes on`);
    const isSetter = name.startsWith('set');
    const checked: Accessor<T> = function (row, argument) {
      if (row !== 0 || isSetter) check(this, row, name);
      return accessor.call(this, row, argument);
    };
    Object.defineProperty(prototype, name, { value: checked });
  }
}

let isOn = false;

/** Turns the checks on for this thread. Call it before the first row is added. */
export function checkArenas(): void {
  if (isOn) return;
  isOn = true;
  checkBlocks();
  const heads = Object.getOwnPropertyNames(RowHeads.prototype).filter((name) => name !== 'constructor');
  checkAccessors(RowHeads.prototype as Arena, heads, (arena, at, method) =>
    shadowOf(arena).expectRow(at, method),
  );
  checkAccessors(RowFields.prototype, WITH_TABLE_CHECK, ({ arena, tableIndex }, row, method) =>
    expectRowOf(arena, tableIndex, row, method),
  );
}
