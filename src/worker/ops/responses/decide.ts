/**
 * The general path for one op: applies it to the lock machine, encodes the outcome as a response,
 * and records what delivery must fill in when the response is sent.
 */
import { CODES, codeOfWire } from '../../../platform/errors.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { findLock } from '../../../lock/lock-view.ts';
import { apply } from '../../../lock/machine.ts';
import { Outcome } from '../../../lock/outcome.ts';
import type { Slot } from '../../../lock/slot.ts';
import { boundCount } from '../../../lock/table/stubs.ts';
import { Kind, KindFlag, Mode, type Op } from '../../../platform/op.ts';
import {
  OpResponse,
  CLAIM_EXPIRES_AT,
  Event,
  HOLDER_EXPIRES_AT,
  Section,
  STATE_HOLDER_EXPIRES_AT,
  VERDICT_EXPIRES_AT,
  writeResponse,
} from '../../../protocol/binary/response.ts';
import { GrowingBytes } from '../../../protocol/bytes.ts';
import { addSessionSlot, describeWideSlots } from '../../../protocol/binary/session-slots.ts';
import { addForced } from '../../../protocol/binary/trailers.ts';
import type { Activity } from '../activity/activity.ts';
import { renderFirings } from './job-pages.ts';
import { describeClaim, describeDelay, describeHolder, describeClaimEntry, writeLock } from './describe.ts';
import { describeWaiting } from './describe-claims.ts';
import type { EarlyResponses } from './early-responses.ts';
import type { NotificationWriter } from './notification-writer.ts';
import { ResponseFlag, type Round } from './round.ts';
import { recipientOf } from './watches.ts';

/** Rejections because others hold the lock, or wait for it. */
const CONTENTION: ReadonlySet<number> = new Set([
  CODES.lock_held.wire,
  CODES.mode_conflict.wire,
  CODES.queue_full.wire,
]);

const SLOT_FULL = "The memory for this name's slot is full. Nothing was changed; try again later.";

/** What these codes mean if the lock rules return them for an op on a firing. */
const FIRING_REJECTIONS: ReadonlyMap<number, string> = new Map([
  [
    CODES.quota_exceeded.wire,
    'There is no room for the record of this firing, so it must not run. Nothing was changed.',
  ],
  [CODES.not_found.wire, 'This job has no record of a firing with this key.'],
]);
const NO_FIRING = 'Only the claim of a firing has an outcome. The lock is still held.';

const outcome = new Outcome();
const response = new OpResponse();
const detail = new GrowingBytes();
const encoder = new TextEncoder();
/** The last detail. Thousands of ops in a row can be rejected for one reason. */
let explained = { why: '', bytes: new Uint8Array(0) };

/** Offset in the response of the `expiresInMs` to be filled in; 0: there is none. */
let timeAt = 0;

/** `changed`: an effect was written. `slot_full`: none was, and the op was rejected because its slot has no space. */
export type Decided = 'changed' | 'unchanged' | 'slot_full';

/** Decides `op` on its slot, and adds its effects and responses to `notifications.round`. */
export function decide(
  slot: Slot,
  op: Op,
  now: number,
  notifications: NotificationWriter,
  early: EarlyResponses,
): Decided {
  if (op.kind === Kind.watch) {
    notifications.watches.add(slot, op);
    return 'unchanged';
  }
  // A cancel without a token ends a watch.
  if (op.kind === Kind.cancel && op.tokenLength === 0) {
    cancelWatch(slot, op, now, notifications);
    return 'unchanged';
  }
  const { round } = notifications;
  const responsesBefore = round.count;
  notifications.now = now;
  round.effects.begins(op);
  apply(slot, op, now, round.effects, outcome, notifications);
  round.effects.begins(undefined);
  response.id = op.id;
  response.status = outcome.status;
  response.code = outcome.code;
  response.sections = 0;
  timeAt = 0;
  const withWaiters = op.kind === Kind.get && op.has(KindFlag.waiters);
  const isWhole = withWaiters || outcome.holders > 1 || outcome.retryAfterMs > 0;
  if (op.kind === Kind.get && outcome.code === 0 && isWhole) {
    const row = findLock(slot, op.bytes, op.keyAt, op.keyLength, op.hash);
    const waiting = withWaiters ? describeWaiting(slot, row, op, now) : undefined;
    round.add(op, 0, 0, writeLock(round, response, slot, row, now, waiting));
    return decidedOf(outcome);
  }
  let flags: number;
  if (op.kind === Kind.acquire) count(op, notifications.activity);
  if (outcome.queued !== 0) flags = describeWait();
  else if (outcome.code !== 0) {
    flags = describeRejection(slot, op);
    if (outcome.code === CODES.lock_held.wire) notifications.rejectedRequests?.see(op);
  } else flags = describe(slot, op, notifications);
  // A release that grants a waiter is committed at once, and a hot lock has no CPU time to spare for a second response.
  if (outcome.isEarly && round.count === responsesBefore && early.areOn(now)) {
    early.add(round, op.connection, op.id, op.slot, op.receivedAt);
    return decidedOf(outcome);
  }
  const start = writeResponse(round.responses, response);
  if (op.kind === Kind.stubRenew && outcome.code === 0 && op.has(KindFlag.wantsForced))
    addForced(round.responses, start, slot.losses?.forcedOf(outcome.row, now) ?? []);
  const i = round.add(op, outcome.code, flags, start);
  const { row, fencingToken, ttlMs } = outcome;
  if (flags & ResponseFlag.promisesClaim)
    round.setClaim(i, row, fencingToken, ttlMs, slot.claims.promisedUntil(row));
  else round.setRow(i, row, fencingToken, start + timeAt);
  return decidedOf(outcome);
}

function decidedOf({ changed, code }: Outcome): Decided {
  if (changed) return 'changed';
  // The lock rules have no other reason for this code.
  return code === CODES.overloaded.wire ? 'slot_full' : 'unchanged';
}

/** Counts an acquire for the lists of busy locks. Retries and other rejections don't count. */
function count(op: Op, activity: Activity): void {
  if (outcome.status === 201) activity.granted(op);
  else if (outcome.queued !== 0) {
    if (!op.has(KindFlag.resumed)) activity.waited(op);
  } else if (CONTENTION.has(outcome.code)) activity.waited(op);
}

/** Responds to `op` with the error `code`; the op has no effect. `why` is an optional detail message. */
export function reject(round: Round, op: Op, code: number, why = ''): void {
  round.add(op, code, 0, writeRejection(round, op.id, code, why));
}

/** Writes a response with the error `code`. Returns its offset. */
export function writeRejection(round: Round, id: number, code: number, why = ''): number {
  response.id = id;
  response.status = CODES[codeOfWire(code) ?? 'internal'].status;
  response.code = code;
  response.sections = Section.queue;
  response.queueLength = 0;
  response.retryAfterMs = LIMITS.retryAfterMs;
  if (why !== '') explain(why);
  return writeResponse(round.responses, response);
}

function explain(why: string): void {
  if (why !== explained.why) explained = { why, bytes: encoder.encode(why) };
  response.sections |= Section.detail;
  response.detailBytes = explained.bytes;
  response.detailAt = 0;
  response.detailLength = explained.bytes.length;
}

/** Describes an op that succeeded. Returns ResponseFlags. */
function describe(slot: Slot, op: Op, notifications: NotificationWriter): number {
  switch (op.kind) {
    case Kind.acquire:
    case Kind.renew:
    case Kind.downgrade:
    case Kind.adopt:
      return (
        ResponseFlag.hasEffect |
        describeClaim(response, slot, outcome.row, op.flags) |
        (outcome.armable ? ResponseFlag.startsTtl : 0)
      );
    case Kind.get:
      return describeState(slot);
    case Kind.verify:
      return describeVerdict();
    case Kind.release:
      notifications.counters.recordHold(outcome.heldMs);
      return ResponseFlag.hasEffect;
    case Kind.jobGet:
      response.sections = Section.detail;
      response.detailBytes = renderFirings(slot, op, notifications.now);
      response.detailAt = 0;
      response.detailLength = response.detailBytes.length;
      return 0;
    case Kind.jobReset:
    case Kind.jobSkip:
    case Kind.cancel:
    case Kind.cancelWait:
      return ResponseFlag.hasEffect;
    case Kind.force:
    case Kind.stubEnd:
      response.sections = Section.queue;
      response.queueLength = outcome.released;
      response.retryAfterMs = 0;
      return ResponseFlag.hasEffect;
    default:
      return describeSession(slot, op);
  }
}

/** Describes ops on sessions in their own slots, and on their stubs. */
function describeSession(slot: Slot, op: Op): number {
  if (op.kind === Kind.sessionEnd || op.kind === Kind.sessionActivate || op.kind === Kind.confirm)
    return ResponseFlag.hasEffect | describeSlots();
  const isRead = op.kind === Kind.sessionGet || (op.kind === Kind.sessionRenew && !outcome.armable);
  let flags = describeClaim(response, slot, outcome.row, 0);
  // A session has no fencing token: its row's number is only internal.
  response.fencingToken = 0;
  timeAt = CLAIM_EXPIRES_AT;
  if (isRead) {
    flags = ResponseFlag.hasTimes | ResponseFlag.hasWaitedMs;
    response.sections |= Section.labels;
    response.mode = Mode.exclusive;
    response.limit = 0;
    response.ownerBytes = slot.claims.bytes;
    response.ownerAt = slot.claims.ownerAt(outcome.row);
    response.ownerLength = slot.claims.ownerLength(outcome.row);
    response.sessionLength = 0;
  } else {
    flags |= outcome.armable ? ResponseFlag.hasEffect | ResponseFlag.startsTtl : ResponseFlag.hasEffect;
  }
  if (op.kind === Kind.stubRenew) {
    // The number of locks that the session has in this slot.
    response.sections |= Section.queue;
    response.queueLength = boundCount(slot.arena, outcome.row);
    response.retryAfterMs = 0;
  }
  if (op.kind === Kind.sessionJoin && outcome.sessionSlots === undefined) {
    detail.reset();
    detail.ensure(1);
    detail.bytes[0] = outcome.slotState;
    detail.length = 1;
    attachDetail();
  }
  return flags | describeSlots();
}

/** Adds the slots of a session, if the outcome has them. */
function describeSlots(): number {
  const { sessionSlots, sinceIntactMs } = outcome;
  if (sessionSlots === undefined) return 0;
  detail.reset();
  const isWide = sinceIntactMs >= 0;
  if (isWide) describeWideSlots(response, detail, sessionSlots.manyPending!, sinceIntactMs);
  for (const [slot, state] of isWide ? sessionSlots.few : sessionSlots) addSessionSlot(detail, slot, state);
  attachDetail();
  return 0;
}

function attachDetail(): void {
  response.sections |= Section.detail;
  response.detailBytes = detail.bytes;
  response.detailAt = 0;
  response.detailLength = detail.length;
}

/** Describes a request that waits: its position in the queue. */
function describeWait(): number {
  response.status = Event.queued;
  response.code = 0;
  response.sections = Section.queue;
  response.queueLength = outcome.queued;
  response.retryAfterMs = 0;
  return ResponseFlag.isEvent;
}

function describeRejection(slot: Slot, op: Op): number {
  const { code } = outcome;
  response.queueLength = outcome.queueLength;
  response.retryAfterMs = outcome.retryAfterMs || LIMITS.retryAfterMs;
  if (code === CODES.lock_held.wire) {
    timeAt = HOLDER_EXPIRES_AT;
    const flags = describeHolder(response, slot, outcome.row);
    if (outcome.retryAfterMs > 0) describeDelay(response, outcome.retryAfterMs, outcome.row !== 0);
    return flags;
  }
  if (code === CODES.mode_conflict.wire) {
    const flags = outcome.row === 0 ? 0 : describeHolder(response, slot, outcome.row);
    response.sections &= ~Section.queue;
    explain(describeConflict(outcome, op));
    timeAt = HOLDER_EXPIRES_AT;
    return flags;
  }
  if (CODES[codeOfWire(code)!].retryable) response.sections = Section.queue;
  if (code === CODES.overloaded.wire) explain(SLOT_FULL);
  else if (code === CODES.bad_request.wire) explain(NO_FIRING);
  else if (op.hasFiring && FIRING_REJECTIONS.has(code)) explain(FIRING_REJECTIONS.get(code)!);
  // A release that finds no claim still ends its token.
  return op.kind === Kind.release && outcome.changed ? ResponseFlag.hasEffect : 0;
}

function describeConflict({ mode, limit }: Outcome, op: Op): string {
  if (mode !== Mode.semaphore) return 'The lock is in use as an exclusive or shared lock.';
  const asksForSemaphore = op.kind === Kind.acquire && op.mode === Mode.semaphore;
  const asked = asksForSemaphore ? `, but this request has limit ${op.limit}` : '';
  return `The lock is in use as a semaphore with limit ${limit}${asked}.`;
}

/** Describes the state of a lock with one holder or none, which is nearly every get. */
function describeState(slot: Slot): number {
  const { row } = outcome;
  const { claims } = slot;
  response.sections = Section.state;
  response.queueLength = outcome.queueLength;
  response.revision = slot.counter;
  response.holderCount = outcome.holders;
  response.mode = row === 0 ? outcome.mode : claims.mode(row);
  response.limit = row === 0 ? outcome.limit : claims.limit(row);
  if (row === 0) return 0;
  describeClaimEntry(response, slot, row);
  timeAt = STATE_HOLDER_EXPIRES_AT;
  return ResponseFlag.hasTimes;
}

function describeVerdict(): number {
  response.sections = Section.verdict;
  response.current = outcome.current;
  response.fencingToken = outcome.current ? outcome.fencingToken : 0;
  response.expiresInMs = 0;
  timeAt = VERDICT_EXPIRES_AT;
  return outcome.current ? ResponseFlag.hasTimes : 0;
}

/** Ends a watch. The watch and the cancel each get a response. */
function cancelWatch(slot: Slot, op: Op, now: number, notifications: NotificationWriter): void {
  const { round } = notifications;
  const watcher = notifications.watches.end(slot, op);
  if (watcher !== undefined) {
    const { wire } = CODES.cancelled;
    const start = writePlain(round, watcher.id, CODES.cancelled.status, wire);
    round.addFor(recipientOf(watcher, slot.number, now), wire, 0, start);
  }
  const { status, wire } = watcher === undefined ? CODES.not_held : { status: 200, wire: 0 };
  round.add(op, wire, 0, writePlain(round, op.id, status, wire));
}

function writePlain(round: Round, id: number, status: number, code: number): number {
  response.id = id;
  response.status = status;
  response.code = code;
  response.sections = 0;
  return writeResponse(round.responses, response);
}
