/** An admin's ops on one firing. */
import type { Op } from '../platform/op.ts';
import { reportLock } from './acquire.ts';
import type { Decision } from './decision.ts';
import { endExpired } from './end-expired.ts';
import {
  changeJobs,
  endTimeOf,
  firingOf,
  hasRoomFor,
  jobKeyOf,
  record,
  wallMsOf,
  wantedBy,
  withOutcome,
} from './firings.ts';
import { TrailWhy } from './journal/trail.ts';
import { latin1 } from './latin1.ts';
import type { Outcome } from './outcome.ts';
import { tellOfSuccess } from './queue.ts';
import type { FiringRecord } from './table/job-table.ts';

/** Drops the record, so that the firing can run again. */
export function resetFiring(decision: Decision, found: number, op: Op, out: Outcome): void {
  const row = endExpired(decision, found, op);
  const firing = firingOf(decision.slot, op, decision.now);
  if (firing === undefined) return out.reject('not_found');
  if (firing.fencingToken !== 0) {
    out.reject('lock_held');
    return reportLock(decision, row, out);
  }
  const event = { why: TrailWhy.reset, claim: 0, principal: principalOf(op) };
  changeJobs(decision, { kind: 'dropped', jobKey: firing.job.key, key: firing.key }, event);
  decision.observer.jobRoom.changed(0, 0);
  out.status = 204;
}

/** Marks the firing as succeeded, and keeps the owner and times of an attempt. A running attempt keeps the lock. */
export function skipFiring(decision: Decision, found: number, op: Op, out: Outcome): void {
  const { slot, now } = decision;
  const row = endExpired(decision, found, op);
  const known = firingOf(slot, op, now);
  if (!hasRoomFor(decision, op)) return out.reject('quota_exceeded');
  out.status = 204;
  if (known?.outcome === 'succeeded') return;
  const before = known ?? neverRun(decision, op);
  const endedAt = before.endedAt || endTimeOf(decision, before);
  const firing = { ...before, isSkipped: true, endedAt, keepMs: op.keepMs };
  const event = { why: TrailWhy.skipped, claim: 0, principal: principalOf(op) };
  record(decision, jobKeyOf(op), withOutcome(decision, firing, 'succeeded'), event);
  tellOfSuccess(decision, slot.contendedLockOf(row));
}

function neverRun(decision: Decision, op: Op): FiringRecord {
  return {
    ...wantedBy(op),
    outcome: 'running',
    isSkipped: true,
    owner: principalOf(op),
    attempts: 0,
    number: decision.slot.counter + 1,
    startedAt: wallMsOf(decision),
    endedAt: 0,
    keptUntil: 0,
    fencingToken: 0,
    tokenFingerprint: 0,
  };
}

function principalOf(op: Op): string {
  return latin1(op.bytes, op.principalAt, op.principalLength);
}
