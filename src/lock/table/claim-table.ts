/**
 * Stores the claims of one slot as rows of variable size in an ArrayBuffer. So the garbage
 * collector sees only a few thousand objects for ten million claims. Waiters, sessions, stubs and
 * lock delays are rows as well (row-kinds.ts). row-layout.ts describes the layout of a row.
 *
 * The key of a lock finds only the first row of that lock. All its other rows, and all
 * stubs, are found by their numbers. A timer that was set for an earlier row of a block
 * serves the next row (`timerAt`).
 */
import { copyWords, equalWords, viewOf } from '../../platform/byte-ranges.ts';
import type { Arena } from './arena.ts';
import { type ClaimSource, RowFields } from './row-fields.ts';
import { homeOf } from './row-index.ts';
import { RowFlag } from './row-kinds.ts';
import { RowField } from './row-layout.ts';
import { extraBytesOf, optionFlagsOf, setOptions, setStubs } from './row-options.ts';
import {
  addMetadata,
  arm,
  disarm,
  dropListener,
  dropMetadata,
  findRow,
  initRow,
  inlineListener,
  removeRow,
  setLengths,
  setListener,
} from './rows.ts';
import { SummaryField } from './slot-summary.ts';
import type { Usage } from './usage.ts';
import type { Listener } from '../waiter.ts';

const { PROMISED, FREE } = RowField;
const { TEXT_BYTES, COUNT, HELD, TABLE, UNCOUNTED_UP_TO, SUMMARY_BYTES } = SummaryField;

export class ClaimTable extends RowFields {
  /** Number of waiters. */
  waiting = 0;
  /** The slot's summary (slot-summary.ts) is in this view, at `summaryAt`. */
  protected summary: DataView = new DataView(new ArrayBuffer(SUMMARY_BYTES));
  protected summaryAt = 0;
  /** Counts the rows by principal and namespace; undefined: they are not counted. */
  private usage: Usage | undefined = undefined;

  constructor(arena?: Arena) {
    super(arena);
    this.summary.setInt32(TABLE, this.tableIndex, true);
  }

  /** Number of rows of every kind. */
  get count(): number {
    return this.summary.getInt32(this.summaryAt + COUNT, true);
  }
  private set count(count: number) {
    this.summary.setInt32(this.summaryAt + COUNT, count, true);
  }

  /** Bytes of all keys, tokens, owners, principals and metadata. */
  get textBytes(): number {
    return this.summary.getFloat64(this.summaryAt + TEXT_BYTES, true);
  }
  private set textBytes(bytes: number) {
    this.summary.setFloat64(this.summaryAt + TEXT_BYTES, bytes, true);
  }

  /** Number of holders, not counting the pending claims of an atomic batch. */
  get held(): number {
    return this.summary.getInt32(this.summaryAt + HELD, true);
  }
  set held(count: number) {
    this.summary.setInt32(this.summaryAt + HELD, count, true);
  }

  /** Moves the summary to `at` in `view`, or by default to a buffer of its own. */
  moveSummary(view: DataView = new DataView(new ArrayBuffer(SUMMARY_BYTES)), at = 0): void {
    copyWords(this.summary, this.summaryAt, SUMMARY_BYTES, view, at);
    this.summary = view;
    this.summaryAt = at;
  }

  // ---- quotas

  /** From now on, counts the rows with a number above `number` in `usage`, or none. It visits no row. */
  countNewRowsIn(usage: Usage | undefined, number: number): void {
    this.usage = usage;
    this.uncountedUpTo = number;
  }

  /** Counts the rows that `countNewRowsIn` left out. */
  countOldRows(): void {
    const { uncountedUpTo } = this;
    this.uncountedUpTo = 0;
    for (const row of this.rows()) if (this.fencingToken(row) <= uncountedUpTo) this.countRow(row, 1);
  }

  /** Subtracts all counted rows, and stops counting. */
  uncountRows(): void {
    if (this.usage !== undefined) for (const row of this.rows()) this.countRow(row, -1);
    this.usage = undefined;
  }

  private get uncountedUpTo(): number {
    return this.summary.getFloat64(this.summaryAt + UNCOUNTED_UP_TO, true);
  }
  private set uncountedUpTo(number: number) {
    this.summary.setFloat64(this.summaryAt + UNCOUNTED_UP_TO, number, true);
  }

  // ---- search

  /** Returns the first row with this key, 0 = none. Does not find stubs. */
  find(bytes: Uint8Array, keyAt: number, keyLength: number, hash: number): number {
    return findRow(this.arena, this.tableIndex, hash, viewOf(bytes), keyAt, keyLength);
  }

  /** Returns the row with this fencing token whose key has this hash, 0 = none. */
  findFenced(hash: number, fencingToken: number): number {
    const row = this.findNumber(hash, fencingToken) || this.findNumber(fencingToken, fencingToken);
    return row !== 0 && this.hash(row) === (hash | 0) ? row : 0;
  }

  /** `indexed` is the row's index key: the hash of its key or its number. */
  private findNumber(indexed: number, fencingToken: number): number {
    const { arena } = this;
    const start = arena.startOf(this.tableIndex);
    const mask = arena.maskOf(this.tableIndex);
    for (let i = homeOf(indexed, mask); ; i = (i + 1) & mask) {
      const row = arena.cells[start + 2 * i];
      if (row === 0) return 0;
      if (arena.cells[start + 2 * i + 1] === (indexed | 0) && this.fencingToken(row) === fencingToken)
        return row;
    }
  }

  hasToken(row: number, bytes: Uint8Array, at: number, length: number): boolean {
    return (
      length === this.tokenLength(row) &&
      equalWords(this.arena.view, this.tokenAt(row), viewOf(bytes), at, length)
    );
  }

  hasOwner(row: number, bytes: Uint8Array, at: number, length: number): boolean {
    return (
      length === this.ownerLength(row) &&
      equalWords(this.arena.view, this.ownerAt(row), viewOf(bytes), at, length)
    );
  }

  /**
   * Whether a caller who knows the row's secret may use it. Only two different principals exclude each other: while
   * API keys are being turned on, a row may have none, or its holder may reach a process that still has no keys.
   */
  isOpenTo(row: number, caller: Pick<ClaimSource, 'bytes' | 'principalAt' | 'principalLength'>): boolean {
    const { bytes, principalAt, principalLength: length } = caller;
    const own = this.principalLength(row);
    if (own === 0 || length === 0) return true;
    return (
      own === length && equalWords(this.arena.view, this.principalAt(row), viewOf(bytes), principalAt, length)
    );
  }

  hasKey(row: number, bytes: Uint8Array, at: number, length: number): boolean {
    return (
      length === this.keyLength(row) &&
      equalWords(this.arena.view, this.keyAt(row), viewOf(bytes), at, length)
    );
  }

  /** All rows of every kind, in no particular order. */
  rows(): number[] {
    return this.arena.rowsOf(this.tableIndex);
  }

  // ---- change

  /**
   * Adds a row, unarmed. `from.bytes` must not be the arena. Without the flag
   * `byNumber`, the table must not contain the key yet.
   */
  insert(from: ClaimSource, number: number, ttlMs: number, rowFlags = 0, stub = 0, batch = 0): number {
    const flags =
      rowFlags |
      optionFlagsOf(from.limit, from.lockDelayMs) |
      (from.principalLength > 0 ? RowFlag.principal : 0);
    const stringBytes = from.keyLength + from.tokenLength + from.ownerLength + from.principalLength;
    const extraBytes = extraBytesOf(flags);
    const { arena } = this;
    const at = arena.allocateRow(stringBytes + extraBytes);
    const { view } = arena;
    initRow(arena, at, number, from.hash, ttlMs, flags);
    setLengths(
      arena,
      at,
      this.tableIndex,
      from.keyLength,
      from.tokenLength,
      from.ownerLength,
      from.principalLength,
    );
    const source = viewOf(from.bytes);
    let to = arena.keyAt(at);
    to = copyWords(source, from.keyAt, from.keyLength, view, to);
    to = copyWords(source, from.tokenAt, from.tokenLength, view, to);
    if (from.ownerLength > 0) to = copyWords(source, from.ownerAt, from.ownerLength, view, to);
    if (from.principalLength > 0) copyWords(source, from.principalAt, from.principalLength, view, to);
    const row = arena.base + at;
    if (extraBytes > 0) {
      setStubs(arena, at, stub, batch);
      setOptions(arena, at, from.limit, from.permits, from.lockDelayMs);
    }
    arena.indexRow(this.tableIndex, flags & RowFlag.byNumber ? number : from.hash, row);
    this.count++;
    this.textBytes += stringBytes;
    if (from.metadataLength > 0) this.setMetadata(row, from.bytes, from.metadataAt, from.metadataLength);
    if (this.usage !== undefined) this.countRow(row, 1);
    return row;
  }

  /** Replaces the metadata. `from` must not be the arena. */
  setMetadata(row: number, from: Uint8Array, fromAt: number, length: number): void {
    const { arena } = this;
    const at = row - arena.base;
    this.textBytes += length - dropMetadata(arena, at);
    if (length > 0) addMetadata(arena, at, viewOf(from), fromAt, length);
  }

  /** Removes a row. Its block keeps its timer. */
  remove(row: number): void {
    if (this.usage !== undefined) this.countRow(row, -1);
    this.freeRow(row);
  }

  /** Removes all rows of a table that is no longer used. The other tables of the arena can use the memory. */
  dispose(): void {
    for (const row of this.rows()) this.freeRow(row);
    this.arena.dropRegion(this.tableIndex);
    this.arena.dropRegion(this.arena.stubRegionOf(this.tableIndex));
    this.held = 0;
    this.waiting = 0;
  }

  /**
   * Makes this row the first one of its lock, which is found by the lock's key.
   * Until now it was found by its number.
   */
  becomeFirst(row: number): void {
    this.arena.unindexRow(this.tableIndex, this.searchValue(row), row);
    this.setFlags(row, this.flags(row) & ~RowFlag.byNumber);
    this.arena.indexRow(this.tableIndex, this.searchValue(row), row);
  }

  /** Makes this client the one that gets the claim's events. `peer` and `origin` are as in Listener. */
  setListener(row: number, peer: number, origin: number): void {
    setListener(this.arena, row - this.arena.base, peer, origin);
  }

  dropListener(row: number): void {
    dropListener(this.arena, row - this.arena.base);
  }

  listener(row: number): Listener | undefined {
    if ((this.flags(row) & RowFlag.listener) === 0) return undefined;
    const origin = inlineListener(this.arena, row - this.arena.base);
    return origin === 0 ? this.arena.listeners.get(row) : { peer: 0, origin };
  }

  /** Turns a waiter into an unarmed holder with a fencing token. */
  becomeHolder(row: number, fencingToken: number): void {
    if (this.usage !== undefined) this.countRow(row, -1);
    const { arena } = this;
    const { f64, base } = arena;
    const at = row - base;
    const byNumber = (this.flags(row) & RowFlag.byNumber) !== 0;
    if (byNumber) arena.unindexRow(this.tableIndex, this.searchValue(row), row);
    f64[at] = fencingToken;
    f64[at + PROMISED] = 0;
    f64[at + FREE] = Infinity;
    arena.setGrantedAt(at, 0);
    if (byNumber) arena.indexRow(this.tableIndex, this.searchValue(row), row);
    this.setFlags(row, this.flags(row) & ~RowFlag.kind);
    if (this.usage !== undefined) this.countRow(row, 1);
  }

  /** Call before a claim turns into a lock delay, which counts toward no quota. */
  uncount(row: number): void {
    if (this.usage !== undefined) this.countRow(row, -1);
  }

  /** See `disarm` in rows.ts. */
  disarm(row: number): void {
    disarm(this.arena, row - this.arena.base);
  }

  /** See `arm` in rows.ts. Does nothing if the row no longer has this fencing token. */
  arm(row: number, fencingToken: number, promisedUntil: number, freeAt: number): boolean {
    return this.hasNumber(row, fencingToken) && arm(this.arena, row - this.arena.base, promisedUntil, freeAt);
  }

  // ---- internals

  private countRow(row: number, by: number): void {
    if (this.fencingToken(row) <= this.uncountedUpTo) return;
    const usage = this.usage!;
    usage.select(
      this.arena.view,
      this.keyAt(row),
      this.keyLength(row),
      this.principalAt(row),
      this.principalLength(row),
    );
    usage.add(this.kind(row), by);
  }

  private freeRow(row: number): void {
    this.textBytes -= removeRow(this.arena, this.tableIndex, row - this.arena.base, this.searchValue(row));
    this.count--;
  }

  /** Returns the value by which the index finds the row. */
  private searchValue(row: number): number {
    return this.flags(row) & RowFlag.byNumber ? this.fencingToken(row) : this.hash(row);
  }
}
