/**
 * The layout of a row. It exists only in memory and is not a stored format.
 *
 * A row is a block: a fixed-size head, then key, token, owner and principal. Metadata
 * has its own block, because a renewal may replace it with longer metadata while the
 * row keeps its id. The head, by byte offset:
 *
 *    0 number f64: the fencing token, or a waiter's number (0 = the block is free)
 *    8 promisedUntil f64 · 16 freeAt f64 (Infinity = unarmed) · 24 timerAt f64
 *   32 hash u32 (in a free block: the next free block) · 36 ttlMs u32
 *   40 armings u32: grants and renewals that are not committed yet
 *   44 metadata u32: its block · 48 keyLength (11 bits), table index (9 bits), ownerLength (12 bits)
 *   52 metadataLength (16 bits), flags (16 bits) · 56 tokenLength u8 · 57 principalLength u8
 *   58 size class of the block u8 · 59 size class of the metadata block u8
 *   60 grantedAt u32, in units of GRANTED_UNIT_MS; for a waiter, when it arrived
 *
 * A row without metadata stores its listener's socket in the metadata word, if that
 * socket is in this process. Other listeners are in a hash table (listeners.ts). A session's
 * stub stores the id of its deadline there, if it is linked to one (lock/session-state/session-deadlines.ts).
 *
 * Some rows have extra words after their strings, for rare fields (row-options.ts).
 *
 * Hot modules destructure these objects into their own constants: V8 folds a module's
 * own constants into the code, but loads imported ones at every use.
 */
import { GRANTED_UNIT_MS } from '../held-time.ts';
import { RowIndex } from './row-index.ts';
import { NOT_PLAIN_FLAGS, RowFlag, RowKind } from './row-kinds.ts';
import type { SessionDeadline, SessionDeadlines } from '../session-state/session-deadlines.ts';

/** Indexes of fields relative to the row, in the arena's view of each field's width. */
export const RowField = {
  // f64
  PROMISED: 1,
  FREE: 2,
  TIMER: 3,
  // u32
  HASH: 8,
  TTL: 9,
  ARMINGS: 10,
  METADATA: 11,
  LENGTHS: 12,
  MORE: 13,
  GRANTED: 15,
  // u8
  TOKEN_LENGTH: 56,
  PRINCIPAL_LENGTH: 57,
  CLASS: 58,
  METADATA_CLASS: 59,
  HEAD_BYTES: 64,
} as const;

export const RowBits = {
  // In the word LENGTHS.
  KEY_LENGTH_MASK: 0x07ff,
  TABLE_SHIFT: 11,
  TABLE_MASK: 0x01ff,
  OWNER_SHIFT: 20,
  // In the word MORE.
  LISTENER: RowFlag.listener << 16,
  /** The flags that a plain row doesn't have. */
  NOT_PLAIN: NOT_PLAIN_FLAGS << 16,
  /** With any of these flags, a copy of the row's acquire may exist whatever its client knows. */
  MAY_HAVE_COPY: (RowFlag.resent | RowFlag.keyed | RowFlag.bound) << 16,
} as const;

const { PROMISED, FREE, HASH, TTL, ARMINGS, METADATA, LENGTHS, MORE, GRANTED } = RowField;
const { TOKEN_LENGTH, PRINCIPAL_LENGTH, HEAD_BYTES } = RowField;
const { KEY_LENGTH_MASK, OWNER_SHIFT } = RowBits;
const { kind: KIND } = RowFlag;
const { stub: STUB } = RowKind;

/**
 * The fields of the head by name, for code that has the row's position but no Slot. It is a base class of
 * Arena, because V8 calls its methods without the load that an imported function needs.
 *
 * Every method takes `at`, the position of a row that exists, as its first argument; the checks in tests
 * rely on that. Position 0 means "no row" and reads as zeros.
 */
export abstract class RowHeads extends RowIndex {
  abstract view: DataView;
  abstract u32: Uint32Array;
  abstract f64: Float64Array;
  /** Those of the worker that serves the arena's slots. */
  deadlines: SessionDeadlines | undefined = undefined;

  fencingToken(at: number): number {
    return this.f64[at];
  }
  setFencingToken(at: number, fencingToken: number): void {
    this.f64[at] = fencingToken;
  }
  /** The row's own time, even if it is bound to a stub. */
  promisedUntil(at: number): number {
    const own = this.f64[at + PROMISED];
    const deadline = this.deadlineOf(at);
    return deadline === undefined ? own : Math.max(own, deadline.promisedUntil);
  }
  /** The row's own time, even if it is bound to a stub. */
  freeAt(at: number): number {
    const own = this.f64[at + FREE];
    const deadline = this.deadlineOf(at);
    return deadline === undefined ? own : Math.max(own, deadline.freeAt);
  }
  /** The deadline that a session's stub is linked to. It extends both times of the stub. */
  deadlineOf(at: number): SessionDeadline | undefined {
    if (((this.u32[2 * at + MORE] >>> 16) & KIND) !== STUB) return undefined;
    const id = this.u32[2 * at + METADATA];
    return id === 0 ? undefined : this.deadlines!.byId.get(id);
  }
  setDeadline(at: number, id: number): void {
    this.u32[2 * at + METADATA] = id;
  }
  setPromisedUntil(at: number, promisedUntil: number): void {
    this.f64[at + PROMISED] = promisedUntil;
  }
  setFreeAt(at: number, freeAt: number): void {
    this.f64[at + FREE] = freeAt;
  }
  /** Grants and renewals that are not committed yet. */
  armings(at: number): number {
    return this.u32[2 * at + ARMINGS];
  }
  grantedAt(at: number): number {
    return this.u32[2 * at + GRANTED] * GRANTED_UNIT_MS;
  }
  setGrantedAt(at: number, ms: number): void {
    this.u32[2 * at + GRANTED] = ms / GRANTED_UNIT_MS;
  }
  /** `grantedAt` in units of GRANTED_UNIT_MS. */
  grantedUnits(at: number): number {
    return this.u32[2 * at + GRANTED];
  }
  /** The hash is signed, because V8 allocates an object for each number above 2^31 that is passed on. */
  hash(at: number): number {
    return this.u32[2 * at + HASH] | 0;
  }
  ttlMs(at: number): number {
    return this.u32[2 * at + TTL];
  }
  setTtlMs(at: number, ttlMs: number): void {
    this.u32[2 * at + TTL] = ttlMs;
  }
  flags(at: number): number {
    return this.u32[2 * at + MORE] >>> 16;
  }

  /** The offset of the key in `view`. Token, owner and principal follow it without gaps. */
  keyAt(at: number): number {
    return 8 * at + HEAD_BYTES;
  }
  keyLength(at: number): number {
    return this.u32[2 * at + LENGTHS] & KEY_LENGTH_MASK;
  }
  tokenLength(at: number): number {
    return this.view.getUint8(8 * at + TOKEN_LENGTH);
  }
  ownerLength(at: number): number {
    return this.u32[2 * at + LENGTHS] >>> OWNER_SHIFT;
  }
  principalLength(at: number): number {
    return this.view.getUint8(8 * at + PRINCIPAL_LENGTH);
  }
  /** The offset of the metadata in `view`. Call only if the row has metadata. */
  metadataAt(at: number): number {
    return 8 * this.u32[2 * at + METADATA];
  }
  metadataLength(at: number): number {
    return this.u32[2 * at + MORE] & 0xffff;
  }
}
