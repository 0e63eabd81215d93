/**
 * The extra words that some rows have for their rare fields. They begin at the next multiple of 4
 * after the row's strings. `at` is the row's position in the arena (rows.ts).
 */
import type { Mode } from '../../platform/op.ts';
import type { Arena } from './arena.ts';
import { MODE_UNIT, RowFlag, RowKind } from './row-kinds.ts';
import { RowBits, RowField } from './row-layout.ts';

const { LENGTHS, TOKEN_LENGTH, PRINCIPAL_LENGTH, HEAD_BYTES } = RowField;
const { KEY_LENGTH_MASK, OWNER_SHIFT } = RowBits;
const { mode: MODE, options: HAS_LIMIT, lockDelay: HAS_LOCK_DELAY, bound: BOUND, pending: PENDING } = RowFlag;

// Offsets of the words, in bytes.
const STUB = 0;
const BATCH = 4;
/** The limit (16 bits), then the permits (16 bits, 0 for a single permit). */
const LIMIT = 8;
/** A row ends after the last word that it needs, here or later. */
const LOCK_DELAY = 12;
/** The words of the lists in stubs.ts. Only stubs have COUNT and SLOT. PREVIOUS and NEXT are offsets in the links. */
export const ListWord = {
  COUNT: STUB,
  SLOT: BATCH,
  SESSION_LINKS: 16,
  BATCH_LINKS: 24,
  PREVIOUS: 0,
  NEXT: 4,
} as const;
const LINKS_BYTES = 8;
const PADDING_BYTES_MAX = 3;
const MAY_HAVE_WORDS = RowFlag.kind | BOUND | PENDING | HAS_LIMIT | HAS_LOCK_DELAY;

/** The flags of a row with these options. */
export function optionFlagsOf(limit: number, lockDelayMs: number): number {
  return (limit === 0 ? 0 : HAS_LIMIT) | (lockDelayMs === 0 ? 0 : HAS_LOCK_DELAY);
}

/** The bytes that a row with these flags needs after its strings. */
export function extraBytesOf(flags: number): number {
  if ((flags & MAY_HAVE_WORDS) === 0) return 0;
  const kind = flags & RowFlag.kind;
  if (flags & PENDING || kind === RowKind.batch)
    return PADDING_BYTES_MAX + ListWord.BATCH_LINKS + LINKS_BYTES;
  if (flags & BOUND || kind === RowKind.stub) return PADDING_BYTES_MAX + ListWord.SESSION_LINKS + LINKS_BYTES;
  if (flags & HAS_LOCK_DELAY) return PADDING_BYTES_MAX + LOCK_DELAY + 4;
  return flags & HAS_LIMIT ? PADDING_BYTES_MAX + LIMIT + 4 : 0;
}

/** For a new row that has extra words. */
export function setOptions(
  arena: Arena,
  at: number,
  limit: number,
  permits: number,
  lockDelayMs: number,
): void {
  const words = wordsAt(arena, at);
  arena.view.setUint32(words + LIMIT, limit | (permits << 16), true);
  if (lockDelayMs !== 0) arena.view.setUint32(words + LOCK_DELAY, lockDelayMs, true);
}

/** For a new row that has extra words. */
export function setStubs(arena: Arena, at: number, stub: number, batch: number): void {
  const words = wordsAt(arena, at);
  arena.view.setUint32(words + STUB, stub, true);
  arena.view.setUint32(words + BATCH, batch, true);
}

export function modeAt(arena: Arena, at: number): Mode {
  return ((arena.flags(at) & MODE) / MODE_UNIT) as Mode;
}

export function limitAt(arena: Arena, at: number): number {
  return wordOf(arena, at, HAS_LIMIT, LIMIT) & 0xffff;
}

export function permitsAt(arena: Arena, at: number): number {
  return wordOf(arena, at, HAS_LIMIT, LIMIT) >>> 16 || 1;
}

export function lockDelayAt(arena: Arena, at: number): number {
  return wordOf(arena, at, HAS_LOCK_DELAY, LOCK_DELAY);
}

export function stubAt(arena: Arena, at: number): number {
  return wordOf(arena, at, BOUND, STUB);
}

export function batchAt(arena: Arena, at: number): number {
  return wordOf(arena, at, PENDING, BATCH);
}

/** The position of the row that stores the times of this row: the row itself, or a claim's stub. */
export function timesAt(arena: Arena, at: number): number {
  const flags = arena.flags(at);
  if ((flags & (BOUND | PENDING)) === 0 || (flags & RowFlag.kind) === RowKind.waiter) return at;
  return (batchAt(arena, at) || stubAt(arena, at)) - arena.base;
}

/** Returns 0 unless the row has `flag`. */
function wordOf(arena: Arena, at: number, flag: number, word: number): number {
  return arena.flags(at) & flag ? arena.view.getUint32(wordsAt(arena, at) + word, true) : 0;
}

/** The offset of the first extra word in `view`. */
export function wordsAt({ u32, view }: Arena, at: number): number {
  const lengths = u32[2 * at + LENGTHS];
  const strings =
    (lengths & KEY_LENGTH_MASK) +
    (lengths >>> OWNER_SHIFT) +
    view.getUint8(8 * at + TOKEN_LENGTH) +
    view.getUint8(8 * at + PRINCIPAL_LENGTH);
  return 8 * at + ((HEAD_BYTES + strings + PADDING_BYTES_MAX) & ~3);
}
