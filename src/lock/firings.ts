/**
 * The rules of firings (table/job-table.ts). A firing's claim is an exclusive claim of the job's lock. Its record
 * changes in the same entry as that claim, so neither is ever committed without the other.
 *
 * The claim has RowFlag.keyed, so its token is remembered long after its end, and the fast path leaves it alone.
 */
import { crc32 } from 'node:zlib';
import { KindFlag, type Op } from '../platform/op.ts';
import type { Decision } from './decision.ts';
import { applyJobChange, type JobChange } from './journal/job-records.ts';
import { type FiringEvent, TrailWhy } from './journal/trail.ts';
import { latin1 } from './latin1.ts';
import type { Slot } from './slot.ts';
import { fingerprintText } from './table/ended-tokens.ts';
import {
  type Firing,
  type FiringOutcome,
  type FiringRecord,
  FIRINGS_RETAINED,
  type Job,
  type JobTable,
  KEEP_MS_DEFAULT,
} from './table/job-table.ts';
import type { WantedFiring } from './waiter.ts';

/** The records of one slot, which its checkpoints and takeovers have to carry. About 250,000 of them. */
const SLOT_STORED_BYTES_MAX = 16 * 2 ** 20;

/**
 * As the room for records fills, new firings are rejected: from 75 % for jobs with over 100 records, from 87.5 % for
 * new jobs, and at 100 % for all. The jobs that probably fill it thus stop first.
 */
export const FULLNESS_MAX = { longHistory: 3 / 4, newJob: 7 / 8, other: 1 } as const;

type Ending = Exclude<FiringOutcome, 'running'>;

export function jobKeyOf(op: Op): string {
  return latin1(op.bytes, op.keyAt, op.keyLength);
}

export function wantedBy(op: Op): WantedFiring {
  return { key: latin1(op.bytes, op.firingAt, op.firingLength), keepMs: op.keepMs };
}

/** The record of the firing that the op names. */
export function firingOf({ jobs }: Slot, op: Op, now: number): Firing | undefined {
  return jobs?.find(jobKeyOf(op), wantedBy(op).key, now);
}

export function hasSucceeded(slot: Slot, op: Op, now: number): boolean {
  return op.hasFiring && firingOf(slot, op, now)?.outcome === 'succeeded';
}

/** Whether the attached waiter in `row` waits for a firing that has succeeded. */
export function waitsForSuccess({ slot, now }: Decision, row: number): boolean {
  const wanted = slot.extras.attached.get(row)?.firing;
  return (
    wanted !== undefined && slot.jobs?.find(keyOfRow(slot, row), wanted.key, now)?.outcome === 'succeeded'
  );
}

/** How full the slot's own room for records is, from 0 to about 1. */
export function fullnessOf(table: JobTable): number {
  return table.storedBytes / SLOT_STORED_BYTES_MAX;
}

/**
 * Whether the op's firing can be recorded. If not, the rejection is reported. A waiter is checked when it is queued,
 * so its grant never fails.
 */
export function hasRoomFor({ slot: { jobs }, observer }: Decision, op: Op): boolean {
  const job = jobs?.jobs.get(jobKeyOf(op));
  if (job?.find(wantedBy(op).key) !== undefined) return true;
  const fullness = Math.max(observer.jobRoom.fullness(), jobs === undefined ? 0 : fullnessOf(jobs));
  if (fullness < fullnessMaxOf(job)) return true;
  observer.jobRoom.rejected(jobKeyOf(op), fullness);
  return false;
}

function fullnessMaxOf(job: Job | undefined): number {
  if (job === undefined) return FULLNESS_MAX.newJob;
  return job.size > FIRINGS_RETAINED ? FULLNESS_MAX.longHistory : FULLNESS_MAX.other;
}

/** Records the start of an attempt, after the grant of the claim in `row`. */
export function beginFiring(decision: Decision, row: number, { key, keepMs }: WantedFiring): void {
  const { slot, now } = decision;
  const jobKey = keyOfRow(slot, row);
  const claim = slot.fencingToken(row);
  const firing: FiringRecord = {
    key,
    outcome: 'running',
    isSkipped: false,
    owner: latin1(slot.bytes, slot.ownerAt(row), slot.ownerLength(row)),
    attempts: (slot.jobs?.find(jobKey, key, now)?.attempts ?? 0) + 1,
    number: claim,
    startedAt: wallMsOf(decision),
    endedAt: 0,
    keepMs,
    keptUntil: 0,
    fencingToken: claim,
    tokenFingerprint: 0,
  };
  record(decision, jobKey, firing, { why: TrailWhy.started, claim, principal: principalOfRow(slot, row) });
}

/** Records the end of the claim in `row`, if it is a firing's. Call before the row is removed. */
export function endFiring(decision: Decision, row: number, outcome: Ending): void {
  const { slot } = decision;
  const firing = slot.jobs?.claimed.get(slot.fencingToken(row));
  if (firing === undefined) return;
  const principal = principalOfRow(slot, row);
  const tokenFingerprint = fingerprintOf(slot.bytes, slot.tokenAt(row), slot.tokenLength(row), principal);
  const unclaimed = { ...firing, fencingToken: 0, tokenFingerprint, endedAt: endTimeOf(decision, firing) };
  // An admin has skipped it meanwhile, and a success is final.
  if (firing.outcome === 'succeeded') return record(decision, firing.job.key, unclaimed, undefined);
  const event = { why: WHY_OF_ENDING[outcome], claim: firing.fencingToken, principal };
  record(decision, firing.job.key, withOutcome(decision, unclaimed, outcome), event);
}

const WHY_OF_ENDING = { succeeded: TrailWhy.succeeded, failed: TrailWhy.failed, lost: TrailWhy.firingLost };

/** The outcome that a release reports. */
export function reportedBy(op: Op): 'succeeded' | 'failed' | undefined {
  if (op.has(KindFlag.succeeded)) return 'succeeded';
  return op.has(KindFlag.failed) ? 'failed' : undefined;
}

/**
 * Decides a release with an outcome whose claim has ended: a retry, or a success that comes after the claim was
 * lost. That success is still true, unless another attempt has begun. Returns whether the outcome is recorded now.
 */
export function reportLate(decision: Decision, op: Op, outcome: 'succeeded' | 'failed'): boolean {
  const principal = latin1(op.bytes, op.principalAt, op.principalLength);
  const wanted = fingerprintOf(op.bytes, op.tokenAt, op.tokenLength, principal);
  const firing = decision.slot.jobs?.jobs.get(jobKeyOf(op))?.findEnded(wanted);
  if (firing === undefined) return false;
  if (firing.outcome !== 'lost' || outcome !== 'succeeded') return firing.outcome === outcome;
  const event = { why: TrailWhy.succeeded, claim: firing.number, principal };
  const late = { ...firing, endedAt: endTimeOf(decision, firing) };
  record(decision, firing.job.key, withOutcome(decision, late, outcome), event);
  return true;
}

/** The record with this outcome. Its keep begins now. */
export function withOutcome(decision: Decision, firing: FiringRecord, outcome: Ending): FiringRecord {
  // The clock shows whole ms, so it may be almost one behind.
  const keptFrom = (decision.slot.jobs?.clockAt(decision.now) ?? 0) + 1;
  return { ...firing, outcome, keptUntil: keptFrom + (firing.keepMs || KEEP_MS_DEFAULT) };
}

/** Stores a record. An event with an outcome also counts for the job, but a skip never hides another's failure. */
export function record(
  decision: Decision,
  key: string,
  firing: FiringRecord,
  event: FiringEvent | undefined,
): void {
  const { slot, observer, now } = decision;
  const isNew = slot.jobs === undefined;
  const table = slot.jobTable();
  if (isNew) table.startClock(now);
  const job = table.jobs.get(key);
  let { lastSuccessAt = 0, failures = 0 } = job ?? {};
  if (event?.why === TrailWhy.succeeded) lastSuccessAt = firing.endedAt;
  else if (event?.why === TrailWhy.failed || event?.why === TrailWhy.firingLost) failures++;
  else if (event?.why === TrailWhy.skipped && (!job?.isFailing || job.latestAttempt?.key === firing.key))
    lastSuccessAt = wallMsOf(decision);
  if (event !== undefined && firing.outcome === 'succeeded') decision.succeededFiring = firing.key;
  const { memoryBytes, storedBytes } = table;
  changeJobs(decision, { kind: 'recorded', job: { key, lastSuccessAt, failures }, firing }, event);
  observer.jobRoom.changed(table.memoryBytes - memoryBytes, table.storedBytes - storedBytes);
}

/** Writes the effect, with the running time until now, and applies it. */
export function changeJobs(
  { slot, effects, now }: Pick<Decision, 'slot' | 'effects' | 'now'>,
  change: JobChange,
  event?: FiringEvent,
): void {
  const table = slot.jobTable();
  table.advanceClock(now);
  slot.raiseToFloor(effects);
  slot.counter++;
  effects.jobsChanged(slot, change, event);
  applyJobChange(table, change);
}

export function wallMsOf({ observer }: Decision): number {
  return Math.max(1, Math.floor(observer.wallMs()));
}

export function endTimeOf(decision: Decision, { startedAt }: FiringRecord): number {
  return Math.max(startedAt, wallMsOf(decision));
}

function keyOfRow(slot: Slot, row: number): string {
  return latin1(slot.bytes, slot.keyAt(row), slot.keyLength(row));
}

function principalOfRow(slot: Slot, row: number): string {
  return latin1(slot.bytes, slot.principalAt(row), slot.principalLength(row));
}

/** 52 bits, never 0. It is stored, so it must never change. */
function fingerprintOf(bytes: Uint8Array, tokenAt: number, tokenLength: number, principal: string): number {
  return (
    Number.parseInt(fingerprintText(crc32(principal) | 0, bytes, tokenAt, tokenLength).slice(0, 13), 16) || 1
  );
}
