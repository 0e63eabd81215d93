/**
 * Decides an acquire that may have a mode, a wait, a session, a batch or a
 * principal. The steps, in this order:
 *
 * 1. End the claims that have expired.
 * 2. If the token is known, the request is a retry.
 *    Otherwise reject a firing that has succeeded, or that can't be recorded.
 * 3. Reject a token whose claim has ended, or whose release came first, unless its caller is polling.
 * 4. Reject the op if the lock is in use with another mode or limit.
 * 5. Otherwise grant, queue or reject it.
 */
import { LIMITS } from '../platform/limits.ts';
import { KindFlag, type Op, STUB_KEY } from '../platform/op.ts';

import { findBindings, createBindings, canBind, stubKey } from './session-binding.ts';
import { delayLeftMs, oldestHolder } from './lock-view.ts';
import type { Outcome } from './outcome.ts';
import { announceWaiter, grantWaiting, isGrantable, leaveQueue, positionOf } from './queue.ts';
import { RowFlag, RowKind, WithdrawReason } from './table/row-kinds.ts';
import { endExpired } from './end-expired.ts';
import { beginFiring, hasRoomFor, hasSucceeded, wantedBy } from './firings.ts';
import { addRow, findToken, matchesMode } from './transitions.ts';
import { type Decision, listen } from './decision.ts';

export function acquire(decision: Decision, found: number, op: Op, out: Outcome): void {
  const { slot, now } = decision;
  const first = findBindings(decision, op)
    ? slot.claims.find(op.bytes, op.keyAt, op.keyLength, op.hash | 0)
    : found;
  const row = endExpired(decision, first, op);
  const known = findToken(slot, row, op.bytes, op.tokenAt, op.tokenLength);
  if (known !== 0) return retryAcquire(decision, known, op, out);
  if (op.hasFiring) {
    if (hasSucceeded(slot, op, now)) return out.reject('already_succeeded');
    if (!hasRoomFor(decision, op)) return out.reject('quota_exceeded');
  }
  if (slot.hasEnded(op.hash | 0, op.bytes, op.tokenAt, op.tokenLength, now))
    return acquireEnded(decision, row, op, out);
  acquireNew(decision, row, op, out);
}

/** Decides an acquire whose token has ended. See table/polled-tokens.ts. */
function acquireEnded(decision: Decision, row: number, op: Op, out: Outcome): void {
  const { slot, now } = decision;
  const polled = slot.arena.polled!.find(slot, op, now);
  if (polled === undefined) return out.reject('not_held');
  // If the lock is busy, a polling caller expects to hear that, and nobody reads the response to a late copy.
  const reportsBusy = !polled.mayHaveHadClaim && op.waitMs === 0 && !isGrantable(slot, row, op);
  if (!polled.accepts(op) && !reportsBusy) return out.reject('not_held');
  acquireNew(decision, row, op, out);
  if (out.code === 0) polled.claimed();
}

function acquireNew(decision: Decision, row: number, op: Op, out: Outcome): void {
  const { slot } = decision;
  const contendedLock = slot.contendedLockOf(row);
  const isUsed = row !== 0 && (contendedLock?.isUsed ?? true);
  if (isUsed && !matchesMode(slot, contendedLock?.oldestRow() ?? row, op.mode, op.limit)) {
    out.reject('mode_conflict');
    return reportLock(decision, row, out);
  }
  if (!canBind(decision, op, out)) return;
  if (isGrantable(slot, row, op)) {
    if ((contendedLock?.holders.size ?? 0) >= LIMITS.holdersMax) return out.reject('quota_exceeded');
    if (slot.isFull) return out.reject('overloaded');
    return grantNew(decision, op, out);
  }
  if (op.waitMs > 0 && op.batchLength === 0) return queueNew(decision, row, op, out);
  out.reject('lock_held');
  reportLock(decision, row, out);
}

/** Reports the state of a lock: its mode and limit, its oldest holder, and the number of waiters. */
export function reportLock({ slot, now }: Decision, row: number, out: Outcome): void {
  if (row === 0) return;
  const { claims } = slot;
  const contendedLock = slot.contendedLockOf(row);
  const oldest = oldestHolder(slot, row);
  if (oldest !== 0) out.setClaim(claims, oldest);
  out.queueLength = contendedLock?.waiters.size ?? 0;
  if (contendedLock !== undefined) out.retryAfterMs = delayLeftMs(slot, row, now);
  if (contendedLock !== undefined && !contendedLock.isUsed) return;
  const eldest = oldest || (contendedLock?.oldestRow() ?? row);
  out.mode = claims.mode(eldest);
  out.limit = claims.limit(eldest);
}

/** Decides an acquire whose token already belongs to a holder or a waiter. */
function retryAcquire(decision: Decision, row: number, op: Op, out: Outcome): void {
  const { slot } = decision;
  const { claims } = slot;
  if (
    !claims.isOpenTo(row, op) ||
    claims.mode(row) !== op.mode ||
    !claims.hasOptionsOf(row, op) ||
    !hasSameSession(decision, row, op) ||
    hasOtherOwner(decision, row, op) ||
    hasOtherFiring(decision, row, op)
  )
    return out.reject('idempotency_mismatch');
  markResent(decision, row);
  if (claims.kind(row) === RowKind.waiter) {
    if (hasSucceeded(slot, op, decision.now)) return dismiss(decision, row, out);
    if (op.waitMs > 0) return reattach(decision, row, op, out);
  } else if (!claims.isPending(row)) {
    listen(slot, row, op);
    out.status = 200;
    return out.setClaim(claims, row);
  }
  out.reject('lock_held');
  reportLock(decision, row, out);
}

/**
 * Unlike a lock token, the same Idempotency-Key may be chosen by two clients. Without API keys,
 * only their owner labels distinguish them.
 */
function hasOtherOwner({ slot }: Decision, row: number, op: Op): boolean {
  const isKeyed = op.has(KindFlag.keyed);
  return isKeyed && !slot.claims.hasOwner(row, op.bytes, op.ownerAt, op.ownerLength);
}

/** The firing of a detached waiter is unknown, so its retry may name any. */
function hasOtherFiring({ slot }: Decision, row: number, op: Op): boolean {
  if ((slot.flags(row) & RowFlag.keyed) === 0) return op.hasFiring;
  const key = op.hasFiring ? wantedBy(op).key : undefined;
  if (slot.kind(row) === RowKind.claim) return slot.jobs?.claimed.get(slot.fencingToken(row))?.key !== key;
  const waiter = slot.extras.attached.get(row);
  return waiter !== undefined && waiter.firing?.key !== key;
}

/** Ends the wait of a client that was away when its firing succeeded. */
function dismiss(decision: Decision, row: number, out: Outcome): void {
  const contendedLock = decision.slot.extras.contendedLocks.get(row)!;
  leaveQueue(decision, row, WithdrawReason.cancelled, 'already_succeeded');
  grantWaiting(decision, contendedLock, 0);
  out.reject('already_succeeded');
}

function hasSameSession({ slot }: Decision, row: number, op: Op): boolean {
  const { claims } = slot;
  const stub = claims.stub(row);
  if (stub === 0) return op.sessionLength === 0;
  const source = stubKey(op, STUB_KEY, op.sessionAt, op.sessionLength);
  return claims.hasKey(stub, source.bytes, 0, source.keyLength);
}

/**
 * Attaches a client to an existing waiter: the client reconnected, or another request
 * uses the same token. A detached waiter could not be granted the lock; it can be
 * granted now.
 */
function reattach(decision: Decision, row: number, op: Op, out: Outcome): void {
  const { slot, observer } = decision;
  const { claims } = slot;
  const before = slot.extras.attached.get(row);
  if (before !== undefined && (before.connection !== op.connection || before.attempt !== op.attempt))
    observer.rejected(slot, before, 'cancelled', row);
  startWaiting(decision, row, op, before?.graceUntil ?? claims.freeAt(row));
  decision.ownWaiter = row;
  const contendedLock = slot.extras.contendedLocks.get(row)!;
  grantWaiting(decision, contendedLock, 0);
  if (claims.kind(row) === RowKind.waiter) {
    out.queued = positionOf(slot, contendedLock, row);
    return;
  }
  out.status = 201;
  out.armable = claims.hasOwnTime(row);
  out.setClaim(claims, row);
}

function startWaiting(decision: Decision, row: number, op: Op, graceUntil: number): void {
  const { connection, attempt, id, flags, origin, receivedAt, waitMs } = op;
  const until = receivedAt + waitMs;
  const firing = op.hasFiring ? wantedBy(op) : undefined;
  const isStandby = op.isStandby || op.hasFiring;
  decision.attach(row, { connection, attempt, id, flags, origin, receivedAt, graceUntil, firing, isStandby });
  decision.slot.claims.setFreeAt(row, until);
  decision.observer.scheduleExpiry(decision.slot, row, until);
}

function grantNew(decision: Decision, op: Op, out: Outcome): void {
  const { slot, effects, now } = decision;
  const { claims } = slot;
  const row = addNewRow(decision, op, RowKind.claim);
  effects.granted(slot, row);
  if (op.hasFiring) beginFiring(decision, row, wantedBy(op));
  out.armable = claims.hasOwnTime(row);
  if (out.armable) claims.disarm(row);
  else claims.setGrantedAt(row, now);
  listen(slot, row, op);
  decision.notifyWatchers(row);
  out.status = 201;
  out.setClaim(claims, row);
}

function queueNew(decision: Decision, lock: number, op: Op, out: Outcome): void {
  const { slot, effects } = decision;
  const waiters = slot.contendedLockOf(lock)?.waiters.size ?? 0;
  if (waiters >= LIMITS.waitersMax) {
    out.reject('queue_full');
    return reportLock(decision, lock, out);
  }
  if (slot.isFull) return out.reject('overloaded');
  const row = addNewRow(decision, op, RowKind.waiter);
  effects.queued(slot, row);
  slot.setGrantedAt(row, op.receivedAt);
  startWaiting(decision, row, op, 0);
  decision.notifyWatchers(row);
  out.queued = waiters + 1;
  announceWaiter(decision, slot.extras.contendedLocks.get(row)!);
}

/** Adds the row of a claim or waiter. First creates the session stub or batch stub that it needs. */
function addNewRow(decision: Decision, op: Op, kind: typeof RowKind.claim | typeof RowKind.waiter): number {
  const { slot } = decision;
  const { claims } = slot;
  const ownMs = op.ttlMs === 0 ? LIMITS.ttlMsDefault : op.ttlMs;
  const { stub, batch } = createBindings(decision, op, ownMs);
  const ttlMs = stub === 0 ? ownMs : claims.ttlMs(stub);
  const keyed = op.has(KindFlag.keyed) || op.hasFiring;
  const row = addRow(slot, op, { kind, number: decision.nextNumber(), ttlMs }, { keyed, stub, batch });
  // The front retries the steps of an atomic batch without flagging them.
  if (op.has(KindFlag.resumed) || batch !== 0) markResent(decision, row);
  return row;
}

function markResent({ slot: { claims } }: Decision, row: number): void {
  claims.setFlags(row, claims.flags(row) | RowFlag.resent);
}
