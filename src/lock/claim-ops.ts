/**
 * Ops on existing claims, in all their forms: renew, adopt, downgrade, release, get, verify,
 * cancel and force. A token is valid only together with its principal (`isOpenTo`).
 */
import { LIMITS } from '../platform/limits.ts';
import { KindFlag, Mode, type Op } from '../platform/op.ts';
import { reportLock } from './acquire.ts';
import { mayEndEarly } from './early-release.ts';
import { endOneClaim, endExpiredClaim, applyClaimEnd } from './endings.ts';
import { endFiring, reportedBy, reportLate } from './firings.ts';
import { OWN_BYTES_MAX } from './journal/effects.ts';
import { countHolders, holdersOf } from './lock-view.ts';
import type { Outcome } from './outcome.ts';
import { detachWaiter, grantWaiting, leaveQueue, markSilent, tellOfSuccess } from './queue.ts';
import { heldSince } from './held-time.ts';
import { EndReason, RowKind, WithdrawReason } from './table/row-kinds.ts';
import { mustRememberToken } from './table/rows.ts';
import { endExpired } from './end-expired.ts';
import type { Slot } from './slot.ts';
import { addRow, findToken, makeShared, recordAllForced, replaceToken, withdraw } from './transitions.ts';
import { type Decision, listen } from './decision.ts';

export function renew(decision: Decision, found: number, op: Op, out: Outcome): void {
  const { claims } = decision.slot;
  const row = findByToken(decision, found, op);
  if (row === 0 || claims.kind(row) !== RowKind.claim || claims.isPending(row)) return out.reject('not_held');
  if (claims.stub(row) !== 0) return out.reject('session_bound');
  renewRow(decision, row, op);
  if (op.metadataLength > 0) decision.notifyWatchers(row);
  restartTtl(decision, row, op, out);
}

function restartTtl({ slot }: Decision, row: number, op: Op, out: Outcome): void {
  slot.claims.disarm(row);
  listen(slot, row, op);
  out.status = 200;
  out.armable = true;
  out.setClaim(slot.claims, row);
}

/**
 * Replaces the token of a claim and renews it, so of several ops with the same old token only the first succeeds. A
 * retry finds the new token. It leaves the TTL alone, which the adopter may have changed since.
 *
 * The op has the new token in the place of an owner, and the adopter's owner in the place of metadata.
 */
export function adopt(decision: Decision, found: number, op: Op, out: Outcome): void {
  const { slot, effects, now } = decision;
  const { claims } = slot;
  const { bytes, ownerAt: newAt, ownerLength: newLength } = op;
  const old = findByToken(decision, found, op);
  const lock = claims.find(bytes, op.keyAt, op.keyLength, op.hash | 0);
  const adopted = findToken(slot, lock, bytes, newAt, newLength);
  if (old !== 0 && adopted !== 0) return out.reject('idempotency_mismatch');
  const isRetry = adopted !== 0 && claims.isOpenTo(adopted, op);
  const row = visibleHolder(slot, isRetry ? endIfExpired(decision, adopted) : old)[0];
  if (row === undefined) return out.reject('not_held');
  if (claims.stub(row) !== 0) return out.reject('session_bound');
  if (isRetry) return restartTtl(decision, row, op, out);
  // The adopter has given up, and its release has overtaken this op.
  if (slot.hasEnded(op.hash | 0, bytes, newAt, newLength, now)) return out.reject('not_held');
  decision.nextNumber();
  const adopter = bytes.subarray(op.metadataAt, op.metadataAt + op.metadataLength);
  const renamed = replaceToken(slot, row, bytes.subarray(newAt, newAt + newLength), adopter, now);
  if (op.ttlMs !== 0) claims.setTtlMs(renamed, op.ttlMs);
  effects.adopted(slot, renamed, adopter.length > 0);
  decision.notifyWatchers(renamed);
  restartTtl(decision, renamed, op, out);
}

/**
 * Sets the TTL, and the metadata if the op has any. Writes an effect if something changes, or if
 * the audit trail records all renewals.
 */
export function renewRow(decision: Decision, row: number, op: Op): void {
  const { slot, effects } = decision;
  const { claims } = slot;
  const ttlMs = op.ttlMs === 0 ? claims.ttlMs(row) : op.ttlMs;
  const withMetadata = op.metadataLength > 0;
  const isAudited = effects.hasAllRenewals && claims.kind(row) === RowKind.claim;
  if (!withMetadata && ttlMs === claims.ttlMs(row) && !isAudited) return;
  effects.saveRow(slot, row);
  claims.setTtlMs(row, ttlMs);
  if (withMetadata) claims.setMetadata(row, op.bytes, op.metadataAt, op.metadataLength);
  decision.nextNumber();
  effects.renewed(slot, row, withMetadata);
}

/**
 * Turns an exclusive claim into a shared one, and admits the shared waiters at the head of the queue.
 * A claim that is shared already stays as it is, so a retry succeeds.
 */
export function downgrade(decision: Decision, found: number, op: Op, out: Outcome): void {
  const { slot, effects } = decision;
  const { claims } = slot;
  const row = visibleHolder(slot, findByToken(decision, found, op))[0];
  if (row === undefined) return out.reject('not_held');
  if (claims.mode(row) === Mode.semaphore) {
    out.reject('mode_conflict');
    return reportLock(decision, row, out);
  }
  out.status = 200;
  out.setClaim(claims, row);
  if (claims.mode(row) === Mode.shared) return;
  effects.saveRow(slot, row);
  makeShared(slot, row);
  decision.nextNumber();
  effects.downgraded(slot, row);
  decision.notifyWatchers(row);
  const contendedLock = slot.contendedLockOf(row);
  if (contendedLock !== undefined) grantWaiting(decision, contendedLock, 0);
}

/** Releases a claim. A waiter leaves the queue. */
export function release(decision: Decision, found: number, op: Op, out: Outcome): void {
  const { slot, now } = decision;
  const { claims } = slot;
  const row = findByToken(decision, found, op);
  const reported = reportedBy(op);
  if (reported !== undefined) return releaseFiring(decision, row, op, reported, out);
  if (row === 0 || claims.isPending(row)) {
    releaseUnknown(decision, row, op);
    return out.reject('not_held');
  }
  const contendedLock = slot.contendedLockOf(row);
  if (claims.kind(row) === RowKind.waiter) {
    out.heldMs = 0;
    leaveQueue(decision, row, WithdrawReason.released, 'cancelled');
  } else {
    out.heldMs = heldFor(slot, row, now);
    const isFiring = slot.jobs?.claimed.has(slot.fencingToken(row)) ?? false;
    out.isEarly = op.isEarly && !isFiring && mayEndEarly(slot.arena, row - slot.arena.base);
    const mustRemember = mustRememberToken(slot.arena, row - slot.arena.base, op.flags, slot.servedFrom);
    endOneClaim(decision, row, EndReason.released, mustRemember);
  }
  if (contendedLock !== undefined) grantWaiting(decision, contendedLock, 0);
  out.status = 204;
}

/** A release with an outcome. Its 204 means that the outcome is recorded. */
function releaseFiring(
  decision: Decision,
  row: number,
  op: Op,
  reported: 'succeeded' | 'failed',
  out: Outcome,
): void {
  const { slot, now } = decision;
  const contendedLock = slot.contendedLockOf(row || slot.find(op.bytes, op.keyAt, op.keyLength, op.hash | 0));
  out.status = 204;
  out.heldMs = 0;
  if (row === 0) {
    if (!reportLate(decision, op, reported)) {
      releaseUnknown(decision, 0, op);
      return out.reject('not_held');
    }
  } else if (slot.jobs?.claimed.has(slot.fencingToken(row))) {
    out.heldMs = heldFor(slot, row, now);
    endFiring(decision, row, reported);
    endOneClaim(decision, row, EndReason.released);
  } else if (slot.kind(row) === RowKind.waiter) {
    leaveQueue(decision, row, WithdrawReason.released, 'cancelled');
    out.reject('not_held');
  } else return out.reject('bad_request');
  if (out.code === 0 && reported === 'succeeded') tellOfSuccess(decision, contendedLock);
  else if (contendedLock !== undefined) grantWaiting(decision, contendedLock, 0);
}

/**
 * A release whose token has no visible claim and no waiter may have overtaken its acquire, which can wait in
 * another process, for a session's slot to join, or for an owner. The caller has given up, so that acquire
 * must not be granted.
 *
 * @param pending the token's claim in an unconfirmed atomic batch, 0 = none. Without it the batch fails
 */
function releaseUnknown(decision: Decision, pending: number, op: Op): void {
  if (op.has(KindFlag.sentOnce)) return;
  const { slot } = decision;
  const contendedLock = slot.contendedLockOf(pending);
  if (pending !== 0) endOneClaim(decision, pending, EndReason.released);
  recordToken(decision, op);
  if (contendedLock !== undefined) grantWaiting(decision, contendedLock, 0);
}

/**
 * Adds the op's token to the ended tokens, even if it is there already: that entry may be about to expire.
 *
 * The token has to survive a takeover, so it is journaled, as a waiter that is queued and released at once.
 * Every version reads these two effects, and then rejects the token too. Clients, watchers and the audit
 * trail never see that waiter.
 */
function recordToken(decision: Decision, op: Op): void {
  const { slot, effects, now } = decision;
  const { claims } = slot;
  const lock = claims.find(op.bytes, op.keyAt, op.keyLength, op.hash | 0);
  // The token belongs to another principal.
  if (findToken(slot, lock, op.bytes, op.tokenAt, op.tokenLength) !== 0) return;
  // A replay rejects a waiter whose mode or limit doesn't fit its lock.
  const oldest = slot.contendedLockOf(lock)?.oldestRow() ?? lock;
  op.mode = oldest === 0 ? Mode.exclusive : claims.mode(oldest);
  op.limit = oldest === 0 ? 0 : claims.limit(oldest);
  const waiter = { kind: RowKind.waiter, number: decision.nextNumber(), ttlMs: LIMITS.ttlMsMin };
  const row = addRow(slot, op, waiter, { keyed: false, stub: 0, batch: 0 }, lock);
  op.clearOptions();
  effects.queued(slot, row, false);
  decision.nextNumber();
  effects.withdrawn(slot, row, WithdrawReason.released, false);
  const wasEnded = slot.hasEnded(op.hash | 0, op.bytes, op.tokenAt, op.tokenLength, now);
  slot.arena.polled!.released(slot, op, wasEnded, now);
  withdraw(slot, row, true, now);
}

export function get(decision: Decision, found: number, op: Op, out: Outcome): void {
  const row = endExpired(decision, found, op);
  out.status = 200;
  reportLock(decision, row, out);
  out.holders = countHolders(decision.slot, row);
}

export function verify(decision: Decision, found: number, op: Op, out: Outcome): void {
  const { slot } = decision;
  const { claims } = slot;
  const row =
    op.wantedFencingToken > 0 ? findByFencingToken(decision, found, op) : findByToken(decision, found, op);
  out.status = 200;
  if (row === 0 || claims.kind(row) !== RowKind.claim || claims.isPending(row)) return;
  out.current = true;
  out.setClaim(claims, row);
}

/**
 * Ends a wait, but never a claim. Depending on the op's flags, the waiter keeps its position. Rejected if
 * another connection or attempt is attached to the waiter.
 */
export function cancel(decision: Decision, found: number, op: Op, out: Outcome): void {
  const { slot } = decision;
  const row = findByToken(decision, found, op);
  if (row === 0 || slot.claims.kind(row) !== RowKind.waiter) return out.reject('not_held');
  const waiter = slot.extras.attached.get(row);
  if (waiter !== undefined && (waiter.connection !== op.connection || waiter.attempt !== op.attempt))
    return out.reject('not_held');
  const contendedLock = slot.extras.contendedLocks.get(row)!;
  const keptUntil = positionKeptUntil(decision, row, op);
  if (op.has(KindFlag.silent)) markSilent(slot, row, decision.now);
  else if (keptUntil <= decision.now) leaveQueue(decision, row, WithdrawReason.cancelled, 'cancelled');
  else if (waiter !== undefined) {
    decision.observer.rejected(slot, waiter, 'cancelled', row);
    detachWaiter(slot, row, keptUntil, decision.observer);
  }
  grantWaiting(decision, contendedLock, 0);
  out.status = 200;
}

/**
 * A disconnect does not cut a grace period short. After a change of owner, the copies of a wait and the closing
 * of the connections that its client has left arrive in any order, so another copy may still be on its way.
 */
function positionKeptUntil({ slot: { claims, extras }, now }: Decision, row: number, op: Op): number {
  if (op.has(KindFlag.detach)) return now + LIMITS.reattachMs;
  if (!op.has(KindFlag.disconnected)) return 0;
  if (extras.silent.has(row)) return now + LIMITS.reattachMs;
  return extras.attached.get(row)?.graceUntil ?? claims.freeAt(row);
}

/**
 * Ends all claims on a lock, or only the one with the given fencing token. Then
 * grants the lock to the next waiters.
 */
export function force(decision: Decision, found: number, op: Op, out: Outcome): void {
  const { slot, effects } = decision;
  const onlyOne = op.wantedFencingToken > 0;
  const row = onlyOne ? findByFencingToken(decision, found, op) : endExpired(decision, found, op);
  const rows = onlyOne ? visibleHolder(slot, row) : [...holdersOf(slot, row)];
  if (rows.length === 0 && onlyOne) return out.reject('not_held');
  out.status = 200;
  out.released = rows.length;
  if (rows.length === 0) return;
  if (onlyOne && op.has(KindFlag.expires)) return expireClaim(decision, row);
  const contendedLock = slot.contendedLockOf(row);
  decision.nextNumber();
  const isRecorded = rows.some((one) => slot.claims.stub(one) !== 0);
  effects.cleared(slot, rows[0], onlyOne, op, isRecorded);
  if (isRecorded) recordAllForced(slot, rows, decision.now);
  for (const holder of rows) applyClaimEnd(decision, holder, EndReason.forced);
  if (contendedLock !== undefined) grantWaiting(decision, contendedLock, 0);
}

function visibleHolder({ claims }: Slot, row: number): number[] {
  return row !== 0 && claims.kind(row) === RowKind.claim && !claims.isPending(row) ? [row] : [];
}

/** How long the claim has been held, in ms. 0 while its grant is not committed yet. */
export function heldFor(slot: Slot, row: number, now: number): number {
  return heldSince(slot.claims.grantedAt(row), now);
}

/** Finds the unexpired holder or waiter with the op's token and principal. 0 = none. */
function findByToken(decision: Decision, found: number, op: Op): number {
  const { slot } = decision;
  const lock = endExpired(decision, found, op);
  const row = findToken(slot, lock, op.bytes, op.tokenAt, op.tokenLength);
  if (row === 0 || !slot.claims.isOpenTo(row, op)) return 0;
  return endIfExpired(decision, row);
}

/** Finds the unexpired claim with the op's fencing token. 0 = none. */
function findByFencingToken(decision: Decision, found: number, op: Op): number {
  const { claims } = decision.slot;
  endExpired(decision, found, op);
  const row = claims.findFenced(op.hash | 0, op.wantedFencingToken);
  if (row === 0 || !claims.hasKey(row, op.bytes, op.keyAt, op.keyLength)) return 0;
  return endIfExpired(decision, row);
}

/**
 * Returns the row, or ends it and returns 0 if it has expired. `endExpired` checks only a limited
 * number of holders, so it may have missed this row.
 */
function endIfExpired(decision: Decision, row: number): number {
  const { slot, now } = decision;
  if (slot.claims.kind(row) !== RowKind.claim || slot.claims.freeAt(row) > now) return row;
  expireClaim(decision, row);
  return 0;
}

function expireClaim(decision: Decision, row: number): void {
  const contendedLock = decision.slot.contendedLockOf(row);
  endExpiredClaim(decision, row);
  if (contendedLock !== undefined) grantWaiting(decision, contendedLock, OWN_BYTES_MAX);
}
