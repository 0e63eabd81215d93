/**
 * Decides one op on one slot: a pure function of state, op and `now`. It writes
 * each change as an effect to the journal entry before any client learns of it.
 *
 *             granted              released, expired, forced, or session ended
 *    free ────────────► held ─────────────────────────► free, token remembered
 *     ▲                  │ ▲                              │
 *     │                  └─┘ renewed, downgraded, adopted ├─ a waiter is next ─► held by it (queue.ts)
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
 * This is the general path, which decides every op. The worker decides the most common
 * cases itself, with the same results (worker/ops/fast-path/fast-path.ts).
 */
import { LIMITS } from '../platform/limits.ts';
import { Kind, type Op } from '../platform/op.ts';
import { acquire } from './acquire.ts';
import { EFFECT_BYTES_MAX, type EffectWriter } from './journal/effects.ts';
import { endExpired } from './end-expired.ts';
import { closeWithClaims, endOneClaim } from './endings.ts';
import { cancelWait } from './cancel-wait.ts';
import { adopt, cancel, downgrade, force, get, heldFor, release, renew, verify } from './claim-ops.ts';
import { resetFiring, skipFiring } from './job-ops.ts';
import { Outcome } from './outcome.ts';
import { detachWaiter, finishDelay, expireWaiter, grantWaiting } from './queue.ts';
import { EndReason, RowKind } from './table/row-kinds.ts';
import { sessionFingerprint } from './table/ended-tokens.ts';
import { decideSession } from './sessions.ts';
import type { Slot } from './slot.ts';
import { Decision } from './decision.ts';
import type { MachineObserver } from './machine-observer.ts';

export { heldFor, Outcome };

const decision = new Decision();

/**
 * Decides an op of this slot. `effects` must have space for EFFECT_BYTES_MAX. If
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
  const row = slot.claims.find(op.bytes, op.keyAt, op.keyLength, op.hash | 0);
  const before = slot.counter;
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
    case Kind.downgrade:
      downgrade(decision, row, op, out);
      break;
    case Kind.adopt:
      adopt(decision, row, op, out);
      break;
    case Kind.get:
      get(decision, row, op, out);
      break;
    case Kind.jobGet:
      // The page of firings shows an expired attempt as lost.
      endExpired(decision, row, op);
      out.status = 200;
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
    case Kind.cancelWait:
      cancelWait(decision, row, op, out);
      break;
    case Kind.jobReset:
      resetFiring(decision, row, op, out);
      break;
    case Kind.jobSkip:
      skipFiring(decision, row, op, out);
      break;
    default:
      if (op.kind < Kind.sessionOpen || op.kind > Kind.confirm)
        throw new RangeError(`unknown op kind ${op.kind}`);
      decideSession(decision, row, op, out);
  }
  out.changed = slot.counter !== before;
}

/**
 * Ends the row if it has expired. `effects` must have space for EFFECT_BYTES_MAX. If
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
  const kind = claims.kind(row);
  if (!claims.hasOwnTime(row) && kind !== RowKind.waiter) return Infinity;
  // A wide session's deadline gives its stubs timers when it passes.
  if ((slot.arena.deadlineOf(row - slot.arena.base)?.freeAt ?? now) > now) return Infinity;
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
 * Makes grants that were postponed because the entry was full or a session with many locks ended.
 * Call it while `slot.hasBacklog` and the entry has space.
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
    if (left-- <= 0 || effects.bytesLeft() < EFFECT_BYTES_MAX) return true;
    grantWaiting(decision, contendedLock, 0);
    if (slot.extras.backlog.has(contendedLock)) return true;
  }
  return false;
}

/** Forgets that claims have expired with the stub whose key the op has. `effects` must have space for EFFECT_BYTES_MAX. */
export function forgetExpiry(slot: Slot, { bytes, keyAt, keyLength }: Op, effects: EffectWriter): void {
  const fingerprint = sessionFingerprint(bytes, keyAt, keyLength);
  slot.raiseToFloor(effects);
  slot.counter++;
  effects.forgotten(slot, fingerprint);
  slot.losses?.forgetExpired(fingerprint);
}

/**
 * `connection` has closed. Its waiters keep their positions for LIMITS.reattachMs, but are granted
 * nothing unless their clients reattach.
 */
export function detach(slot: Slot, connection: number, now: number, observer: MachineObserver): void {
  if (!slot.hasExtras) return;
  for (const [row, waiter] of slot.extras.attached) {
    if (waiter.connection !== connection) continue;
    detachWaiter(slot, row, now + LIMITS.reattachMs, observer);
  }
}
