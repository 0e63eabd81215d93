/**
 * The operations on rows that every request needs, directly on an arena's arrays. The
 * worker's fast path calls them without a Slot object, and ClaimTable is built on them.
 *
 * `row` is a row id. `at` is the row's position in the arena, `row - arena.base`, in
 * units of 8 bytes. `table` is the index of a slot's table in the arena.
 */
import { copyWords, equalWords } from '../../platform/byte-ranges.ts';
import { KindFlag } from '../../platform/op.ts';
import { GRANTED_UNIT_MS } from '../held-time.ts';
import type { Arena } from './arena.ts';
import { BLOCK_CLASSES } from './block-classes.ts';
import { homeOf } from './row-index.ts';
import { RowFlag, RowKind } from './row-kinds.ts';
import { RowBits, RowField } from './row-layout.ts';

const { PROMISED, FREE, HASH, TTL, ARMINGS, METADATA, LENGTHS, MORE, GRANTED } = RowField;
const { TOKEN_LENGTH, PRINCIPAL_LENGTH, METADATA_CLASS, HEAD_BYTES } = RowField;
const { KEY_LENGTH_MASK, TABLE_SHIFT, OWNER_SHIFT, LISTENER, MAY_HAVE_COPY } = RowBits;
/** With any of these flags, the row's times are its stub's. */
const TIMED_BY_STUB = RowFlag.bound | RowFlag.pending;

/** Returns the first row of the lock with this key, 0 = none. Does not find stubs. */
export function findRow(
  arena: Arena,
  table: number,
  hash: number,
  source: DataView,
  keyAt: number,
  keyLength: number,
): number {
  const { cells } = arena;
  const start = arena.startOf(table);
  const mask = arena.maskOf(table);
  for (let i = homeOf(hash, mask); ; i = (i + 1) & mask) {
    const row = cells[start + 2 * i];
    if (row === 0) return 0;
    if (cells[start + 2 * i + 1] !== (hash | 0)) continue;
    const at = row - arena.base;
    if ((arena.u32[2 * at + LENGTHS] & KEY_LENGTH_MASK) !== keyLength) continue;
    if (equalWords(arena.view, 8 * at + HEAD_BYTES, source, keyAt, keyLength)) return row;
  }
}

/** Initializes a newly allocated block as an unarmed row. The caller then sets lengths and strings. */
export function initRow(
  arena: Arena,
  at: number,
  number: number,
  hash: number,
  ttlMs: number,
  flags: number,
): void {
  const { u32, f64 } = arena;
  f64[at] = number;
  f64[at + PROMISED] = 0;
  f64[at + FREE] = Infinity;
  u32[2 * at + HASH] = hash;
  u32[2 * at + TTL] = ttlMs;
  u32[2 * at + ARMINGS] = 0;
  u32[2 * at + METADATA] = 0;
  u32[2 * at + MORE] = flags << 16;
  u32[2 * at + GRANTED] = 0;
}

export function setLengths(
  { u32, view }: Arena,
  at: number,
  table: number,
  keyLength: number,
  tokenLength: number,
  ownerLength: number,
  principalLength: number,
): void {
  u32[2 * at + LENGTHS] = keyLength | (table << TABLE_SHIFT) | (ownerLength << OWNER_SHIFT);
  view.setUint8(8 * at + TOKEN_LENGTH, tokenLength);
  view.setUint8(8 * at + PRINCIPAL_LENGTH, principalLength);
}

/** Adds metadata to a row that has none. `source` must not be the arena, which may be replaced. */
export function addMetadata(arena: Arena, at: number, source: DataView, from: number, length: number): void {
  // The metadata word is needed for the block now, so a listener that is stored there moves out.
  const origin = arena.u32[2 * at + METADATA];
  if (origin !== 0) arena.listeners.set(arena.base + at, 0, origin);
  const block = arena.allocateBlock(length, BLOCK_CLASSES);
  arena.u32[2 * at + METADATA] = block;
  arena.u32[2 * at + MORE] |= length;
  arena.view.setUint8(8 * at + METADATA_CLASS, arena.allocatedClass);
  copyWords(source, from, length, arena.view, 8 * block);
}

/** Returns the length of the metadata that was removed. */
export function dropMetadata(arena: Arena, at: number): number {
  const { u32 } = arena;
  const length = arena.metadataLength(at);
  if (length === 0) return 0;
  arena.freeMetadataBlock(u32[2 * at + METADATA], arena.view.getUint8(8 * at + METADATA_CLASS));
  u32[2 * at + METADATA] = 0;
  u32[2 * at + MORE] &= ~0xffff;
  return length;
}

/** Replaces the client that gets the claim's events. `peer` and `origin` are as in Listener. */
export function setListener(arena: Arena, at: number, peer: number, origin: number): void {
  dropListener(arena, at);
  const { u32 } = arena;
  if (peer === 0 && origin !== 0 && arena.metadataLength(at) === 0) u32[2 * at + METADATA] = origin;
  else arena.listeners.set(arena.base + at, peer, origin);
  u32[2 * at + MORE] |= LISTENER;
}

export function dropListener(arena: Arena, at: number): void {
  const { u32 } = arena;
  if ((u32[2 * at + MORE] & LISTENER) === 0) return;
  if (inlineListener(arena, at) === 0) arena.listeners.delete(arena.base + at);
  else u32[2 * at + METADATA] = 0;
  u32[2 * at + MORE] &= ~LISTENER;
}

/** The listener's socket if it is stored in the row itself, else 0. */
export function inlineListener(arena: Arena, at: number): number {
  return arena.metadataLength(at) === 0 ? arena.u32[2 * at + METADATA] : 0;
}

/**
 * Removes a row from the index and frees its blocks. The row's block keeps its timer.
 *
 * @param value the row's search value in the index
 * @returns the bytes of its strings and metadata
 */
export function removeRow(arena: Arena, table: number, at: number, value: number): number {
  const { u32, view } = arena;
  const lengths = u32[2 * at + LENGTHS];
  let bytes = (lengths & KEY_LENGTH_MASK) + (lengths >>> OWNER_SHIFT);
  bytes += view.getUint8(8 * at + TOKEN_LENGTH) + view.getUint8(8 * at + PRINCIPAL_LENGTH);
  arena.unindexRow(table, value, arena.base + at);
  if (u32[2 * at + MORE] !== 0) {
    dropListener(arena, at);
    bytes += dropMetadata(arena, at);
  }
  arena.f64[at] = 0;
  arena.freeBlock(at);
  return bytes;
}

/** True while `row` belongs to this table and has this number. Safe for any row id that was ever returned. */
export function hasNumber(arena: Arena, table: number, row: number, number: number): boolean {
  const at = row - arena.base;
  return at > 0 && arena.f64[at] === number && arena.tableOf(row) === table;
}

/** False for a row that is bound to a stub, and therefore has the stub's times. */
export function hasOwnTime(arena: Arena, at: number): boolean {
  return (arena.flags(at) & TIMED_BY_STUB) === 0;
}

/**
 * Whether the release of this claim must remember its token, so that a late copy of the acquire is
 * rejected. A client can only rule out its own copies. It doesn't know whether a server resent the
 * acquire, and this worker doesn't either if the claim is older than `servedFrom` (see Slot).
 */
export function mustRememberToken(arena: Arena, at: number, opFlags: number, servedFrom: number): boolean {
  if ((opFlags & KindFlag.sentOnce.bit) === 0) return true;
  return (arena.u32[2 * at + MORE] & MAY_HAVE_COPY) !== 0 || arena.f64[at] <= servedFrom;
}

/** Call when a grant or renewal is decided: the claim can't expire before its round is committed. */
export function disarm(arena: Arena, at: number): void {
  arena.setFreeAt(at, Infinity);
  arena.u32[2 * at + ARMINGS]++;
}

/**
 * Call when the round of a grant or renewal is committed. Both times are monotonic ms.
 * `promisedUntil` is set at once. `freeAt` is set only if no later renewal is in
 * flight, because the response to that renewal may promise more time.
 *
 * @returns true if `freeAt` was set: the caller must check the claim at that time
 */
export function arm(arena: Arena, at: number, promisedUntil: number, freeAt: number): boolean {
  const { u32, f64 } = arena;
  if (arena.flags(at) !== 0 && !canBeArmed(arena, at)) return false;
  if (u32[2 * at + GRANTED] === 0)
    u32[2 * at + GRANTED] = (promisedUntil - u32[2 * at + TTL]) / GRANTED_UNIT_MS;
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

/** Gives all rows of a table the times of a new row. */
export function unarmAll(arena: Arena, table: number): void {
  const { cells, u32, f64, base } = arena;
  const start = arena.startOf(table);
  for (let i = arena.maskOf(table); i >= 0; i--) {
    const row = cells[start + 2 * i];
    if (row === 0) continue;
    f64[row - base + PROMISED] = 0;
    f64[row - base + FREE] = Infinity;
    u32[2 * (row - base) + ARMINGS] = 0;
    if ((arena.flags(row - base) & RowFlag.kind) === RowKind.stub) arena.setDeadline(row - base, 0);
  }
}

/** Waiters, lock delays and rows that are bound to a stub don't get their times from a commit. */
function canBeArmed(arena: Arena, at: number): boolean {
  const kind = arena.flags(at) & RowFlag.kind;
  return hasOwnTime(arena, at) && kind !== RowKind.waiter && kind !== RowKind.delay;
}
