/** Before an op on a lock is decided: end expired claims, then grant the lock to the next waiters. */
import type { Op } from '../platform/op.ts';
import { JOB_EFFECT_BYTES_MAX, OWN_BYTES_MAX, SHORT_EFFECT_BYTES_MAX } from './journal/effects.ts';
import { endExpiredClaim } from './endings.ts';
import { finishDelay, grantWaiting } from './queue.ts';
import type { Decision } from './decision.ts';
import type { ContendedLock } from './table/contended-lock.ts';

/** How many holders one op checks for expiry. Timers end the remaining ones at the worker's next tick. */
const HOLDERS_CHECKED_MAX = 64;
const NEEDED_BYTES = OWN_BYTES_MAX + 2 * SHORT_EFFECT_BYTES_MAX + JOB_EFFECT_BYTES_MAX;

/**
 * Ends the expired claims on the lock of `row`, which is the lock of `op`, and
 * grants it to waiters. Leaves enough space in the entry for the op's own effects.
 * Returns a row of the lock afterwards, 0 = the lock has none.
 */
export function endExpired(decision: Decision, row: number, op: Op): number {
  const { slot, now, effects } = decision;
  const { claims } = slot;
  if (row === 0) return 0;
  const contendedLock = slot.contendedLockOf(row);
  if (contendedLock === undefined) {
    if (claims.freeAt(row) > now) return row;
    endExpiredClaim(decision, row);
  } else {
    // All ops of a batch have the same time.
    if (contendedLock.checkedAt !== now) endExpiredHolders(decision, contendedLock);
    grantWaiting(decision, contendedLock, OWN_BYTES_MAX);
    if (
      contendedLock.delay !== 0 &&
      claims.freeAt(contendedLock.delay) <= now &&
      effects.bytesLeft() >= NEEDED_BYTES
    )
      finishDelay(decision, contendedLock.delay);
  }
  return claims.find(op.bytes, op.keyAt, op.keyLength, op.hash | 0);
}

function endExpiredHolders(decision: Decision, contendedLock: ContendedLock): void {
  const { slot, now, effects } = decision;
  const { claims } = slot;
  const before = slot.counter;
  let checked = 0;
  for (const holder of contendedLock.holders.values()) {
    if (++checked > HOLDERS_CHECKED_MAX) break;
    // A stub that ends also ends its other claims, so this holder may be gone already.
    if (!claims.exists(holder) || claims.freeAt(holder) > now) continue;
    if (effects.bytesLeft() < NEEDED_BYTES) return;
    endExpiredClaim(decision, holder);
  }
  if (slot.counter === before) contendedLock.checkedAt = now;
}
