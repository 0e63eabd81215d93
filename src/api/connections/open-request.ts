/** How a connection and a coordinator talk about a request that takes more than one op. */
import type { ErrorCode } from '../../platform/errors.ts';
import type { ResponseBytes } from '../../protocol/binary/response.ts';

/** Admission counts a request as one op. A request on a session finds out later that it needs `count` more. */
export type Steps = { readonly count: number; readonly receivedAt: number } & (
  | { readonly part: 'upkeep' }
  /** `slot` is where the first of them goes. */
  | { readonly part: 'work'; readonly slot: number }
);

/** Calls `run` when the steps have had their turn, now or later, with false if they were shed. */
export type AdmitSteps = (steps: Steps, run: (isAdmitted: boolean) => void) => void;

/**
 * Receives the responses to a request: any number of `interim` calls, then exactly one `final` or `rejected`.
 * None happens during the call that submitted the request. The ids in the responses have no meaning. The
 * responder may modify the bytes of a response, which are only valid during the call.
 */
export interface Responder {
  /** Status 100: the position in the queue. Status 101: the state of the watched lock. */
  interim(source: ResponseBytes, at: number, end: number): void;
  final(source: ResponseBytes, at: number, end: number): void;
  /** The final response when it comes from the front and not from a worker. */
  rejected(code: ErrorCode): void;
  /** Every client's connection has this. It is absent only where one coordinator calls another. */
  readonly admitSteps?: AdmitSteps;
}

/** A request that was accepted. */
export interface OpenRequest {
  /**
   * Cancels the request. The responder still gets the final response: `cancelled`, or the
   * outcome if the request ended before that.
   */
  cancel(): void;
  /** The client has disconnected. The responder gets nothing more, and a wait or watch ends. */
  leave(): void;
  /** Only for a queued wait: while its client is silent, it keeps its position but is not granted. */
  setSilent?(isSilent: boolean): void;
}
