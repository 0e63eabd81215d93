/**
 * Ends claims: when they expire, are released or forced, or together with their
 * session or batch. queue.ts decides who gets the lock next.
 */
import { EndReason, RowKind } from './table/row-kinds.ts';
import type { Slot } from './slot.ts';
import { boundRows } from './table/stubs.ts';
import { closeStub, endClaim, endBoundRow, recordExpiry } from './transitions.ts';
import type { Decision } from './decision.ts';
import { endFiring } from './firings.ts';
import { LostEvent } from './machine-observer.ts';

/** Ends an expired claim. If the claim is bound to a session or batch, ends that stub with all its claims. */
export function endExpiredClaim(decision: Decision, row: number): void {
  const timeRow = decision.slot.claims.timeRow(row);
  if (timeRow === row) endOneClaim(decision, row, EndReason.expired);
  else closeWithClaims(decision, timeRow, EndReason.expired);
}

/** Ends one claim and writes an effect for it. `mustRemember` is as in `endClaim`. */
export function endOneClaim(decision: Decision, row: number, reason: EndReason, mustRemember = true): void {
  decision.nextNumber();
  decision.effects.ended(decision.slot, row, reason);
  if (reason === EndReason.expired) decision.observer.expired(decision.slot, row);
  applyClaimEnd(decision, row, reason, mustRemember);
}

/** Updates the state and notifies the listener, after the effect of the end has been written. */
export function applyClaimEnd(decision: Decision, row: number, reason: EndReason, mustRemember = true): void {
  const { slot, now, observer } = decision;
  const { claims } = slot;
  if (slot.jobs !== undefined) endFiring(decision, row, 'lost');
  const listener = claims.listener(row);
  if (listener !== undefined && reason !== EndReason.released && !claims.isPending(row))
    observer.lost(slot, row, listener, lostEventOf(reason));
  decision.notifyWatchers(row);
  const before = slot.contendedLockOf(row)?.delay ?? 0;
  const until = before === 0 ? 0 : claims.freeAt(before);
  const delayMs = claims.lockDelayMs(row);
  const delay = endClaim(slot, row, reason, now, mustRemember);
  if (delay === 0) return;
  const freeAt = Math.max(until, now + delayMs);
  claims.setFreeAt(delay, freeAt);
  observer.scheduleExpiry(slot, delay, freeAt);
}

function lostEventOf(reason: EndReason): LostEvent {
  if (reason === EndReason.forced) return LostEvent.forced;
  return reason === EndReason.expired ? LostEvent.expired : LostEvent.sessionEnded;
}

/**
 * Closes a session or stub and ends the claims and waiters that are bound to it.
 * `grantBacklog` later grants their locks to the next waiters. Returns how many
 * claims ended.
 */
export function closeWithClaims(decision: Decision, stub: number, reason: EndReason): number {
  const { slot, effects, now } = decision;
  let ended = 0;
  decision.nextNumber();
  const isRecorded = reason === EndReason.expired && hasSessionClaims(slot, stub);
  effects.closed(slot, stub, reason, isRecorded);
  if (isRecorded) {
    recordExpiry(slot, stub);
    decision.observer.stubExpired(slot, stub, now);
  }
  closeStub(slot, stub, reason, now, (row) => {
    const contendedLock = slot.contendedLockOf(row);
    if (slot.claims.kind(row) === RowKind.waiter) {
      endWaiter(decision, row);
    } else {
      ended++;
      if (reason === EndReason.expired && !slot.claims.isPending(row)) decision.observer.expired(slot, row);
      applyClaimEnd(decision, row, EndReason.sessionEnded);
    }
    if (contendedLock !== undefined && contendedLock.waiters.size > 0) slot.extras.backlog.add(contendedLock);
  });
  return ended;
}

function hasSessionClaims({ claims, arena }: Slot, stub: number): boolean {
  return (
    claims.kind(stub) === RowKind.stub &&
    boundRows(arena, stub).some((row) => claims.kind(row) === RowKind.claim)
  );
}

function endWaiter(decision: Decision, row: number): void {
  const { slot, observer, now } = decision;
  const waiter = slot.extras.attached.get(row);
  decision.notifyWatchers(row);
  if (waiter !== undefined) observer.rejected(slot, waiter, 'session_ended', row);
  endBoundRow(slot, row, now);
}
