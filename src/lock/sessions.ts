/**
 * Sessions in their own slot, and the stubs of sessions and atomic batches in other
 * slots.
 *
 *   session       opened ── renewed … ──► ended or expired
 *     its slots   pending (joined) ──► active ──the session is widened──► pending
 *   session stub  created with the first claim ── renewed … ──► ended or expired, with all its claims
 *   batch stub    created with the first pending claim ──► confirmed, ended or expired
 *
 * Ops on stubs are sent between processes. The sender checks the session itself first.
 * docs/internals/sessions.md explains narrow and wide sessions.
 */
import { LIMITS } from '../platform/limits.ts';
import { Kind, KindFlag, type Op } from '../platform/op.ts';
import { closeWithClaims } from './endings.ts';
import { renewRow } from './claim-ops.ts';
import { hasLostPrincipal } from './journal/session-labels.ts';
import { JOINED_BYTES_MAX } from './journal/effects.ts';
import type { Outcome } from './outcome.ts';
import { SessionSlot } from './session-state/session-slots.ts';
import { EndReason, RowKind } from './table/row-kinds.ts';
import { boundCount } from './table/stubs.ts';
import { confirmBatch, openStub, setSessionSlot } from './transitions.ts';
import type { Decision } from './decision.ts';

export function decideSession(decision: Decision, found: number, op: Op, out: Outcome): void {
  if (op.kind >= Kind.stubRenew) return decideStub(decision, op, out);
  const { slot } = decision;
  const row = endIfExpired(decision, found);
  if (op.kind === Kind.sessionOpen) return openSession(decision, row, op, out);
  if (row === 0 || !mayUse(decision, row, op)) return out.reject('session_ended');
  out.status = 200;
  out.setClaim(slot.claims, row);
  const slots = slot.extras.sessionSlots.get(row)!;
  slots.serve(slot.servedFrom);
  if (op.kind === Kind.sessionActivate)
    return joinSlot(decision, row, op.joinedSlot, slots.isWide ? SessionSlot.pending : SessionSlot.active);
  if (op.kind === Kind.sessionJoin && !op.has(KindFlag.widens)) {
    out.slotState = slots.get(op.joinedSlot) ?? SessionSlot.pending;
    return joinSlot(decision, row, op.joinedSlot, SessionSlot.pending);
  }
  if (op.kind === Kind.sessionJoin) widen(decision, row, op);
  const { isWide } = slots;
  out.sessionSlots = slots;
  if (isWide) out.sinceIntactMs = Math.max(0, decision.now - slots.intactAt!);
  if (op.kind === Kind.sessionEnd) closeWithClaims(decision, row, EndReason.released);
  if (op.kind !== Kind.sessionRenew) return;
  // A wide session must not outlive its stubs, because it can't tell later that some are missing.
  if (isWide && !op.has(KindFlag.afterStubs)) return;
  if (isWide) slots.intactAt = Math.max(slots.intactAt!, op.earliestReceivedAt);
  slot.claims.disarm(row);
  out.armable = true;
}

/**
 * Joins all slots of a place, of which the op names the highest, and makes the session's active slots pending. The
 * sender has found their stubs. Stops when the entry is full; the response shows how far it got.
 */
function widen(decision: Decision, row: number, op: Op): void {
  const last = op.joinedSlot;
  const { slot, effects } = decision;
  const slots = slot.extras.sessionSlots.get(row)!;
  const wanted: number[] = [];
  for (let of = last - (last % LIMITS.slots); of <= last; of++)
    if (slots.get(of) === undefined) wanted.push(of);
  for (const [of, state] of slots.few) if (state === SessionSlot.active) wanted.push(of);
  if (!slots.isWide) slots.intactAt = op.earliestReceivedAt;
  if (wanted.length > 0) slot.raiseToFloor(effects);
  // Most effects are far shorter than their bound.
  while (wanted.length > 0 && effects.bytesLeft() >= 2 * JOINED_BYTES_MAX) {
    const fitting = wanted.splice(0, Math.floor(effects.bytesLeft() / JOINED_BYTES_MAX) - 1);
    effects.joinedPending(slot, row, fitting);
    for (const of of fitting) slots.set(of, SessionSlot.pending);
  }
}

function openSession(decision: Decision, found: number, op: Op, out: Outcome): void {
  const { slot, effects } = decision;
  const { claims } = slot;
  if (found !== 0) {
    if (!mayUse(decision, found, op)) return out.reject('idempotency_mismatch');
    out.status = 200;
    return out.setClaim(claims, found);
  }
  if (slot.hasEndedStub(op.bytes, op.keyAt, op.keyLength, decision.now)) return out.reject('session_ended');
  if (slot.isFull) return out.reject('overloaded');
  const ttlMs = op.ttlMs === 0 ? LIMITS.ttlMsDefault : op.ttlMs;
  // The parsers repeat the id as the op's token. Only the key is stored, so the row has no token either.
  const { tokenLength } = op;
  op.tokenLength = 0;
  const row = openStub(slot, op, RowKind.session, decision.nextNumber(), ttlMs);
  op.tokenLength = tokenLength;
  effects.opened(slot, row);
  claims.disarm(row);
  out.status = 201;
  out.armable = true;
  out.setClaim(claims, row);
}

/** Records that the session has locks in the slot `of`. An active slot stays active. */
function joinSlot(decision: Decision, row: number, of: number, state: SessionSlot): void {
  const { slot, effects } = decision;
  const before = slot.extras.sessionSlots.get(row)!.get(of);
  if (before === SessionSlot.active || before === state) return;
  decision.nextNumber();
  effects.joined(slot, row, of, state);
  setSessionSlot(slot, row, of, state);
}

// ---- stubs

function decideStub(decision: Decision, op: Op, out: Outcome): void {
  const { slot } = decision;
  const found = endIfExpired(decision, slot.findStub(op.bytes, op.keyAt, op.keyLength));
  const isForeign = found !== 0 && slot.claims.kind(found) === RowKind.stub && !mayUse(decision, found, op);
  const row = isForeign ? 0 : found;
  if (op.kind === Kind.stubEnd) {
    out.status = 200;
    if (row !== 0) out.released = closeWithClaims(decision, row, EndReason.released);
    return;
  }
  if (op.kind === Kind.confirm) return confirm(decision, row, op, out);
  if (row === 0) return out.reject('session_ended');
  renewRow(decision, row, op);
  slot.claims.disarm(row);
  out.status = 200;
  out.armable = true;
  out.setClaim(slot.claims, row);
}

/** Confirms all pending claims that the batch has in this slot. If some are missing, none is confirmed. */
function confirm(decision: Decision, row: number, op: Op, out: Outcome): void {
  const { slot, effects, observer } = decision;
  const { claims } = slot;
  if (row === 0) return out.reject('not_held');
  if (boundCount(slot.arena, row) !== op.claimCount) {
    closeWithClaims(decision, row, EndReason.released);
    return out.reject('not_held');
  }
  decision.nextNumber();
  effects.confirmed(slot, row);
  confirmBatch(slot, row, (claim) => {
    decision.notifyWatchers(claim);
    if (!claims.hasOwnTime(claim)) return;
    claims.disarm(claim);
    observer.needsArming(slot, claim);
  });
  out.status = 200;
}

/** Returns the session or stub, or 0 if it has expired; then it is closed. */
function endIfExpired(decision: Decision, row: number): number {
  const { claims } = decision.slot;
  if (row === 0 || claims.freeAt(row) > decision.now) return row;
  closeWithClaims(decision, row, EndReason.expired);
  return 0;
}

/**
 * A session or its stub belongs to one principal. If an earlier version lost the session's principal, only
 * its length can be compared. The stubs still have the principal, so a stranger who knows the secret id
 * can neither extend nor release the session's locks.
 */
function mayUse({ slot: { claims } }: Decision, row: number, op: Op): boolean {
  if (hasLostPrincipal(claims, row)) return claims.principalLength(row) === op.principalLength;
  return claims.isOpenTo(row, op);
}
