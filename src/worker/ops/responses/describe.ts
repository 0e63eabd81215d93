/**
 * Fills the fields of an OpResponse from the rows of a slot: claims, holders and the
 * state of locks. Times stay 0; delivery fills them in when the response is sent.
 */
import { delayLeftMs, findLock, hasWeightedHolder, holdersOf, queueLength } from '../../../lock/lock-view.ts';
import type { Slot } from '../../../lock/slot.ts';
import { sessionIdAt, sessionIdLength } from '../../../lock/table/stubs.ts';
import { prefixLength } from '../../../lock/keys.ts';
import { type Op, OpFlag } from '../../../platform/op.ts';
import { addAge } from '../../../protocol/binary/aged-response.ts';
import {
  addDelay,
  addClaimEntry,
  addPermits,
  addWaiting,
  OpResponse,
  beginStateResponse,
  endResponse,
  entryExpiresAt,
  Section,
} from '../../../protocol/binary/response.ts';
import type { GrowingBytes } from '../../../protocol/bytes.ts';
import type { Waiting } from '../../../protocol/binary/waits.ts';
import { ResponseFlag, type HolderTime, type Round } from './round.ts';

const encoder = new TextEncoder();
const aged = new OpResponse();

/**
 * Describes the claim in `row` to its holder; `opFlags` selects the optional sections. Returns
 * ResponseFlags.
 */
export function describeClaim(response: OpResponse, slot: Slot, row: number, opFlags: number): number {
  const { claims } = slot;
  response.sections = Section.claim;
  response.fencingToken = claims.fencingToken(row);
  response.ttlMs = claims.effectiveTtlMs(row);
  response.waitedMs = 0;
  response.expiresInMs = 0;
  let flags = ResponseFlag.promisesClaim | ResponseFlag.hasTimes;
  if (opFlags & OpFlag.madeToken) {
    describeToken(response, slot, row);
    flags |= ResponseFlag.hasToken;
  }
  if (opFlags & OpFlag.full) {
    response.sections |= Section.labels;
    response.mode = claims.mode(row);
    response.limit = claims.limit(row);
    response.permits = claims.permits(row);
    describeOwner(response, slot, row);
    describeSession(response, slot, row);
  }
  return flags;
}

/** Adds the token of the claim in `row`. */
export function describeToken(response: OpResponse, { claims }: Slot, row: number): void {
  response.sections |= Section.token;
  response.tokenBytes = claims.bytes;
  response.tokenAt = claims.tokenAt(row);
  response.tokenLength = claims.tokenLength(row);
}

function describeOwner(response: OpResponse, { claims }: Slot, row: number): void {
  response.ownerBytes = claims.bytes;
  response.ownerAt = claims.ownerAt(row);
  response.ownerLength = claims.ownerLength(row);
}

/** Adds the id of the claim's session, which is in the key of the session's stub, after STUB_KEY. */
function describeSession(response: OpResponse, { claims }: Slot, row: number): void {
  const stub = claims.stub(row);
  response.sessionLength = sessionIdLength(claims.arena, stub);
  if (stub === 0) return;
  response.sessionBytes = claims.bytes;
  response.sessionAt = sessionIdAt(claims.arena, stub);
}

/**
 * Describes why an acquire is rejected: the holder in `row` (0: none is shown) and the queue.
 * Returns ResponseFlags.
 */
export function describeHolder(response: OpResponse, slot: Slot, row: number): number {
  const { claims } = slot;
  response.sections |= Section.queue;
  if (row === 0) return 0;
  response.sections |= Section.holder;
  response.fencingToken = claims.fencingToken(row);
  response.mode = claims.mode(row);
  response.permits = claims.permits(row);
  response.expiresInMs = 0;
  describeOwner(response, slot, row);
  return ResponseFlag.hasTimes;
}

/** Adds that the lock can't be acquired for `delayMs`, whether or not it is held. */
export function describeDelay(response: OpResponse, delayMs: number, isHeld: boolean): void {
  const state = isHeld ? 'held, and delayed after another' : 'free, but delayed after its last';
  const text = `The lock is ${state} holder: nobody gets it for another ${delayMs} ms.`;
  response.retryAfterMs = delayMs;
  response.sections |= Section.detail;
  response.detailBytes = encoder.encode(text);
  response.detailAt = 0;
  response.detailLength = response.detailBytes.length;
}

/** Adds the name of the lock of `row` as the detail, without its namespace. */
export function describeName(response: OpResponse, { claims }: Slot, row: number): void {
  const at = claims.keyAt(row);
  const end = at + claims.keyLength(row);
  response.sections |= Section.detail;
  response.detailBytes = claims.bytes;
  response.detailAt = at + prefixLength(claims.arena.view, at, end - at);
  response.detailLength = end - response.detailAt;
}

/** Describes the lock of `row` (0: no holder and no waiter), without the individual holders. */
export function describeLock(response: OpResponse, slot: Slot, row: number): void {
  const { claims } = slot;
  response.mode = 0;
  response.limit = 0;
  response.queueLength = row === 0 ? 0 : queueLength(slot, row);
  response.revision = slot.counter;
  response.holderCount = 0;
  for (const holder of holdersOf(slot, row)) {
    if (response.holderCount === 0) {
      response.mode = claims.mode(holder);
      response.limit = claims.limit(holder);
    }
    response.holderCount++;
  }
  if (response.holderCount > 0 || response.queueLength === 0) return;
  const [waiter] = slot.contendedLockOf(row)!.waiters;
  response.mode = claims.mode(waiter);
  response.limit = claims.limit(waiter);
}

/** Describes the holder in `row` as one entry of a lock's state. */
export function describeClaimEntry(response: OpResponse, slot: Slot, row: number): void {
  const { claims } = slot;
  response.fencingToken = claims.fencingToken(row);
  response.expiresInMs = 0;
  response.mode = claims.mode(row);
  response.permits = claims.permits(row);
  describeOwner(response, slot, row);
  response.metadataBytes = claims.bytes;
  response.metadataAt = claims.metadataAt(row);
  response.metadataLength = claims.metadataLength(row);
}

/**
 * Writes the state of the lock of `row` as a response, with `waiting` if it is given.
 * Returns its offset; its times are added to `holderTimes`.
 */
export function writeLock(
  round: Round,
  response: OpResponse,
  slot: Slot,
  row: number,
  now: number,
  waiting?: Waiting,
): number {
  describeLock(response, slot, row);
  const out = round.responses;
  const start = beginStateResponse(out, response);
  for (const holder of holdersOf(slot, row)) {
    describeClaimEntry(response, slot, holder);
    const at = entryExpiresAt(addClaimEntry(out, response));
    const time: HolderTime = { at, slot: slot.number, row: holder, fencingToken: response.fencingToken };
    round.holderTimes.push(time);
  }
  const delayMs = delayLeftMs(slot, row, now);
  if (waiting) addWaiting(out, start, delayMs, encoder.encode(JSON.stringify(waiting).slice(1, -1)));
  else if (delayMs > 0) addDelay(out, start, delayMs);
  addHolderPermits(out, slot, row);
  return endResponse(out, start);
}

/** Appends the permits of each holder of the lock of `row`, unless all have one. */
export function addHolderPermits(out: GrowingBytes, slot: Slot, row: number): void {
  if (!hasWeightedHolder(slot, row)) return;
  for (const holder of holdersOf(slot, row)) addPermits(out, slot.claims.permits(holder));
}

/**
 * Writes the state of the lock that `op` reads, which was known to be current `ageMs` ago. Returns
 * its offset.
 */
export function writeAgedLock(out: GrowingBytes, slot: Slot, op: Op, now: number, ageMs: number): number {
  const row = findLock(slot, op.bytes, op.keyAt, op.keyLength, op.hash);
  aged.id = op.id;
  aged.status = 200;
  describeLock(aged, slot, row);
  const start = beginStateResponse(out, aged);
  for (const holder of holdersOf(slot, row)) {
    describeClaimEntry(aged, slot, holder);
    aged.expiresInMs = Math.max(0, Math.floor(slot.claims.promisedUntil(holder) - now));
    addClaimEntry(out, aged);
  }
  addAge(out, start, delayLeftMs(slot, row, now), Math.ceil(ageMs));
  addHolderPermits(out, slot, row);
  return endResponse(out, start);
}
