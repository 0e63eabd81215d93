/**
 * Finds the locks of a session that were released by force without an event. A keep-alive succeeds
 * without them, and does not subscribe a new connection to their events.
 */
import { VERIFIES_MAX } from '../limits.ts';
import * as Op from '../protocol/ops.ts';
import { BackgroundCall } from '../transport/call.ts';
import type { Keeper } from './keeper.ts';
import type { KeptLock } from './kept-lock.ts';

const verifiedAt = new WeakMap<KeptLock, number>();

/** Verifies the locks that have waited longest for it. A failed request is repeated in a later round. */
export function verifySome({ connection, host, timeoutMs }: Keeper, locks: readonly KeptLock[]): void {
  const now = host.now();
  const inTurn = locks.toSorted((a, b) => (verifiedAt.get(a) ?? 0) - (verifiedAt.get(b) ?? 0));
  for (const lock of inTurn.slice(0, VERIFIES_MAX)) {
    verifiedAt.set(lock, now);
    const call = new BackgroundCall(Op.verify, lock.name, lock.lockToken, now + timeoutMs);
    call.responded = ({ code, verdict }) => code === '' && !verdict!.current && lock.lose('not_held');
    connection.submit(call);
  }
}
