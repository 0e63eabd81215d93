/**
 * Grants free locks to waiters, in order of arrival.
 *
 *    queued ──► attached ──────────── grantable ──► holds the lock
 *                 │  ▲                              (the effect's number is the fencing token)
 *      takeover, │  │ client comes back
 *  link cut, stop ▼  │
 *               detached ── grace period over ──► removed from the queue
 *
 * Two waiters conflict unless both are shared, or both want the same semaphore and
 * it has permits for both. A detached waiter keeps its position. Later waiters pass it
 * only if they do not conflict with it. So a request for many permits is not starved
 * by smaller ones.
 *
 * A waiter, attached or not, is silent while its client does not respond. It keeps its position too, but
 * everybody passes it. It stops being silent when its wait is sent again.
 */
import type { ErrorCode } from '../platform/errors.ts';
import { LIMITS } from '../platform/limits.ts';
import { Mode, type Op } from '../platform/op.ts';
import type { ContendedLock } from './table/contended-lock.ts';
import { QueueIndex, type Standing } from './table/long-queue/queue-index.ts';
import { HolderNotices } from './table/many-holders/holder-notices.ts';
import { JOB_EFFECT_BYTES_MAX, SHORT_EFFECT_BYTES_MAX } from './journal/effects.ts';
import { closeWithClaims } from './endings.ts';
import { beginFiring, waitsForSuccess } from './firings.ts';
import { EndReason, RowFlag, WithdrawReason } from './table/row-kinds.ts';
import type { MachineObserver } from './machine-observer.ts';
import type { Slot } from './slot.ts';
import { endDelay, permitsOf, promote, withdraw } from './transitions.ts';
import { type Decision, listen } from './decision.ts';

/** A longer queue is searched with an index. */
export const WALKED_WAITERS_MAX = 32;

function standingOf({ claims, extras }: Slot, row: number): Standing {
  const client = extras.attached.get(row);
  const isSilent = extras.silent.has(row);
  const isBlocking = !isSilent && (client !== undefined || claims.mode(row) === Mode.exclusive);
  return {
    isBlocking,
    reserved: isSilent || isBlocking ? 0 : claims.permits(row),
    firing: client?.firing?.key,
  };
}

/** undefined if the queue is short. */
function indexOf(slot: Slot, contendedLock: ContendedLock): QueueIndex | undefined {
  if (contendedLock.queueIndex === undefined && contendedLock.waiters.size > WALKED_WAITERS_MAX)
    buildIndex(slot, contendedLock);
  return contendedLock.queueIndex;
}

function buildIndex(slot: Slot, contendedLock: ContendedLock): void {
  contendedLock.queueIndex = new QueueIndex(contendedLock.waiters, (row) => standingOf(slot, row));
}

/**
 * Call this before passing a waiter. Returns true if the queue has got its index, with which the search starts again.
 * Nearly every queue begins with a waiter that nobody passes. It then needs no index, however long it is.
 */
function indexBeforePassing(slot: Slot, contendedLock: ContendedLock): boolean {
  return contendedLock.queueIndex === undefined && indexOf(slot, contendedLock) !== undefined;
}

/**
 * Whether `op` can be granted now, after all holders and waiters. `row` is any row
 * of the lock, 0 = it has none.
 */
export function isGrantable(slot: Slot, row: number, op: Op): boolean {
  const { claims, extras } = slot;
  if (row === 0) return true;
  const contendedLock = claims.isContended(row) ? extras.contendedLocks.get(row)! : undefined;
  if (contendedLock === undefined) return canShare(claims.mode(row), claims.permits(row), op);
  if (contendedLock.delay !== 0) return false;
  const index = contendedLock.queueIndex;
  let reserved = index?.allReserved ?? 0;
  if (reserved > 0 && op.mode === Mode.exclusive) return false;
  for (const waiter of index?.blockingWaiters() ?? contendedLock.waiters) {
    if (!extras.silent.has(waiter)) {
      if (op.mode === Mode.exclusive || extras.attached.has(waiter) || claims.mode(waiter) === Mode.exclusive)
        return false;
      reserved += claims.permits(waiter);
    }
    if (indexBeforePassing(slot, contendedLock)) return isGrantable(slot, row, op);
  }
  if (op.mode === Mode.semaphore) return contendedLock.heldPermits + reserved + permitsOf(op) <= op.limit;
  return (
    contendedLock.holders.size === 0 ||
    canShare(claims.mode(contendedLock.oldestRow()), contendedLock.heldPermits, op)
  );
}

/** Whether `op` can hold the lock together with holders of this mode that have `held` ≥ 1 permits. */
function canShare(mode: number, held: number, op: Op): boolean {
  if (op.mode === Mode.semaphore) return held + permitsOf(op) <= op.limit;
  return op.mode === Mode.shared && mode === Mode.shared;
}

/** The waiter's position in the queue, 1 = next. */
export function positionOf(slot: Slot, contendedLock: ContendedLock, row: number): number {
  const index = indexOf(slot, contendedLock);
  if (index !== undefined) return index.positionOf(row);
  let position = 1;
  for (const waiter of contendedLock.waiters) {
    if (waiter === row) break;
    position++;
  }
  return position;
}

/**
 * Grants the lock to as many waiters as possible while the entry has more than
 * `reserve` bytes free. `grantBacklog` continues later.
 */
export function grantWaiting(decision: Decision, contendedLock: ContendedLock, reserve: number): void {
  const { slot, effects, now } = decision;
  const { claims } = slot;
  const { backlog, silent } = slot.extras;
  backlog.delete(contendedLock);
  if (contendedLock.waiters.size === 0) return;
  if (slot.jobs?.untold.has(contendedLock) && !dismissWaiters(decision, contendedLock, reserve)) {
    backlog.add(contendedLock);
    return;
  }
  if (contendedLock.delay !== 0) {
    if (claims.freeAt(contendedLock.delay) > now) return;
    if (effects.bytesLeft() < reserve + SHORT_EFFECT_BYTES_MAX) backlog.add(contendedLock);
    else finishDelay(decision, contendedLock.delay);
  }
  // The index skips the waiters that may be passed. If one of them has expired, its timer removes it.
  const index = contendedLock.queueIndex;
  let reserved = 0;
  for (const row of index?.blockingWaiters() ?? contendedLock.waiters) {
    if (effects.bytesLeft() < reserve + SHORT_EFFECT_BYTES_MAX + JOB_EFFECT_BYTES_MAX) {
      backlog.add(contendedLock);
      return;
    }
    if (claims.freeAt(row) <= now && row !== decision.ownWaiter) {
      expireWaiter(decision, row);
      continue;
    }
    const stub = claims.stub(row);
    if (stub !== 0 && claims.freeAt(stub) <= now) {
      closeWithClaims(decision, stub, EndReason.expired);
      continue;
    }
    if (!silent.has(row)) {
      const verdict = checkWaiter(slot, contendedLock, row, index?.reservedBefore(row) ?? reserved);
      if (verdict === BLOCKED) return;
      if (verdict === GRANTED) {
        grant(decision, row);
        continue;
      }
      reserved += claims.permits(row);
    }
    if (indexBeforePassing(slot, contendedLock)) return grantWaiting(decision, contendedLock, reserve);
  }
}

/** A firing of this lock has succeeded: ends the waits for it, and then grants the lock if it is free. */
export function tellOfSuccess(decision: Decision, contendedLock: ContendedLock | undefined): void {
  if (contendedLock === undefined) return;
  const { succeededFiring } = decision;
  if (succeededFiring !== undefined) contendedLock.queueIndex?.succeeded(succeededFiring);
  decision.slot.jobTable().untold.add(contendedLock);
  grantWaiting(decision, contendedLock, 0);
}

/** Returns false if the entry is full before all waiters for firings that have succeeded were told. */
function dismissWaiters(decision: Decision, contendedLock: ContendedLock, reserve: number): boolean {
  const unchecked = indexOf(decision.slot, contendedLock)?.unchecked;
  for (const row of unchecked ?? contendedLock.waiters) {
    if (!waitsForSuccess(decision, row)) unchecked?.delete(row);
    else if (decision.effects.bytesLeft() < reserve + SHORT_EFFECT_BYTES_MAX) return false;
    else leaveQueue(decision, row, WithdrawReason.cancelled, 'already_succeeded');
  }
  decision.slot.jobTable().untold.delete(contendedLock);
  return true;
}

const BLOCKED = 0;
/** The waiter is detached and keeps its position. Later waiters may still be granted. */
const SKIPPED = 1;
const GRANTED = 2;

function checkWaiter(
  { claims, extras }: Slot,
  contendedLock: ContendedLock,
  row: number,
  reserved: number,
): number {
  const held = contendedLock.holders.size;
  const isAttached = extras.attached.has(row);
  switch (claims.mode(row)) {
    case Mode.exclusive:
      return isAttached && held + reserved === 0 ? GRANTED : BLOCKED;
    case Mode.shared:
      if (held >= LIMITS.holdersMax || (held > 0 && claims.mode(contendedLock.oldestRow()) !== Mode.shared))
        return BLOCKED;
      return isAttached ? GRANTED : SKIPPED;
    default:
      if (contendedLock.heldPermits + reserved + claims.permits(row) > claims.limit(row)) return BLOCKED;
      return isAttached ? GRANTED : SKIPPED;
  }
}

function grant(decision: Decision, row: number): void {
  const { slot, effects, observer, now } = decision;
  const waiter = slot.extras.attached.get(row)!;
  const number = decision.nextNumber();
  effects.promoted(slot, row);
  promote(slot, row, number);
  if (waiter.firing !== undefined) beginFiring(decision, row, waiter.firing);
  slot.extras.attached.delete(row);
  if (slot.claims.hasOwnTime(row)) slot.claims.disarm(row);
  else slot.claims.setGrantedAt(row, now);
  listen(slot, row, waiter);
  decision.notifyWatchers(row);
  if (row !== decision.ownWaiter) observer.granted(slot, row, waiter);
}

/** Starts the grace period in which the waiter keeps its position without a client. */
export function detachWaiter(slot: Slot, row: number, graceUntil: number, observer: MachineObserver): void {
  slot.extras.attached.delete(row);
  slot.contendedLockOf(row)?.queueIndex?.update(row);
  const until = Math.min(graceUntil, slot.claims.freeAt(row));
  slot.claims.setFreeAt(row, until);
  observer.scheduleExpiry(slot, row, until);
}

/** Detaches all waiters of a slot that this worker stops serving. Their times don't change. */
export function detachAll({ extras }: Slot): void {
  for (const row of extras.attached.keys()) extras.contendedLocks.get(row)!.queueIndex = undefined;
  extras.attached.clear();
}

/** Lets later waiters pass this one. If it is detached, its grace period starts again. */
export function markSilent({ claims, extras }: Slot, row: number, now: number): void {
  extras.silent.add(row);
  extras.contendedLocks.get(row)!.queueIndex?.update(row);
  claims.setFlags(row, claims.flags(row) | RowFlag.extras);
  if (!extras.attached.has(row)) claims.setFreeAt(row, now + LIMITS.reattachMs);
}

/** Removes a waiter whose wait timed out, or whose client did not reattach within the grace period. */
export function expireWaiter(decision: Decision, row: number): void {
  if (decision.slot.extras.attached.has(row))
    leaveQueue(decision, row, WithdrawReason.timedOut, 'wait_timeout');
  else leaveQueue(decision, row, WithdrawReason.lost, 'wait_timeout');
}

/** @param adminOp has the principal and the reason for the audit trail */
export function leaveQueue(
  decision: Decision,
  row: number,
  reason: WithdrawReason,
  code: ErrorCode,
  adminOp?: Op,
): void {
  const { slot, effects, observer, now } = decision;
  const waiter = slot.extras.attached.get(row);
  decision.nextNumber();
  effects.withdrawn(slot, row, reason, true, adminOp);
  decision.notifyWatchers(row);
  if (waiter !== undefined) observer.rejected(slot, waiter, code, row);
  withdraw(slot, row, reason === WithdrawReason.released, now);
}

export function finishDelay(decision: Decision, row: number): void {
  decision.nextNumber();
  decision.effects.ended(decision.slot, row, EndReason.expired);
  endDelay(decision.slot, row);
}

/** Up to this many holders all hear of every waiter. */
export const ALWAYS_TOLD_HOLDERS_MAX = 8;

/** Sends the event `contended` to the holders, for a new waiter. */
export function announceWaiter(decision: Decision, contendedLock: ContendedLock): void {
  const { slot, observer, now } = decision;
  const { holders } = contendedLock;
  if (holders.size > ALWAYS_TOLD_HOLDERS_MAX) {
    contendedLock.notices ??= new HolderNotices(holders);
    return tellSockets(decision, contendedLock.notices.takeDue(now));
  }
  contendedLock.notices = undefined;
  for (const holder of holders.values()) {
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
