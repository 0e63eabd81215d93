/** A session: any number of locks that live and end together. One keep-alive renews all of them. */
import { dispose } from './disposal.ts';
import { type LockDefaults, Locks } from './locks.ts';
import type { SessionClaim } from './session-claim.ts';

export interface SessionOptions {
  /**
   * The TTL of the session and all its locks: 1,000–86,400,000 ms. Default: the TTL of
   * the client, 30,000.
   */
  readonly ttlMs?: number | undefined;
  /** A human-readable label, at most 256 bytes. Default: the label of the client. */
  readonly owner?: string | undefined;
}

/**
 * Renews itself, and all locks that were acquired through it, until it is ended or lost.
 * `await using session = …` ends it at the end of the block, and throws there if it was lost.
 */
export class Session extends Locks implements AsyncDisposable {
  readonly #claim: SessionClaim;

  /** @internal */
  constructor(claim: SessionClaim, defaults: LockDefaults) {
    const params = { ...defaults.params, sessionId: claim.token };
    super(claim.keeper, { ...defaults, params, ttlMs: 0, session: claim });
    this.#claim = claim;
  }

  /** The secret that renews and ends the session. Don't log it. */
  get sessionId(): string {
    return this.#claim.token;
  }

  /** Aborts when the session and all its locks can't be trusted any more. */
  get signal(): AbortSignal {
    return this.#claim.signal;
  }

  /** Milliseconds for which the session can be trusted if no renewal succeeds. */
  remainingMs(): number {
    return this.#claim.leftMs();
  }

  /**
   * Ends the session and releases all its locks. Rejects with a `LockLostError` if the
   * session was lost before.
   */
  end(): Promise<void> {
    this.#claim.isEndKnown = true;
    return this.#claim.release();
  }

  /** Like `end`, but rejects only with a loss, and not after one of its locks has thrown it, or after `end`. */
  [Symbol.asyncDispose](): Promise<void> {
    return dispose([this.#claim]);
  }
}
