/** How long waiters have waited, for reports. */
import { GRANTED_UNIT_MS, heldSince } from './held-time.ts';
import type { Slot } from './slot.ts';
import type { Waiter } from './waiter.ts';

/** @param client the one that is attached to the waiter in `row` */
export function waitedMs({ claims }: Slot, row: number, client: Waiter, now: number): number {
  // The row's time is coarse, but precedes the request of a client that has reconnected.
  const queuedMs = heldSince(claims.grantedAt(row), now) - GRANTED_UNIT_MS;
  return Math.floor(Math.max(0, now - client.receivedAt, queuedMs));
}

/**
 * The longest wait in the slot that is not a standby's, or 0. A detached waiter doesn't count: only its client knows
 * whether it is a standby.
 */
export function oldestWaitMs(slot: Slot, now: number): number {
  if (slot.claims.waiting === 0) return 0;
  let oldest = 0;
  for (const [row, client] of slot.extras.attached)
    if (!client.isStandby) oldest = Math.max(oldest, waitedMs(slot, row, client, now));
  return oldest;
}
