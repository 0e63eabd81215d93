/** Sends the event `contended` to a lock's holders when a new waiter is queued. */
import type { Decision } from './decision.ts';
import type { ContendedLock } from './table/contended-lock.ts';
import { HolderNotices } from './table/holder-notices.ts';

/** Up to this many holders all hear of every waiter. */
export const ALWAYS_TOLD_HOLDERS_MAX = 8;

export function announceWaiter(decision: Decision, contendedLock: ContendedLock): void {
  const { slot, observer, now } = decision;
  const { holders } = contendedLock;
  if (holders.size > ALWAYS_TOLD_HOLDERS_MAX) {
    contendedLock.notices ??= new HolderNotices(holders);
    return tellSockets(decision, contendedLock.notices.takeDue(now));
  }
  contendedLock.notices = undefined;
  for (const holder of holders) {
    const listener = slot.claims.listener(holder);
    if (listener !== undefined) observer.contended(slot, holder, listener);
  }
}

/** The event names only the lock, so one event serves all holders on a socket. */
function tellSockets({ slot, observer }: Decision, holders: readonly number[]): void {
  if (holders.length === 0) return;
  const told = new Set<number | string>();
  for (const holder of holders) {
    const listener = slot.claims.listener(holder);
    if (listener === undefined) continue;
    const socket = listener.peer === 0 ? listener.origin : `${listener.peer} ${listener.origin}`;
    if (!told.has(socket)) observer.contended(slot, holder, listener);
    told.add(socket);
  }
}
