/** The interface of a lock for its holder. */
import type { LockLostError } from '../errors.ts';

export interface RenewOptions {
  /** The new TTL of the lock: 1,000–86,400,000 ms. Default: the current TTL. */
  readonly ttlMs?: number | undefined;
  /** Replaces the metadata of the claim: an object of at most 1,024 bytes as JSON. */
  readonly metadata?: Readonly<Record<string, unknown>> | undefined;
}

export interface ReleaseOptions {
  /**
   * Leaves the lock held for this long from now, without renewals, so that nobody repeats the work:
   * 1,000–86,400,000 ms. The process may exit meanwhile. Default 0: the lock is free at once.
   */
  readonly keepMs?: number | undefined;
}

/** A detached lock, as plain JSON. Until it is adopted, anyone who has the handle can renew and release the lock. */
export interface LockHandle {
  /** The full name, with the place if it has one. */
  readonly name: string;
  readonly lockToken: string;
  readonly fencingToken: number;
  /** The TTL that the lock gets when it is adopted. */
  readonly ttlMs: number;
  /**
   * Present if a late copy of an earlier renewal may still set this TTL. It matters only to a program that
   * renews with `lockToken`, because `adopt` replaces that token.
   */
  readonly pendingTtlMs?: number;
}

/**
 * `danger`: a third of the TTL is left and no renewal succeeded, so finish or save your
 * work. It comes at most once until a renewal succeeds, and always before `signal`
 * aborts. `contended`: another client has begun to wait for the lock.
 */
export type LockEvent = 'danger' | 'contended';

/**
 * A lock that is held. It renews itself every third of its TTL until it is
 * released, detached, lost, or held for `maxHoldMs`.
 *
 * `await using lock = …` releases it at the end of the block, and throws there if it was lost.
 */
export interface Lock extends AsyncDisposable {
  readonly name: string;
  /** The secret that renews and releases this claim: 22–64 characters. Logging the lock does not show it. */
  readonly lockToken: string;
  /**
   * Greater than the fencing token of every earlier exclusive holder of this lock. Pass
   * it to the resource that you protect. The resource must reject tokens that are lower
   * than the highest one it has seen.
   */
  readonly fencingToken: number;
  /**
   * Aborts when the lock can't be trusted any more, before the service gives it to
   * another client. Its `reason` is a `LockLostError`. Pass the signal to the work that
   * needs the lock. `release` and `detach` do not abort it. In `once`, it also aborts with
   * the call's `signal`, and has its reason.
   */
  readonly signal: AbortSignal;
  /** Milliseconds for which the lock can be trusted if no renewal succeeds. 0 if `assertHeld` throws. */
  remainingMs(): number;
  /**
   * Throws a `LockLostError` if the lock is not held any more. It checks the clock, so
   * it is right even after the event loop was blocked. So is `signal.aborted`.
   * After `once` was cancelled, it throws one with the reason `cancelled`.
   */
  assertHeld(): void;
  /**
   * Renews the lock now. Rejects with a `LockLostError` if it was lost. While the lock renews itself, the call
   * ends after the client's `timeoutMs`; otherwise it tries until the deadline. Rejects with the code `ttl_pending` if
   * a late copy of an earlier renewal could shorten `ttlMs`, and `maxHoldMs` ends too soon to make up for that.
   */
  renew(options?: RenewOptions): Promise<void>;
  /**
   * Turns an exclusive lock into a shared one without releasing it. Readers may get the lock as soon as
   * this is called, even if the call fails, so finish writing first. The fencing token stays the same.
   * Does nothing to a shared lock. Rejects for a semaphore, and with a `LockLostError` if the lock was lost.
   */
  downgrade(): Promise<void>;
  /**
   * Releases the lock. Further calls return the same promise. Rejects with a
   * `LockLostError` if the lock was lost before, because another client may have held it
   * meanwhile.
   */
  release(options?: ReleaseOptions): Promise<void>;
  /**
   * Stops renewing the lock without releasing it, and returns a handle for `Holdfast.adopt`. Unless it is
   * adopted, the lock ends with its TTL. Afterwards this object does not hold the lock, and releasing it
   * does nothing. Throws if the lock is not held or belongs to a session.
   *
   * If the handover fails, call `Holdfast.release` with the handle's name and lock token. That has no effect
   * once somebody has adopted it. For a group, detach each lock.
   */
  detach(): LockHandle;
  /**
   * Like `release`, but rejects only with a loss, and not after `assertHeld` has thrown it, or after the program has
   * ended the lock: with `release`, `detach`, its token or the end of its session. If the block has thrown too, both
   * errors arrive in a `SuppressedError`, in which `lossOf` finds the loss. A lock that can't be released ends with
   * its TTL.
   */
  [Symbol.asyncDispose](): Promise<void>;
  on(event: LockEvent, listener: () => void): this;
  off(event: LockEvent, listener: () => void): this;
  /** The same as `on`, with the name that the DOM uses. */
  addEventListener(event: LockEvent, listener: () => void): void;
  removeEventListener(event: LockEvent, listener: () => void): void;
}

/** The reason why `assertHeld` threw or `signal` aborted. */
export type { LockLostError };
