/**
 * Stores the claims of one slot as rows of variable size in an ArrayBuffer. So the
 * garbage collector sees only a few thousand objects for ten million claims. Waiters,
 * sessions, stubs and lock delays are rows as well (row-kinds.ts). row-fields.ts
 * describes the layout of a row.
 *
 * The key of a lock finds only the first row of that lock. All its other rows, and all
 * stubs, are found by their numbers. A timer that was set for an earlier row of a block
 * serves the next row (`timerAt`).
 */
import { copyWords, equalWords, viewOf } from '../../platform/byte-ranges.ts';
import { Arena, LENGTHS } from './arena.ts';
import { BLOCK_CLASSES } from './block-classes.ts';
import {
  ARMINGS,
  BATCH,
  FREE,
  GRANTED,
  GRANTED_UNIT_MS,
  HASH,
  HEAD_BYTES,
  LIMIT,
  METADATA,
  MORE,
  PRINCIPAL_LENGTH,
  PROMISED,
  RowFields,
  SEMAPHORE,
  STUB,
  TOKEN_LENGTH,
  TTL,
} from './row-fields.ts';
import { cellOf } from './row-index.ts';
import { RowFlag, RowKind } from './row-kinds.ts';
import type { Usage } from './usage.ts';
import type { Listener } from '../waiter.ts';

const METADATA_CLASS = 59;
/** Rows with any of these flags have extra words after their texts, each at a fixed place. */
const WITH_WORDS = RowFlag.bound | RowFlag.pending | SEMAPHORE;
const WORDS_BYTES = 3 + 12;
/** In the word MORE. */
const LISTENER = RowFlag.listener << 16;

/** The source of a new row: an `Op`, or an effect that is replayed. */
export interface ClaimSource {
  readonly bytes: Uint8Array;
  readonly hash: number;
  readonly keyAt: number;
  readonly keyLength: number;
  readonly tokenAt: number;
  readonly tokenLength: number;
  readonly ownerAt: number;
  readonly ownerLength: number;
  readonly metadataAt: number;
  readonly metadataLength: number;
  readonly principalAt: number;
  readonly principalLength: number;
  readonly limit: number;
}

export class ClaimTable extends RowFields {
  /** Number of rows of every kind. */
  count = 0;
  /** Bytes of all keys, tokens, owners, principals and metadata. */
  textBytes = 0;
  /** Number of holders, without those of an unconfirmed batch; and number of waiters. */
  held = 0;
  waiting = 0;
  /** Where the rows are counted by whose they are; undefined: nowhere. */
  private usage: Usage | undefined = undefined;

  /** Counts all rows in `usage` from now on, or nowhere. */
  countIn(usage: Usage | undefined): void {
    if (this.usage !== undefined) for (const row of this.rows()) this.countRow(row, -1);
    this.usage = usage;
    if (usage !== undefined) for (const row of this.rows()) this.countRow(row, 1);
  }

  // ---- search

  /** Returns the first row with this key, 0 = none. Does not find stubs. */
  find(bytes: Uint8Array, keyAt: number, keyLength: number, hash: number): number {
    const { arena } = this;
    const { cells, mask } = arena;
    const cell = cellOf(hash, this.tableIndex);
    for (let i = arena.home(cell); ; i = (i + 1) & mask) {
      const row = cells[2 * i];
      if (row === 0) return 0;
      if (cells[2 * i + 1] === cell && this.hasKey(row, bytes, keyAt, keyLength)) return row;
    }
  }

  /** Returns the row with this fencing token whose key has this hash, 0 = none. */
  findFenced(hash: number, fencingToken: number): number {
    const row = this.findNumber(hash, fencingToken) || this.findNumber(fencingToken, fencingToken);
    return row !== 0 && this.hash(row) === (hash | 0) ? row : 0;
  }

  /** `indexed` is what the index finds the row by: the hash of its key or its number. */
  private findNumber(indexed: number, fencingToken: number): number {
    const { arena } = this;
    const { cells, mask } = arena;
    const cell = cellOf(indexed, this.tableIndex);
    for (let i = arena.home(cell); ; i = (i + 1) & mask) {
      const row = cells[2 * i];
      if (row === 0) return 0;
      if (cells[2 * i + 1] === cell && this.fencingToken(row) === fencingToken) return row;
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

  hasPrincipal(row: number, bytes: Uint8Array, at: number, length: number): boolean {
    if (length !== this.principalLength(row)) return false;
    return length === 0 || equalWords(this.arena.view, this.principalAt(row), viewOf(bytes), at, length);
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
  insert(from: ClaimSource, number: number, ttlMs: number, flags = 0, stub = 0, batch = 0): number {
    const texts = from.keyLength + from.tokenLength + from.ownerLength + from.principalLength;
    const { arena } = this;
    const at = arena.allocateBlock(HEAD_BYTES + texts + (flags & WITH_WORDS ? WORDS_BYTES : 0), 0);
    const { bytes, view, u32, f64 } = arena;
    const marked = from.principalLength > 0 ? flags | RowFlag.principal : flags;
    f64[at] = number;
    f64[at + PROMISED] = 0;
    f64[at + FREE] = Infinity;
    u32[2 * at + HASH] = from.hash;
    u32[2 * at + TTL] = ttlMs;
    u32[2 * at + ARMINGS] = 0;
    u32[2 * at + METADATA] = 0;
    u32[2 * at + LENGTHS] = from.keyLength | Arena.tableBits(this.tableIndex) | (from.ownerLength << 16);
    u32[2 * at + MORE] = marked << 16;
    u32[2 * at + GRANTED] = 0;
    bytes[8 * at + TOKEN_LENGTH] = from.tokenLength;
    bytes[8 * at + PRINCIPAL_LENGTH] = from.principalLength;
    const source = viewOf(from.bytes);
    let to = 8 * at + HEAD_BYTES;
    to = copyWords(source, from.keyAt, from.keyLength, view, to);
    to = copyWords(source, from.tokenAt, from.tokenLength, view, to);
    if (from.ownerLength > 0) to = copyWords(source, from.ownerAt, from.ownerLength, view, to);
    if (from.principalLength > 0) copyWords(source, from.principalAt, from.principalLength, view, to);
    const row = arena.base + at;
    if (flags & WITH_WORDS) this.setWords(row, stub, batch, from.limit);
    arena.indexRow(this.cell(flags & RowFlag.byNumber ? number : from.hash), row);
    this.count++;
    this.textBytes += texts;
    if (from.metadataLength > 0) this.setMetadata(row, from.bytes, from.metadataAt, from.metadataLength);
    if (this.usage !== undefined) this.countRow(row, 1);
    return row;
  }

  /** Replaces the metadata. `from` must not be the arena. */
  setMetadata(row: number, from: Uint8Array, fromAt: number, length: number): void {
    const { arena } = this;
    const at = row - arena.base;
    this.dropMetadata(at);
    if (length === 0) return;
    // The word is needed for the metadata now.
    const origin = arena.u32[2 * at + METADATA];
    if (origin !== 0) arena.listeners.set(row, 0, origin);
    const block = arena.allocateBlock(length, BLOCK_CLASSES);
    arena.u32[2 * at + METADATA] = block;
    arena.u32[2 * at + MORE] |= length;
    arena.bytes[8 * at + METADATA_CLASS] = arena.allocatedClass;
    copyWords(viewOf(from), fromAt, length, arena.view, 8 * block);
    this.textBytes += length;
  }

  /** Removes a row. Its block keeps its timer. */
  remove(row: number): void {
    if (this.usage !== undefined) this.countRow(row, -1);
    this.arena.unindexRow(this.cellOfRow(row), row);
    this.textBytes -=
      this.keyLength(row) + this.tokenLength(row) + this.ownerLength(row) + this.principalLength(row);
    this.freeRow(row);
  }

  /** Removes all rows of a table that is no longer used. The other tables of the arena can use the memory. */
  dispose(): void {
    for (const row of this.rows()) {
      this.arena.unindexRow(this.cellOfRow(row), row);
      this.freeRow(row);
    }
    this.textBytes = 0;
    this.held = 0;
    this.waiting = 0;
  }

  /**
   * Makes this row the first one of its lock, which is found by the lock's key.
   * Until now it was found by its number.
   */
  becomeFirst(row: number): void {
    this.arena.unindexRow(this.cellOfRow(row), row);
    this.setFlags(row, this.flags(row) & ~RowFlag.byNumber);
    this.arena.indexRow(this.cellOfRow(row), row);
  }

  /** This client hears of the claim's loss from now on. `peer` and `origin` as in Listener. */
  setListener(row: number, peer: number, origin: number): void {
    this.dropListener(row);
    const { u32, base } = this.arena;
    const at = 2 * (row - base);
    if (peer === 0 && origin !== 0 && this.metadataLength(row) === 0) u32[at + METADATA] = origin;
    else this.arena.listeners.set(row, peer, origin);
    u32[at + MORE] |= LISTENER;
  }

  dropListener(row: number): void {
    const { u32, base } = this.arena;
    const at = 2 * (row - base);
    if ((u32[at + MORE] & LISTENER) === 0) return;
    if (this.ownListener(row) === 0) this.arena.listeners.delete(row);
    else u32[at + METADATA] = 0;
    u32[at + MORE] &= ~LISTENER;
  }

  listener(row: number): Listener | undefined {
    if ((this.flags(row) & RowFlag.listener) === 0) return undefined;
    const origin = this.ownListener(row);
    return origin === 0 ? this.arena.listeners.get(row) : { peer: 0, origin };
  }

  /** Turns a waiter into an unarmed holder with a fencing token. */
  becomeHolder(row: number, fencingToken: number): void {
    if (this.usage !== undefined) this.countRow(row, -1);
    const { arena } = this;
    const { f64, base } = arena;
    const at = row - base;
    const byNumber = (this.flags(row) & RowFlag.byNumber) !== 0;
    if (byNumber) arena.unindexRow(this.cellOfRow(row), row);
    f64[at] = fencingToken;
    f64[at + PROMISED] = 0;
    f64[at + FREE] = Infinity;
    if (byNumber) arena.indexRow(this.cellOfRow(row), row);
    this.setFlags(row, this.flags(row) & ~RowFlag.kind);
    if (this.usage !== undefined) this.countRow(row, 1);
  }

  /** Called before a claim becomes the delay of its lock, which is nobody's. */
  uncount(row: number): void {
    if (this.usage !== undefined) this.countRow(row, -1);
  }

  /** Called when a grant or renewal is decided: the claim can't expire before the round is committed. */
  disarm(row: number): void {
    const { u32, f64, base } = this.arena;
    const at = row - base;
    f64[at + FREE] = Infinity;
    u32[2 * at + ARMINGS]++;
  }

  /**
   * Called when the round of a grant or renewal is committed. Both times are
   * monotonic ms. `promisedUntil` is set at once. `freeAt` is set only if no later
   * renewal is under way, because its answer may promise more time.
   *
   * @returns true if `freeAt` was set: check the claim at that time
   */
  arm(row: number, fencingToken: number, promisedUntil: number, freeAt: number): boolean {
    const { u32, f64, base } = this.arena;
    const at = row - base;
    if (!this.hasNumber(row, fencingToken)) return false;
    if (u32[2 * at + MORE] > 0xffff && !this.canBeArmed(row)) return false;
    if (f64[at + PROMISED] === 0) u32[2 * at + GRANTED] = (promisedUntil - this.ttlMs(row)) / GRANTED_UNIT_MS;
    f64[at + PROMISED] = promisedUntil;
    const armings = u32[2 * at + ARMINGS];
    if (armings > 1) {
      u32[2 * at + ARMINGS] = armings - 1;
      return false;
    }
    u32[2 * at + ARMINGS] = 0;
    f64[at + FREE] = freeAt;
    return true;
  }

  // ---- inside

  /** The socket of the listener if the row itself has it, else 0. */
  private ownListener(row: number): number {
    const { u32, base } = this.arena;
    return this.metadataLength(row) === 0 ? u32[2 * (row - base) + METADATA] : 0;
  }

  private countRow(row: number, by: number): void {
    const of = {
      bytes: this.bytes,
      keyAt: this.keyAt(row),
      keyLength: this.keyLength(row),
      principalAt: this.principalAt(row),
      principalLength: this.principalLength(row),
    };
    this.usage!.change(of, this.kind(row), by);
  }

  private freeRow(row: number): void {
    const { arena } = this;
    const at = row - arena.base;
    this.dropListener(row);
    this.dropMetadata(at);
    arena.f64[at] = 0;
    this.count--;
    arena.freeBlock(at);
  }

  /**
   * The row gets its times when a round is committed. This is not so for waiters,
   * delays and rows that are bound to a stub.
   */
  private canBeArmed(row: number): boolean {
    const kind = this.kind(row);
    return this.hasOwnTime(row) && kind !== RowKind.waiter && kind !== RowKind.delay;
  }

  /** Returns the value by which the index finds the row. */
  private cellOfRow(row: number): number {
    return this.cell(this.flags(row) & RowFlag.byNumber ? this.fencingToken(row) : this.hash(row));
  }

  private cell(hash: number): number {
    return cellOf(hash, this.tableIndex);
  }

  private setWords(row: number, stub: number, batch: number, limit: number): void {
    const { u32 } = this.arena;
    const at = this.wordsAt(row);
    u32[at + STUB] = stub;
    u32[at + BATCH] = batch;
    u32[at + LIMIT] = limit;
  }

  private dropMetadata(at: number): void {
    const { arena } = this;
    const { u32 } = arena;
    const length = u32[2 * at + MORE] & 0xffff;
    if (length === 0) return;
    arena.freeMetadataBlock(u32[2 * at + METADATA], arena.bytes[8 * at + METADATA_CLASS]);
    u32[2 * at + METADATA] = 0;
    u32[2 * at + MORE] &= ~0xffff;
    this.textBytes -= length;
  }
}
