/**
 * Interfaces for requests that take more than one op: waits and watches
 * (waits-and-watches.ts), requests on sessions (sessions/), and atomic batches
 * (atomic.ts). Sockets and HTTP pass such a request to its coordinator and get the
 * responses back.
 */
import type { ErrorCode } from '../../platform/errors.ts';
import type { Op } from '../../platform/op.ts';
import type { ResponseBytes } from '../../protocol/binary/response.ts';
import type { OpenRequest, Responder } from '../connections/open-request.ts';

export interface Coordinator {
  /**
   * `op` is only valid during the call. The coordinator sets id, connection and attempt;
   * the caller sets everything else, including receivedAt.
   *
   * Returns undefined when there are too many requests; the caller then responds with `overloaded`.
   */
  submit(op: Op, responder: Responder): OpenRequest | undefined;
}

export interface SessionCoordinator extends Coordinator {
  /** Whether `op` is an acquire in a slot that its session has joined. `Waits.begin` then accepts it. */
  isSingleStep(op: Op): boolean;
}

/** An acquire in a session that was sent by `Waits.begin`, and now needs tracking. Call one method, once. */
export interface AdoptedAcquire extends OpenRequest {
  /** For an acquire with `waitMs`. Returns the responder for `wait`. */
  adoptWait(client: Responder, wait: OpenRequest): Responder;
  /** For an acquire without `waitMs`, whose attempt continues as an internal call. */
  adoptAttempt(client: Responder, attempt: number): void;
}

/**
 * Most waits find their lock free, so a wait starts without a Responder, as an open request of its
 * connection. If its first response is final, the connection receives that like any other response.
 * Otherwise the wait becomes tracked: see Connection.trackWait. An acquire in a session may start in the
 * same way, even without `waitMs`.
 */
export interface Waits extends Coordinator {
  /**
   * Sends a wait that has its client's connection and id, and overwrites both in `op`. Returns the id of
   * its attempt, or 0 if there are too many waits.
   */
  begin(op: Op): number;
  /** Tracks the wait now, so that it can be cancelled. Does nothing if it is tracked already or has ended. */
  track(attempt: number): void;
}

/** Receives the response to an atomic batch: exactly one of these calls. */
export interface BatchResponder {
  /**
   * All locks are held. The response to item i, counted in the order of `add`, is
   * source[starts[i], starts[i + 1]).
   */
  held(source: ResponseBytes, starts: readonly number[]): void;
  /** No lock is held because of the item `index`; the response in source[at, end) gives the reason. */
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
  /** Returns undefined if there are too many requests. */
  begin(responder: BatchResponder): AtomicBatch | undefined;
}
