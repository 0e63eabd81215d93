/**
 * A response from the service, over WebSocket or HTTP. On a WebSocket one object is reused for all
 * responses, so callers must copy what they need before they return.
 */

/** exclusive: one holder. shared: any number. semaphore: holders with up to `limit` permits in total. */
export type LockMode = 'exclusive' | 'shared' | 'semaphore';

/** In the order of their numbers in the binary protocol. */
export const MODES: readonly LockMode[] = ['exclusive', 'shared', 'semaphore'];

/** One holder of a lock. */
export interface Holder {
  /** The label that the holder chose for itself; may be empty. */
  readonly owner: string;
  readonly fencingToken: number;
  readonly mode: LockMode;
  /** The permits that the holder has of a semaphore. Absent if 1. */
  readonly permits?: number;
  /** Milliseconds until the claim ends if it is not renewed. Can be 0. */
  readonly expiresInMs: number;
  readonly metadata?: Readonly<Record<string, unknown>>;
}

/** The state of a lock at one moment. */
export interface LockState {
  readonly name: string;
  readonly held: boolean;
  /** Present only while the lock is held. */
  readonly mode?: LockMode;
  /** Present only for a semaphore. */
  readonly limit?: number;
  /** In the order in which they got the lock. */
  readonly holders: readonly Holder[];
  /** How many clients wait for the lock. */
  readonly queueLength: number;
  /** Present while a lock delay runs: nobody gets the lock for that long. */
  readonly delayEndsInMs?: number;
  /** Increases with each change of the lock. */
  readonly revision: number;
}

/** Whether a token holds its lock, at the moment of the response. */
export interface Verdict {
  readonly current: boolean;
  readonly fencingToken?: number;
  /** Milliseconds until the claim ends if it is not renewed. */
  readonly expiresInMs?: number;
}

export class OpResponse {
  /** Time on the client's clock. */
  receivedAt = 0;
  /** The HTTP status. Below 200 it is an event, and the final response is still to come. */
  status = 0;
  /** The error code; empty if there is no error. */
  code = '';
  fencingToken = 0;
  ttlMs = 0;
  waitedMs = 0;
  expiresInMs = 0;
  /** For a forced release: how many claims it ended. For a ping and the event `move`: a number of sockets. */
  queueLength = 0;
  retryAfterMs = 0;
  holder: Holder | undefined;
  state: LockState | undefined;
  verdict: Verdict | undefined;
  /**
   * Describes the error. If the lock is held, it is set only during a lock delay. In events that belong
   * to no request, it is the name of the lock.
   */
  detail = '';
  /** In events: the lock token of the claim. For a ping: the id of the cluster. */
  token = '';
  /** For a keep-alive: the fencing tokens of the session's locks that were recently forced out. 0 stands for all. */
  forced: readonly number[] | undefined;
  /** For a ping: see `ClusterReport`. */
  restore: number | undefined;
  /** For a ping: whether a release may be marked as early. */
  offersEarly = false;
  /**
   * The id under which the service logged its failure. Empty if the service did not fail or the id is
   * unknown.
   */
  requestId = '';
}
