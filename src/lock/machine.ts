/**
 * Decides one op on one slot: a pure function of state, op and `now`. It writes
 * each change as an effect to the journal entry before anybody is told.
 *
 *             granted              released, expired, forced, or session ended
 *    free ────────────► held ─────────────────────────► free, token remembered
 *     ▲                  │ ▲                              │
 *     │                  └─┘ renewed                      ├─ a waiter is next ─► held by it (queue.ts)
 *     └──────────────────────── delay over ◄── delayed ◄──┘ only if not released
 *
 *    held:  unarmed  the grant or renewal is not committed yet: the claim can't expire
 *           armed    the claim expires at `freeAt`
 *           pending  part of an unconfirmed atomic batch: invisible to clients
 *
 * The machine ends expired claims before it decides anything else about their key,
 * so a late timer changes nothing. Reads do this too, so a read never shows a state
 * that is not in the journal.
 *
 * Nearly all ops concern a lock with one exclusive holder and no other feature.
 * This file decides them on a fast path, without the code that other locks need.
 */
import { LIMITS } from '../platform/limits.ts';
import { Kind, type Op, OpFlag } from '../platform/op.ts';
import { acquire } from './acquire.ts';
import { EFFECT_BYTES_MAX, type EffectWriter } from './journal/effects.ts';
import { closeWithClaims, endOneClaim } from './endings.ts';
import { cancel, force, get, heldFor, release, renew, verify } from './claim-ops.ts';
import { Outcome } from './outcome.ts';
import { finishDelay, expireWaiter, grantWaiting } from './queue.ts';
import { EndReason, RowKind } from './table/row-kinds.ts';
import { decideSession } from './sessions.ts';
import type { Slot } from './slot.ts';
import { Decision, listen } from './decision.ts';
import { LostEvent, type MachineObserver } from './machine-observer.ts';

export { heldFor, Outcome };

const MORE_FLAGS = OpFlag.keyed | OpFlag.resumed | OpFlag.newStub;

const decision = new Decision();

/**
 * Decides an op of this slot. `effects` must have room for EFFECT_BYTES_MAX. If
 * `slot.hasBacklog` afterwards, call `grantBacklog`.
 *
 * @param now monotonic ms, never less than in an earlier call
 */
export function apply(
  slot: Slot,
  op: Op,
  now: number,
  effects: EffectWriter,
  out: Outcome,
  observer: MachineObserver,
): void {
  out.reset();
  const { claims } = slot;
  let row = claims.find(op.bytes, op.keyAt, op.keyLength, op.hash | 0);
  if (
    op.kind > Kind.verify ||
    (op.flags & MORE_FLAGS) !== 0 ||
    (op.kind === Kind.acquire && !isBare(op)) ||
    (row !== 0 && !claims.isBare(row)) ||
    slot.isWatchedKey(op.bytes, op.keyAt, op.keyLength)
  )
    return decide(slot, row, op, now, effects, out, observer);
  // Fast path: one exclusive claim at most, and no other client than its holder to notify.
  if (row !== 0 && claims.ownFreeAt(row) <= now) {
    expirePlain(slot, row, now, effects, observer);
    out.changed = true;
    row = 0;
  }
  switch (op.kind) {
    case Kind.acquire:
      return acquirePlain(slot, row, op, now, effects, out);
    case Kind.renew:
      return renewPlain(slot, row, op, effects, out);
    case Kind.release:
      return releasePlain(slot, row, op, now, effects, out);
    case Kind.get:
      out.status = 200;
      out.holders = row === 0 ? 0 : 1;
      if (row !== 0) out.setClaim(claims, row);
      return;
    default:
      return verifyPlain(slot, row, op, out);
  }
}

/** An acquire of an exclusive claim, without any other option. It may have a principal. */
function isBare(op: Op): boolean {
  return !op.hasOptions && (op.sessionLength | op.batchLength) === 0;
}

/** The op has the claim's token and its principal. */
function hasTokenAndPrincipal({ claims }: Slot, row: number, op: Op): boolean {
  return (
    row !== 0 &&
    claims.hasToken(row, op.bytes, op.tokenAt, op.tokenLength) &&
    claims.hasPrincipal(row, op.bytes, op.principalAt, op.principalLength)
  );
}

/** Decides everything that the fast path can't. */
function decide(
  slot: Slot,
  row: number,
  op: Op,
  now: number,
  effects: EffectWriter,
  out: Outcome,
  observer: MachineObserver,
): void {
  const before = slot.counter;
  out.hasMore = true;
  decision.begin(slot, now, effects, observer);
  switch (op.kind) {
    case Kind.acquire:
      acquire(decision, row, op, out);
      break;
    case Kind.renew:
      renew(decision, row, op, out);
      break;
    case Kind.release:
      release(decision, row, op, out);
      break;
    case Kind.get:
      get(decision, row, op, out);
      break;
    case Kind.verify:
      verify(decision, row, op, out);
      break;
    case Kind.cancel:
      cancel(decision, row, op, out);
      break;
    case Kind.force:
      force(decision, row, op, out);
      break;
    default:
      if (op.kind < Kind.sessionOpen || op.kind > Kind.confirm)
        throw new RangeError(`unknown op kind ${op.kind}`);
      decideSession(decision, row, op, out);
  }
  out.changed = slot.counter !== before;
}

/**
 * Ends the row if it has expired. `effects` must have room for EFFECT_BYTES_MAX. If
 * `slot.hasBacklog` afterwards, call `grantBacklog`.
 *
 * @returns when to check again (monotonic ms); 0 = the row is gone; Infinity = the
 *   row is unarmed or bound to a stub, and arming the row or the stub sets a new
 *   time
 */
export function expire(
  slot: Slot,
  row: number,
  now: number,
  effects: EffectWriter,
  observer: MachineObserver,
): number {
  const { claims } = slot;
  if (!claims.exists(row)) return 0;
  if (claims.isBare(row) && !slot.isWatchedKey(claims.bytes, claims.keyAt(row), claims.keyLength(row))) {
    const freeAt = claims.ownFreeAt(row);
    if (freeAt > now) return freeAt;
    expirePlain(slot, row, now, effects, observer);
    return 0;
  }
  const kind = claims.kind(row);
  if (!claims.hasOwnTime(row) && kind !== RowKind.waiter) return Infinity;
  const freeAt = claims.freeAt(row);
  if (freeAt > now) return freeAt;
  decision.begin(slot, now, effects, observer);
  const contendedLock = slot.contendedLockOf(row);
  if (kind === RowKind.claim) endOneClaim(decision, row, EndReason.expired);
  else if (kind === RowKind.waiter) expireWaiter(decision, row);
  else if (kind === RowKind.delay) finishDelay(decision, row);
  else closeWithClaims(decision, row, EndReason.expired);
  if (contendedLock !== undefined) grantWaiting(decision, contendedLock, 0);
  return 0;
}

/**
 * Grants locks to waiters that had to be postponed, because the entry was full or a
 * session with many locks ended. Call it while `slot.hasBacklog` and there is room
 * in the entry.
 *
 * @param budget number of locks to check, ≥ 1
 * @returns true if there is more to do
 */
export function grantBacklog(
  slot: Slot,
  now: number,
  effects: EffectWriter,
  observer: MachineObserver,
  budget: number,
): boolean {
  let left = budget;
  decision.begin(slot, now, effects, observer);
  for (const contendedLock of slot.extras.backlog) {
    if (left-- <= 0 || effects.room() < EFFECT_BYTES_MAX) return true;
    grantWaiting(decision, contendedLock, 0);
    if (slot.extras.backlog.has(contendedLock)) return true;
  }
  return false;
}

/**
 * The peer of `connection` is gone. Its waiters keep their places for
 * LIMITS.reattachMs, but are granted nothing unless they come back.
 */
export function detach(slot: Slot, connection: number, now: number, observer: MachineObserver): void {
  if (!slot.hasExtras) return;
  const until = now + LIMITS.reattachMs;
  for (const [row, waiter] of slot.extras.attached) {
    if (waiter.connection !== connection) continue;
    slot.extras.attached.delete(row);
    const sooner = Math.min(until, slot.claims.freeAt(row));
    slot.claims.setFreeAt(row, sooner);
    observer.scheduleExpiry(slot, row, sooner);
  }
}

// ---- fast path: one exclusive holder

function acquirePlain(
  slot: Slot,
  row: number,
  op: Op,
  now: number,
  effects: EffectWriter,
  out: Outcome,
): void {
  const { claims } = slot;
  if (row !== 0 && claims.hasToken(row, op.bytes, op.tokenAt, op.tokenLength)) {
    if (!claims.hasPrincipal(row, op.bytes, op.principalAt, op.principalLength))
      return out.reject('idempotency_mismatch');
    listen(slot, row, op);
    out.status = 200;
    out.setClaim(claims, row);
    return;
  }
  if (slot.hasEnded(op.hash | 0, op.bytes, op.tokenAt, op.tokenLength, now)) return out.reject('not_held');
  if (row !== 0) {
    out.reject('lock_held');
    out.setClaim(claims, row);
    return;
  }
  if (slot.sizeBytes >= LIMITS.slotBytesMax) return out.reject('overloaded');
  slot.counter++;
  const granted = claims.insert(op, slot.counter, op.ttlMs === 0 ? LIMITS.ttlMsDefault : op.ttlMs);
  claims.held++;
  claims.disarm(granted);
  effects.granted(slot, granted);
  listen(slot, granted, op);
  out.status = 201;
  out.armable = true;
  out.changed = true;
  out.setClaim(claims, granted);
}

function renewPlain(slot: Slot, row: number, op: Op, effects: EffectWriter, out: Outcome): void {
  const { claims } = slot;
  if (!hasTokenAndPrincipal(slot, row, op)) return out.reject('not_held');
  const ttlMs = op.ttlMs === 0 ? claims.ttlMs(row) : op.ttlMs;
  const withMetadata = op.metadataLength > 0;
  if (withMetadata || ttlMs !== claims.ttlMs(row) || effects.hasAllRenewals) {
    claims.setTtlMs(row, ttlMs);
    if (withMetadata) claims.setMetadata(row, op.bytes, op.metadataAt, op.metadataLength);
    slot.counter++;
    effects.renewed(slot, row, withMetadata);
    out.changed = true;
  }
  claims.disarm(row);
  listen(slot, row, op);
  out.status = 200;
  out.armable = true;
  out.setClaim(claims, row);
}

function releasePlain(
  slot: Slot,
  row: number,
  op: Op,
  now: number,
  effects: EffectWriter,
  out: Outcome,
): void {
  if (!hasTokenAndPrincipal(slot, row, op)) return out.reject('not_held');
  out.heldMs = heldFor(slot, row, now);
  endPlain(slot, row, EndReason.released, now, effects);
  out.status = 204;
  out.changed = true;
}

function verifyPlain(slot: Slot, row: number, op: Op, out: Outcome): void {
  const { claims } = slot;
  out.status = 200;
  if (row === 0) return;
  out.current =
    op.fencingToken > 0 ? claims.fencingToken(row) === op.fencingToken : hasTokenAndPrincipal(slot, row, op);
  if (out.current) out.setClaim(claims, row);
}

function expirePlain(
  slot: Slot,
  row: number,
  now: number,
  effects: EffectWriter,
  observer: MachineObserver,
): void {
  const listener = slot.claims.listener(row);
  if (listener !== undefined) observer.lost(slot, row, listener, LostEvent.expired);
  endPlain(slot, row, EndReason.expired, now, effects);
}

function endPlain(slot: Slot, row: number, reason: EndReason, now: number, effects: EffectWriter): void {
  const { claims } = slot;
  slot.counter++;
  effects.ended(slot, row, reason);
  slot.rememberToken(row, now);
  claims.held--;
  claims.remove(row);
}
