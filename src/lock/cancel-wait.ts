/** An admin's cancellation of one wait. */
import type { Op } from '../platform/op.ts';
import type { Decision } from './decision.ts';
import { endExpired } from './end-expired.ts';
import type { Outcome } from './outcome.ts';
import { grantWaiting, leaveQueue } from './queue.ts';
import { RowKind, WithdrawReason } from './table/row-kinds.ts';

/**
 * Removes the waiter with the op's number and owner, whether or not its client is attached. A waiter gets a new number
 * with its grant, so a late op never finds a holder. The token stays usable: a client that misses the rejection simply
 * waits again.
 */
export function cancelWait(decision: Decision, found: number, op: Op, out: Outcome): void {
  const { claims, extras } = decision.slot;
  endExpired(decision, found, op);
  const row = claims.findFenced(op.hash | 0, op.waiterNumber);
  if (
    row === 0 ||
    claims.kind(row) !== RowKind.waiter ||
    !claims.hasKey(row, op.bytes, op.keyAt, op.keyLength) ||
    // The number may be that of an effect that was never committed, and has been used again.
    !claims.hasOwner(row, op.bytes, op.ownerAt, op.ownerLength)
  )
    return out.reject('not_held');
  const contendedLock = extras.contendedLocks.get(row)!;
  leaveQueue(decision, row, WithdrawReason.cancelled, 'cancelled_by_admin', op);
  grantWaiting(decision, contendedLock, 0);
  out.status = 204;
}
