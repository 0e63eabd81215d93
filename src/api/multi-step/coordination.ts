/**
 * Interfaces for requests that take more than one op: waits and watches
 * (waits-and-watches.ts), requests on sessions (sessions.ts), and atomic batches
 * (atomic.ts). Sockets and HTTP pass such a request to its coordinator and get the
 * answers back.
 */
import type { ErrorCode } from '../../platform/errors.ts';
import type { Op } from '../../platform/op.ts';
import type { ResponseBytes } from '../../protocol/binary/response.ts';
import { isSessionKind } from '../../protocol/field-checks.ts';
import type { Orphans } from '../orphans.ts';

/**
 * Receives the answers to a request: any number of `interim`, then exactly one `final`
 * or `refused`, never during the call that submitted the request. The ids in the answers
 * have no meaning. The responder may change the bytes of an answer, which are only valid
 * during the call.
 */
export interface Responder {
  /** Status 100: the place in the queue. Status 101: the state of the watched lock. */
  interim(source: ResponseBytes, at: number, end: number): void;
  final(source: ResponseBytes, at: number, end: number): void;
  /** The final answer when it comes from the front and not from a worker. */
  rejected(code: ErrorCode): void;
}

/** A request that was accepted. */
export interface OpenRequest {
  /**
   * Cancels the request. The responder still gets the final answer: `cancelled`, or the
   * outcome if the request ended before that.
   */
  cancel(): void;
  /** The client has disconnected. The responder gets nothing more, and a wait or watch ends. */
  leave(): void;
}

export interface Coordinator {
  /**
   * `op` is only valid during the call. The coordinator sets id, connection and attempt;
   * the caller sets everything else, including receivedAt.
   *
   * Returns undefined when there are too many requests; the caller then answers
   * `overloaded`.
   */
  submit(op: Op, responder: Responder): OpenRequest | undefined;
}

/** Receives the answer to an atomic batch: exactly one of these calls. */
export interface BatchResponder {
  /**
   * All locks are held. The answer to item i, counted in the order of `add`, is
   * source[starts[i], starts[i + 1]).
   */
  held(source: ResponseBytes, starts: readonly number[]): void;
  /** No lock is held because of the item `index`; the answer in source[at, end) gives the reason. */
  failed(index: number, source: ResponseBytes, at: number, end: number): void;
  /** No lock is held. With outcome_unknown, some or all may be. */
  rejected(code: ErrorCode): void;
}

/** An atomic batch that is being built. Nothing is sent before `submit`. */
export interface AtomicBatch {
  /** Adds an acquire; `op` is only valid during the call. */
  add(op: Op): void;
  /** Sends the batch. The responder is never called during this call. */
  submit(): void;
  /** The client has disconnected. If the batch is not confirmed yet, it is undone. */
  leave(): void;
}

export interface AtomicBatches {
  /** undefined: there are too many requests. */
  begin(responder: BatchResponder): AtomicBatch | undefined;
}

/** The coordinators of a process. */
export interface Coordinators {
  readonly waits: Coordinator;
  readonly sessions: Coordinator;
  readonly atomic: AtomicBatches;
  readonly orphans: Orphans;
}

/** The coordinator for `op`. undefined: it is one op with one answer, which goes directly to routing. */
export function coordinatorOf(op: Op, { waits, sessions }: Coordinators): Coordinator | undefined {
  if (op.sessionLength !== 0 || isSessionKind(op.kind)) return sessions;
  return op.isWaitOrWatch ? waits : undefined;
}
