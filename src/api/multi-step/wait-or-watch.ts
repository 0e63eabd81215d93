/**
 * The state of one wait or watch, from the request of the client to the final response
 * (waits-and-watches.ts).
 */
import type { ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { Kind, KindFlag, type Op, OpFlag } from '../../platform/op.ts';
import { KeptOps } from './kept-ops.ts';
import type { OpenRequest, Responder } from '../connections/open-request.ts';

/** Why a wait or watch must end early. */
export type Ending = 'cancelled' | 'draining' | 'gone';

/**
 *   wanted ◄──► silent     the client has stopped responding, so the lock must not be granted to it
 *      └──────────┴──► an `Ending`, which is final
 */
type ClientState = 'wanted' | 'silent' | Ending;

/** In which attempt a worker has last queued the wait or registered the watch. */
type Registration = 'never' | 'earlier attempt' | 'latest attempt';

/** Acts on the request on behalf of its client. */
interface Tracker {
  end(request: WaitOrWatch, why: Ending): void;
  setSilent(request: WaitOrWatch, isSilent: boolean): void;
}

/** Temporary errors: the slot will have a new owner soon, or its owner can be reached again. */
export const TEMPORARY: ReadonlySet<ErrorCode> = new Set([
  'moving',
  'shard_unavailable',
  'outcome_unknown',
  'draining',
]);

const kept = new KeptOps();

export class WaitOrWatch implements OpenRequest {
  /**
   * undefined once the final response was sent or the client has disconnected. All that remains then is to
   * remove the wait at the worker.
   */
  responder: Responder | undefined;
  readonly kind: number;
  readonly receivedAt: number;
  /** The deadline. A watch has no deadline after its first registration. */
  until: number;

  /**
   * The id of the open attempt (0 if there is none), the id of the latest attempt, and when that was sent.
   */
  attempt = 0;
  lastAttempt = 0;
  sentAt = 0;
  registration: Registration = 'never';
  /** An attempt has had an unknown outcome, and no later one has shown that it didn't acquire the lock. */
  mayHoldLock = false;
  /** The request has been sent more than once. */
  isResumed = false;
  /** The last time at which the wait was known not to be released, as far as this process could tell. */
  wantedAt: number;
  /** The result of the last attempt. */
  code: ErrorCode = 'moving';

  retryAt = 0;
  retryMs: number = LIMITS.resumeMs;

  state: ClientState = 'wanted';
  endingAt = 0;
  /** Id of the open cancellation, or 0 if there is none. */
  cancelId = 0;
  cancelSentAt = 0;

  private readonly tracker: Tracker;
  private readonly madeToken: boolean;
  private readonly isInSession: boolean;
  private record = '';
  private revision = -1;

  constructor(tracker: Tracker, op: Op, requestTimeoutMs: number) {
    this.tracker = tracker;
    this.kind = op.kind;
    this.receivedAt = op.receivedAt;
    this.wantedAt = op.receivedAt;
    this.isInSession = op.sessionLength > 0;
    this.until = op.receivedAt + (op.kind === Kind.watch ? requestTimeoutMs : op.waitMs);
    // A token derived from an Idempotency-Key can be found again by retrying the request.
    this.madeToken =
      op.kind === Kind.acquire && (op.flags & OpFlag.madeToken) !== 0 && !op.has(KindFlag.keyed);
  }

  get isEnding(): boolean {
    return this.state !== 'wanted' && this.state !== 'silent';
  }

  get isSilent(): boolean {
    return this.state === 'silent';
  }

  /** Only this process knows the lock token, and nobody else will learn it. */
  get isAbandoned(): boolean {
    return this.madeToken && this.responder === undefined;
  }

  /** Tells the worker whether the client may continue this wait, at its position in the queue. */
  get cancelFlag(): KindFlag | undefined {
    if (this.isSilent) return KindFlag.silent;
    if (this.kind !== Kind.acquire || this.madeToken || this.state === 'cancelled') return undefined;
    return this.state === 'draining' ? KindFlag.detach : KindFlag.disconnected;
  }

  setSilent(isSilent: boolean): void {
    this.tracker.setSilent(this, isSilent);
  }

  cancel(): void {
    this.tracker.end(this, 'cancelled');
  }

  leave(): void {
    this.tracker.end(this, 'gone');
  }

  /** Stores the op, with slot and hash, so that it can be sent again. */
  keep(op: Op): void {
    this.record = kept.keep(op);
  }

  /** Reads the stored op into `op`. Its strings are valid until any wait or watch is stored or read. */
  read(op: Op): void {
    kept.read(this.record, op);
  }

  /** Called when a worker has queued the wait or registered the watch. */
  registered(): void {
    this.registration = 'latest attempt';
    // A waiter does not hold the lock, so no earlier attempt can have acquired it.
    this.mayHoldLock = false;
    this.retryMs = LIMITS.resumeMs;
    if (this.kind === Kind.watch) this.until = Infinity;
  }

  /**
   * Whether this state must be sent to the client. When another owner takes over the watch, it resends the
   * latest state, which the client already has.
   */
  isNewState(revision: number): boolean {
    if (revision < this.revision || (revision === this.revision && this.isResumed)) return false;
    this.revision = revision;
    return true;
  }

  /** Whether to try again after an attempt that ended with `code`. */
  mayTryAgainAfter(code: ErrorCode): boolean {
    // `overloaded` says nothing about an earlier attempt, which may be queued or granted.
    return TEMPORARY.has(code) || (this.isResumed && code === 'overloaded');
  }

  /**
   * Whether another attempt could outlast the owner's memory of a release that this process has missed. That
   * memory lasts two request timeouts, and an attempt can take one and a half. Only a client that has the
   * token can release it, and only a session would keep the unwanted claim for ever.
   */
  mayOutlastRelease(now: number, requestTimeoutMs: number): boolean {
    return this.isInSession && !this.madeToken && now - this.wantedAt > requestTimeoutMs / 2;
  }

  /** The final response when the request is given up before its time. */
  get earlyCode(): ErrorCode {
    return this.mayHoldLock ? this.finalCode : this.code;
  }

  /** The final response when the time is up. */
  get finalCode(): ErrorCode {
    if (this.kind === Kind.watch) return this.code === 'outcome_unknown' ? 'shard_unavailable' : this.code;
    if (this.mayHoldLock) return 'outcome_unknown';
    return this.registration !== 'never' ? 'wait_timeout' : this.code;
  }
}
