/**
 * Binds claims to sessions and atomic batches. In each slot, a row called a stub
 * represents the session or batch. The slot creates the stub with the first claim
 * or waiter that is bound to it. For a session, that needs the flag `newStub` or a deadline
 * that is open (session-state/session-deadlines.ts).
 */
import { copyWords, viewOf } from '../platform/byte-ranges.ts';
import { LIMITS } from '../platform/limits.ts';
import { BATCH_KEY, KindFlag, type Op, STUB_KEY } from '../platform/op.ts';
import { closeWithClaims } from './endings.ts';
import type { EffectWriter } from './journal/effects.ts';
import type { Outcome } from './outcome.ts';
import type { Slot } from './slot.ts';
import { beginStubKey, STUB_KEY_BYTES_MAX } from './keys.ts';
import { ClaimSource } from './table/row-fields.ts';
import { EndReason, RowKind } from './table/row-kinds.ts';
import type { SessionDeadline, StubName } from './session-state/session-deadlines.ts';
import { boundCount, linkStub } from './table/stubs.ts';
import { openStub } from './transitions.ts';
import type { Decision } from './decision.ts';

/** The stubs of one op: their rows, 0 = none. */
interface Bindings {
  stub: number;
  batch: number;
  /** The stub does not exist yet and has to be created. */
  needsStub: boolean;
  needsBatch: boolean;
}

const bindings: Bindings = { stub: 0, batch: 0, needsStub: false, needsBatch: false };

/**
 * Finds the stubs of the op's session and batch. An expired stub is closed with
 * everything that is bound to it. Returns true if one was closed.
 */
export function findBindings(decision: Decision, op: Op): boolean {
  bindings.stub = findSessionStub(decision, op);
  bindings.batch = findBatchStub(decision, op);
  const closed = closeIfExpired(decision, bindings.stub) || closeIfExpired(decision, bindings.batch);
  if (closed) {
    bindings.stub = findSessionStub(decision, op);
    bindings.batch = findBatchStub(decision, op);
  }
  return closed;
}

function closeIfExpired(decision: Decision, stub: number): boolean {
  if (stub === 0 || decision.slot.claims.freeAt(stub) > decision.now) return false;
  closeWithClaims(decision, stub, EndReason.expired);
  return true;
}

/**
 * Checks whether the op's claim can be bound to its session and batch, and which
 * stubs `createBindings` has to create. Returns false if the op is rejected.
 */
export function canBind(decision: Decision, op: Op, out: Outcome): boolean {
  const { claims, arena } = decision.slot;
  bindings.needsStub = false;
  bindings.needsBatch = false;
  if (op.sessionLength > 0) {
    // `endExpired` may have closed the stub.
    if (!claims.exists(bindings.stub)) bindings.stub = 0;
    bindings.needsStub = bindings.stub === 0 && mayCreateStub(decision, op);
    const isOwnStub = bindings.stub !== 0 && claims.isOpenTo(bindings.stub, op);
    if (!isOwnStub && !bindings.needsStub) out.reject('session_ended');
    else if (isOwnStub && boundCount(arena, bindings.stub) >= LIMITS.sessionLocksMax)
      out.reject('quota_exceeded');
  }
  if (op.batchLength > 0 && out.code === 0) {
    if (!claims.exists(bindings.batch)) bindings.batch = 0;
    bindings.needsBatch = bindings.batch === 0;
    if (bindings.needsBatch && wasClosed(decision, op, BATCH_KEY)) out.reject('not_held');
  }
  return out.code === 0;
}

function mayCreateStub(decision: Decision, op: Op): boolean {
  if (wasClosed(decision, op, STUB_KEY)) return false;
  return (
    op.has(KindFlag.newStub) || (deadlineOf(decision.slot)?.isOpen(decision.slot, decision.now) ?? false)
  );
}

/** The deadline of the session whose key `stubKey` built last. */
function deadlineOf(slot: Slot): SessionDeadline | undefined {
  return slot.arena.deadlines?.find(slot.shard, source);
}

/**
 * Creates the missing stubs.
 *
 * @param ttlMs TTL of a new session stub, if the op has the flag `newStub`
 */
export function createBindings(
  decision: Decision,
  op: Op,
  ttlMs: number,
): { readonly stub: number; readonly batch: number } {
  if (bindings.needsStub) {
    stubKey(op, STUB_KEY, op.sessionAt, op.sessionLength);
    bindings.stub = createSessionStub(decision, op, ttlMs);
  }
  if (bindings.needsBatch) {
    stubKey(op, BATCH_KEY, op.batchAt, op.batchLength);
    bindings.batch = createStub(decision, RowKind.batch, LIMITS.unconfirmedMs);
  }
  return bindings;
}

function createSessionStub(decision: Decision, op: Op, ttlMs: number): number {
  const { slot, effects } = decision;
  const deadline = deadlineOf(slot);
  if (!op.has(KindFlag.newStub))
    return createLinkedStub(slot, source, decision.nextNumber(), deadline!, effects);
  const row = createStub(decision, RowKind.stub, ttlMs);
  if (deadline !== undefined) linkStub(slot.arena, row, slot.number, deadline);
  return row;
}

/** Creates a session's stub that has no time of its own, as the effect `number`. */
export function createLinkedStub(
  slot: Slot,
  from: StubSource,
  number: number,
  deadline: SessionDeadline,
  effects: EffectWriter,
): number {
  from.hash = number >>> 0;
  const row = openStub(slot, from, RowKind.stub, number, deadline.ttlMs);
  effects.opened(slot, row);
  slot.claims.setFreeAt(row, 0);
  linkStub(slot.arena, row, slot.number, deadline);
  return row;
}

/** Creates a stub with the key that `stubKey` built last. */
function createStub(
  decision: Decision,
  kind: typeof RowKind.stub | typeof RowKind.batch,
  ttlMs: number,
): number {
  const { slot, effects, observer } = decision;
  const number = decision.nextNumber();
  source.hash = number >>> 0;
  const row = openStub(slot, source, kind, number, ttlMs);
  effects.opened(slot, row);
  slot.claims.disarm(row);
  observer.needsArming(slot, row);
  return row;
}

function findSessionStub({ slot }: Decision, op: Op): number {
  if (op.sessionLength === 0) return 0;
  stubKey(op, STUB_KEY, op.sessionAt, op.sessionLength);
  return slot.findStub(source.bytes, 0, source.keyLength);
}

function findBatchStub({ slot }: Decision, op: Op): number {
  if (op.batchLength === 0) return 0;
  stubKey(op, BATCH_KEY, op.batchAt, op.batchLength);
  return slot.findStub(source.bytes, 0, source.keyLength);
}

/** True if this session or batch had a stub here that has ended. */
function wasClosed({ slot, now }: Decision, op: Op, mark: number): boolean {
  if (mark === STUB_KEY) stubKey(op, mark, op.sessionAt, op.sessionLength);
  else stubKey(op, mark, op.batchAt, op.batchLength);
  return slot.hasEndedStub(source.bytes, 0, source.keyLength, now);
}

/** The key of a stub, directly followed by its principal. */
export class StubSource extends ClaimSource implements StubName {
  readonly view: DataView;
  readonly at = 0;

  constructor() {
    super(new Uint8Array(STUB_KEY_BYTES_MAX + LIMITS.principalBytesMax));
    this.view = new DataView(this.bytes.buffer);
  }
}

const source = new StubSource();
const sourceView = source.view;

/**
 * Builds the key of a stub: the op's namespace, the mark of a stub, and the id at
 * `at` in the op's bytes. The op's principal follows, as in all rows.
 */
export function stubKey(op: Op, mark: number, at: number, length: number): ClaimSource {
  const view = viewOf(op.bytes);
  const idAt = beginStubKey(view, op.keyAt, op.keyLength, mark, sourceView);
  source.keyLength = copyWords(view, at, length, sourceView, idAt);
  copyWords(view, op.principalAt, op.principalLength, sourceView, source.keyLength);
  source.principalAt = source.keyLength;
  source.principalLength = op.principalLength;
  return source;
}
