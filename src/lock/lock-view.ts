/**
 * Locks as clients may see them: holders in the order of their grants, without the
 * claims of an unconfirmed atomic batch. Used by gets, watches and lists.
 */
import { RowKind } from './table/row-kinds.ts';
import type { Slot } from './slot.ts';

/** Any row of the lock with this key, 0 = the lock has none. */
export function findLock(
  slot: Slot,
  bytes: Uint8Array,
  keyAt: number,
  keyLength: number,
  hash: number,
): number {
  return slot.claims.find(bytes, keyAt, keyLength, hash);
}

/** The visible holders of the lock of `row`, oldest first. The slot must not change during the iteration. */
export function* holdersOf(slot: Slot, row: number): IterableIterator<number> {
  const contendedLock = slot.contendedLockOf(row);
  if (contendedLock === undefined) {
    if (row !== 0 && isVisible(slot, row)) yield row;
    return;
  }
  for (const holder of contendedLock.holders.values()) if (isVisible(slot, holder)) yield holder;
}

/** The oldest visible holder of the lock of `row`, 0 = none. */
export function oldestHolder(slot: Slot, row: number): number {
  if (!slot.claims.isContended(row)) return row !== 0 && isVisible(slot, row) ? row : 0;
  for (const holder of holdersOf(slot, row)) return holder;
  return 0;
}

/** The number of visible holders of the lock of `row`. */
export function countHolders(slot: Slot, row: number): number {
  if (!slot.claims.isContended(row)) return oldestHolder(slot, row) === 0 ? 0 : 1;
  let count = 0;
  for (const holder of holdersOf(slot, row)) count += holder === 0 ? 0 : 1;
  return count;
}

/** Whether any visible holder of the lock of `row` has more than one permit. */
export function hasWeightedHolder(slot: Slot, row: number): boolean {
  if (row === 0 || slot.claims.limit(oldestHolder(slot, row) || row) === 0) return false;
  for (const holder of holdersOf(slot, row)) if (slot.claims.permits(holder) > 1) return true;
  return false;
}

export function queueLength(slot: Slot, row: number): number {
  return slot.contendedLockOf(row)?.waiters.size ?? 0;
}

/**
 * The remaining lock delay, in ms; 0 = no delay. A delay runs after a claim
 * with a lock delay ended without a release. Until it is over, nobody gets the
 * lock.
 */
export function delayLeftMs(slot: Slot, row: number, now: number): number {
  const delay = slot.contendedLockOf(row)?.delay ?? 0;
  if (delay === 0) return 0;
  // In floating point, `(now + 5000) - now` can be slightly above 5000, so rounding that up would add a millisecond.
  const freeAt = slot.claims.freeAt(delay);
  const wholeMs = Math.floor(freeAt - now);
  return Math.max(0, now + wholeMs < freeAt ? wholeMs + 1 : wholeMs);
}

/**
 * One row of each lock that has a visible holder, in no order. The slot must not
 * change during the iteration.
 */
export function* heldLocks(slot: Slot): IterableIterator<number> {
  for (const row of slot.claims.rows()) {
    const contendedLock = slot.contendedLockOf(row);
    if (
      contendedLock === undefined
        ? isVisible(slot, row)
        : contendedLock.first === row && oldestHolder(slot, row) !== 0
    )
      yield row;
  }
}

function isVisible(slot: Slot, row: number): boolean {
  return slot.claims.kind(row) === RowKind.claim && !slot.claims.isPending(row);
}
