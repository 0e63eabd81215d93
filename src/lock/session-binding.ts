/**
 * Binds claims to sessions and atomic batches. In each slot, a row called a stub
 * represents the session or batch. The slot creates the stub with the first claim
 * or waiter that is bound to it.
 */
import { copyWords, viewOf } from '../platform/byte-ranges.ts';
import { LIMITS } from '../platform/limits.ts';
import { BATCH_KEY, type Op, OpFlag, STUB_KEY } from '../platform/op.ts';
import { closeWithClaims } from './endings.ts';
import type { Outcome } from './outcome.ts';
import { beginStubKey, STUB_KEY_BYTES_MAX } from './keys.ts';
import { ClaimSource } from './table/row-fields.ts';
import { EndReason, RowKind } from './table/row-kinds.ts';
import { boundCount } from './table/stubs.ts';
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
    bindings.needsStub =
      bindings.stub === 0 && (op.flags & OpFlag.newStub) !== 0 && !wasClosed(decision, op, STUB_KEY);
    const isOwnStub =
      bindings.stub !== 0 && claims.hasPrincipal(bindings.stub, op.bytes, op.principalAt, op.principalLength);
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

/**
 * Creates the missing stubs.
 *
 * @param ttlMs TTL of a new session stub
 */
export function createBindings(
  decision: Decision,
  op: Op,
  ttlMs: number,
): { readonly stub: number; readonly batch: number } {
  if (bindings.needsStub) {
    stubKey(op, STUB_KEY, op.sessionAt, op.sessionLength);
    bindings.stub = createStub(decision, RowKind.stub, ttlMs);
  }
  if (bindings.needsBatch) {
    stubKey(op, BATCH_KEY, op.batchAt, op.batchLength);
    bindings.batch = createStub(decision, RowKind.batch, LIMITS.unconfirmedMs);
  }
  return bindings;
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

const source = new ClaimSource(new Uint8Array(STUB_KEY_BYTES_MAX + LIMITS.principalBytesMax));
const sourceView = new DataView(source.bytes.buffer);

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
