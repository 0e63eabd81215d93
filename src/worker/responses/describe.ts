/**
 * Fills the fields of an Answer from the rows of a slot: claims, holders and the
 * state of locks. Times stay 0; delivery fills them in when the answer leaves.
 */
import { LIMITS } from '../../platform/limits.ts';
import { heldFor } from '../../lock/claim-ops.ts';
import { delayLeftMs, findLock, holdersOf, oldestHolder, queueLength } from '../../lock/lock-view.ts';
import type { Slot } from '../../lock/slot.ts';
import { MODE_NAMES, type Op, OpFlag } from '../../platform/op.ts';
import { endAged } from '../../protocol/binary/aged-response.ts';
import {
  addDelay,
  addPlace,
  addWaiting,
  Answer,
  beginStateAnswer,
  endAnswer,
  placeExpiresAt,
  Section,
} from '../../protocol/binary/response.ts';
import type { GrowingBytes } from '../../protocol/bytes.ts';
import { decodeText } from '../../protocol/field-checks.ts';
import { AnswerFlag, type HolderTime, type Round } from './round.ts';

const encoder = new TextEncoder();
const aged = new Answer();
const NAMESPACE_END = 0;
const CONTROL_END = 0x20;

/** Describes the claim in `row` to its holder, who asked for it with `opFlags`. Returns AnswerFlags. */
export function describeClaim(answer: Answer, slot: Slot, row: number, opFlags: number): number {
  const { claims } = slot;
  answer.sections = Section.claim;
  answer.fencingToken = claims.fencingToken(row);
  answer.ttlMs = claims.effectiveTtlMs(row);
  answer.waitedMs = 0;
  answer.expiresInMs = 0;
  let flags = AnswerFlag.promisesClaim | AnswerFlag.hasTimes;
  if (opFlags & OpFlag.madeToken) {
    describeToken(answer, slot, row);
    flags |= AnswerFlag.hasToken;
  }
  if (opFlags & OpFlag.full) {
    answer.sections |= Section.labels;
    answer.mode = claims.mode(row);
    answer.limit = claims.limit(row);
    describeOwner(answer, slot, row);
    describeSession(answer, slot, row);
  }
  return flags;
}

/** Adds the token of the claim in `row`. */
export function describeToken(answer: Answer, { claims }: Slot, row: number): void {
  answer.sections |= Section.token;
  answer.tokenBytes = claims.bytes;
  answer.tokenAt = claims.tokenAt(row);
  answer.tokenLength = claims.tokenLength(row);
}

function describeOwner(answer: Answer, { claims }: Slot, row: number): void {
  answer.ownerBytes = claims.bytes;
  answer.ownerAt = claims.ownerAt(row);
  answer.ownerLength = claims.ownerLength(row);
}

/** Adds the id of the claim's session, which is in the key of the session's stub, behind STUB_KEY. */
function describeSession(answer: Answer, { claims }: Slot, row: number): void {
  const stub = claims.stub(row);
  answer.sessionLength = 0;
  if (stub === 0) return;
  const at = claims.keyAt(stub);
  const end = at + claims.keyLength(stub);
  answer.sessionBytes = claims.bytes;
  answer.sessionAt = nameAt(claims.bytes, at, end) + 1;
  answer.sessionLength = end - answer.sessionAt;
}

/** Says why a claim is refused: the holder in `row` (0: none is shown) and the queue. Returns AnswerFlags. */
export function describeHolder(answer: Answer, slot: Slot, row: number): number {
  const { claims } = slot;
  answer.sections |= Section.queue;
  if (row === 0) return 0;
  answer.sections |= Section.holder;
  answer.fencingToken = claims.fencingToken(row);
  answer.mode = claims.mode(row);
  answer.expiresInMs = 0;
  describeOwner(answer, slot, row);
  return AnswerFlag.hasTimes;
}

/** Says that nobody gets the lock for so long, whether or not somebody holds it. */
export function describeDelay(answer: Answer, delayMs: number, isHeld: boolean): void {
  const state = isHeld ? 'held, and delayed after another' : 'free, but delayed after its last';
  const text = `The lock is ${state} holder: nobody gets it for another ${delayMs} ms.`;
  answer.retryAfterMs = delayMs;
  answer.sections |= Section.detail;
  answer.detailBytes = encoder.encode(text);
  answer.detailAt = 0;
  answer.detailLength = answer.detailBytes.length;
}

/** Adds the name of the lock of `row` as the detail, without its namespace. */
export function describeName(answer: Answer, { claims }: Slot, row: number): void {
  const at = claims.keyAt(row);
  const end = at + claims.keyLength(row);
  answer.sections |= Section.detail;
  answer.detailBytes = claims.bytes;
  answer.detailAt = nameAt(claims.bytes, at, end);
  answer.detailLength = end - answer.detailAt;
}

/** Offset where the name begins in a key. Keys of sessions and stubs begin with a control character, and their ids may have any byte. */
function nameAt(bytes: Uint8Array, at: number, end: number): number {
  if (bytes[at] < CONTROL_END) return at;
  for (let i = at; i < end; i++) if (bytes[i] === NAMESPACE_END) return i + 1;
  return at;
}

/** Describes the lock of `row` (0: no holder and no waiter), without the single holders. */
export function describeLock(answer: Answer, slot: Slot, row: number): void {
  const { claims } = slot;
  answer.mode = 0;
  answer.limit = 0;
  answer.queueLength = row === 0 ? 0 : queueLength(slot, row);
  answer.revision = slot.counter;
  answer.holderCount = 0;
  for (const holder of holdersOf(slot, row)) {
    if (answer.holderCount === 0) {
      answer.mode = claims.mode(holder);
      answer.limit = claims.limit(holder);
    }
    answer.holderCount++;
  }
  if (answer.holderCount > 0 || answer.queueLength === 0) return;
  const [waiter] = slot.contendedLockOf(row)!.waiters;
  answer.mode = claims.mode(waiter);
  answer.limit = claims.limit(waiter);
}

/** Describes the holder in `row` as one entry of a lock's state. */
export function describePlace(answer: Answer, slot: Slot, row: number): void {
  const { claims } = slot;
  answer.fencingToken = claims.fencingToken(row);
  answer.expiresInMs = 0;
  answer.mode = claims.mode(row);
  describeOwner(answer, slot, row);
  answer.metadataBytes = claims.bytes;
  answer.metadataAt = claims.metadataAt(row);
  answer.metadataLength = claims.metadataLength(row);
}

/**
 * Writes the state of the lock of `row` as an answer, with its waiters if they are wanted.
 * Returns its offset; its times are added to `holderTimes`.
 */
export function writeLock(
  round: Round,
  answer: Answer,
  slot: Slot,
  row: number,
  now: number,
  withWaiters = false,
): number {
  describeLock(answer, slot, row);
  const out = round.answers;
  const start = beginStateAnswer(out, answer);
  for (const holder of holdersOf(slot, row)) {
    describePlace(answer, slot, holder);
    const at = placeExpiresAt(addPlace(out, answer));
    const time: HolderTime = { at, slot: slot.number, row: holder, fencingToken: answer.fencingToken };
    round.holderTimes.push(time);
  }
  const delayMs = delayLeftMs(slot, row, now);
  if (withWaiters) addWaiting(out, start, delayMs, encoder.encode(describeWaiting(slot, row, now)));
  else if (delayMs > 0) addDelay(out, start, delayMs);
  return endAnswer(out, start);
}

/** Says for how long the oldest claim has been held, and who waits, as members of a JSON object. */
function describeWaiting(slot: Slot, row: number, now: number): string {
  const { claims } = slot;
  const oldest = oldestHolder(slot, row);
  const waiters = [...(slot.contendedLockOf(row)?.waiters ?? [])].slice(0, LIMITS.waitersShownMax);
  const described = waiters.map((waiter) => {
    const since = slot.extras.attached.get(waiter)?.receivedAt;
    return {
      owner: decodeText(claims.bytes, claims.ownerAt(waiter), claims.ownerLength(waiter)),
      mode: MODE_NAMES[claims.mode(waiter)],
      waitedMs: since === undefined ? undefined : Math.max(0, Math.floor(now - since)),
    };
  });
  const held = oldest === 0 ? '' : `"heldMs":${Math.floor(heldFor(slot, oldest, now))},`;
  return `${held}"waiters":${JSON.stringify(described)}`;
}

/** Writes the state of the lock that `op` reads, which was the true one `ageMs` ago. Returns its offset. */
export function writeAgedLock(out: GrowingBytes, slot: Slot, op: Op, now: number, ageMs: number): number {
  const row = findLock(slot, op.bytes, op.keyAt, op.keyLength, op.hash);
  aged.id = op.id;
  aged.status = 200;
  describeLock(aged, slot, row);
  const start = beginStateAnswer(out, aged);
  for (const holder of holdersOf(slot, row)) {
    describePlace(aged, slot, holder);
    aged.expiresInMs = Math.max(0, Math.floor(slot.claims.promisedUntil(holder) - now));
    addPlace(out, aged);
  }
  endAged(out, start, delayLeftMs(slot, row, now), Math.ceil(ageMs));
  return start;
}
