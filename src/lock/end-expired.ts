/** Before an op on a lock is decided: end expired claims, then grant the lock to the next waiters. */
import type { Op } from '../platform/op.ts';
import { OWN_BYTES_MAX, SHORT_EFFECT_BYTES_MAX } from './journal/effects.ts';
import { endExpiredClaim } from './endings.ts';
import { finishDelay, grantWaiting } from './queue.ts';
import type { Decision } from './decision.ts';

/** How many holders one op checks for expiry. Timers end the remaining ones at the worker's next tick. */
const HOLDERS_CHECKED_MAX = 64;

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
    const needed = OWN_BYTES_MAX + 2 * SHORT_EFFECT_BYTES_MAX;
    let checked = 0;
    for (const holder of contendedLock.holders) {
      if (++checked > HOLDERS_CHECKED_MAX || effects.bytesLeft() < needed) break;
      // A stub that ends also ends its other claims, so this holder may be gone already.
      if (claims.exists(holder) && claims.freeAt(holder) <= now) endExpiredClaim(decision, holder);
    }
    grantWaiting(decision, contendedLock, OWN_BYTES_MAX);
    if (
      contendedLock.delay !== 0 &&
      claims.freeAt(contendedLock.delay) <= now &&
      effects.bytesLeft() >= needed
    )
      finishDelay(decision, contendedLock.delay);
  }
  return claims.find(op.bytes, op.keyAt, op.keyLength, op.hash | 0);
}
