/**
 * The errors that calls of the client reject with. Each is a `HoldfastError` with a
 * `code`. Errors that programs often handle separately have their own class.
 */
import { brand } from './brand.ts';
import type { OpResponse, Holder } from './protocol/response.ts';

/** Codes of the service, in the order of their numbers in the binary protocol. None has the number 0 or 30. */
const CODES = (
  ' bad_request unauthenticated forbidden not_found method_not_allowed lock_held wait_timeout mode_conflict ' +
  'session_bound cancelled not_held session_ended too_large unsupported_media_type idempotency_mismatch ' +
  'rate_limited quota_exceeded queue_full internal shard_unavailable overloaded moving draining outcome_unknown ' +
  'not_owner shards_refused shards_changed mixed_versions wrong_cluster  already_succeeded cancelled_by_admin'
).split(' ');

/**
 * Returns the error code for its number in a binary response. An unknown number, from a later version,
 * yields `status_<status>`.
 */
export function codeOf(wire: number, status: number): string {
  return wire === 0 ? '' : CODES[wire] || `status_${status}`;
}

/** Whether the same request may be sent again. */
export function isRetryable(code: string, status: number): boolean {
  return status === 421 || status === 429 || status > 502 || code === 'lock_held' || code === 'wait_timeout';
}

/** The base class of all errors of this client. */
export class HoldfastError extends Error {
  override name = 'HoldfastError';
  /**
   * The code from the service, such as `bad_request`, or one from the client:
   * `lock_lost`, `unavailable`, `closed`, `not_recorded`, `server_too_old`, `unsupported_runtime`.
   */
  readonly code: string;
  /** True if the same call may succeed later. */
  readonly retryable: boolean;
  /** If the service itself failed, the id of the request in its log. Empty if unknown, as in browsers. */
  requestId = '';
  /** The oldest holder of a lock that is held, or in use in another mode, if the service reported one. */
  declare holder?: Holder | undefined;

  constructor(code: string, message: string, options: ErrorOptions & { retryable?: boolean } = {}) {
    super(message, options);
    this.code = code;
    this.retryable = options.retryable ?? false;
  }
}

/** Somebody else holds the lock (`lock_held`). This is a normal result: `tryAcquire` returns null instead. */
export class LockHeldError extends HoldfastError {
  override name = 'LockHeldError';
  /** The name of the lock. */
  readonly lock: string;
  /** How many clients wait for the lock. */
  readonly queueLength: number;
  /** The suggested delay before a retry, in milliseconds. */
  readonly retryAfterMs: number;
  /**
   * The remaining lock delay in milliseconds, during which nobody can acquire the lock; 0 if there is
   * none.
   */
  readonly delayEndsInMs: number;

  constructor(lock: string, response: OpResponse, code = 'lock_held', when = '') {
    const { holder, retryAfterMs } = response;
    const delayEndsInMs = response.detail === '' ? 0 : retryAfterMs;
    const held = holder?.owner ? `held by ${quote(holder.owner)}` : 'held';
    const why = delayEndsInMs && !holder ? `delayed for ${delayEndsInMs} ms` : held;
    super(code, `The lock ${quote(lock)} is ${why}${when}`, { retryable: true });
    this.delayEndsInMs = delayEndsInMs;
    this.lock = lock;
    this.holder = holder;
    this.queueLength = response.queueLength;
    this.retryAfterMs = retryAfterMs;
  }
}

/** The lock did not become free within `waitMs` (`wait_timeout`). This is also a `LockHeldError`. */
export class WaitTimeoutError extends LockHeldError {
  override name = 'WaitTimeoutError';

  constructor(lock: string, response: OpResponse, waitMs: number) {
    super(lock, response, 'wait_timeout', `, even after waiting ${waitMs} ms`);
  }
}

/**
 * Why a lock was lost: its time passed without a renewal (`expired`), an
 * administrator released it (`forced`), its session ended (`session_ended`),
 * the service does not know the claim any more (`not_held`), the client was closed
 * (`closed`), or the program itself released it (`released`), handed it over (`detached`)
 * or cancelled its firing (`cancelled`).
 */
export type LossReason =
  'expired' | 'forced' | 'session_ended' | 'not_held' | 'closed' | 'released' | 'detached' | 'cancelled';

/** The lock was lost, or can't be trusted any more (`lock_lost`). */
export class LockLostError extends HoldfastError {
  override name = 'LockLostError';
  /** The name of the lock; empty for a session. */
  readonly lock: string;
  readonly reason: LossReason;
  /**
   * True if the work of `using`, `once` or a block has returned. Its effects may stand, so check before you retry.
   * Inside a `SuppressedError` it means nothing: use `lossOf`.
   */
  readonly workReturned: boolean;
  /** What that work has returned. Logging the error does not show it. */
  declare readonly value: unknown;

  constructor(lock: string, reason: LossReason, options: ErrorOptions & { value?: unknown } = {}) {
    const what = lock === '' ? 'session' : `lock ${quote(lock)}`;
    const workReturned = 'value' in options;
    const sequel = workReturned ? '. Its work has returned, so its effects may stand' : '';
    super('lock_lost', `The ${what} is not held any more: ${reason.replace('_', ' ')}${sequel}`, options);
    this.lock = lock;
    this.reason = reason;
    this.workReturned = workReturned;
    Object.defineProperty(this, 'value', { value: options.value });
  }
}

/** No server responded in time (`unavailable`). `cause` is the last error. */
export class UnavailableError extends HoldfastError {
  override name = 'UnavailableError';

  constructor(message: string, cause?: unknown) {
    super('unavailable', message, { cause, retryable: true });
  }
}

brand(HoldfastError, 'HoldfastError');
brand(LockHeldError, 'LockHeldError');
brand(WaitTimeoutError, 'WaitTimeoutError');
brand(LockLostError, 'LockLostError');
brand(UnavailableError, 'UnavailableError');

/**
 * Returns the loss of a lock that an error reports, or undefined.
 *
 * If an `await using` block throws after its lock was lost, the caller gets a `SuppressedError` with both errors.
 * The loss in that never has `workReturned`, and its `cause` is what the block has thrown.
 */
export function lossOf(error: unknown): LockLostError | undefined {
  if (error instanceof LockLostError) return error;
  // Compilers bring their own class where the runtime has none, so only the name is reliable.
  const { name, error: ofDisposal, suppressed } = Object(error) as Record<string, unknown>;
  const loss = name === 'SuppressedError' ? (lossOf(ofDisposal) ?? lossOf(suppressed)) : undefined;
  if (!loss) return undefined;
  // The block has thrown the loss itself, as `fetch` does, whose cause says why renewals failed.
  if (suppressed instanceof LockLostError && !suppressed.workReturned) return suppressed;
  return new LockLostError(loss.lock, loss.reason, { cause: suppressed });
}

/** Converts a response with an error code to an error. */
export function errorOf(response: OpResponse, name: string): HoldfastError {
  const { code, status } = response;
  if (code === 'lock_held') return new LockHeldError(name, response);
  const message = response.detail === '' ? defaultMessage(code, name) : `${code}: ${response.detail}`;
  const error = new HoldfastError(code, message, { retryable: isRetryable(code, status) });
  error.requestId = response.requestId;
  if (response.holder) error.holder = response.holder;
  return error;
}

function defaultMessage(code: string, name: string): string {
  if (code === 'mode_conflict') return `The lock ${quote(name)} is in use in another mode`;
  if (code !== 'mixed_versions') return code;
  return `${code}: the service's upgrade is not final yet, and this call needs the new version`;
}

/** The caller passed a value that the service would reject. */
export function badRequest(detail: string): HoldfastError {
  return new HoldfastError('bad_request', detail);
}

/** The client has no fallbacks, because servers are upgraded first. */
export function tooOld(url: string, what = 'this client'): HoldfastError {
  const message = `The server is too old for ${what}: upgrade ${url} to 0.13.0 or later`;
  return new HoldfastError('server_too_old', message);
}

/** The runtime or bundle lacks something that the client needs, so no retry can help. */
export function unsupportedRuntime(action: string, cause: unknown): HoldfastError {
  const message = `The client can't ${action} in this runtime or bundle: ${String(cause)}`;
  return new HoldfastError('unsupported_runtime', message, { cause });
}

/** Only the session renews its locks, so none of them can outlive it. */
export function sessionBound(): HoldfastError {
  return new HoldfastError('session_bound', "A lock in a session can't be detached or kept");
}

export function sessionEnded(): HoldfastError {
  return new HoldfastError('session_ended', 'The session has ended');
}

/** Formats a user's string for a message: quoted, on one line. */
export function quote(text: string): string {
  return JSON.stringify(text);
}

/**
 * Rejects with `error`, after replacing its stack trace with one that shows the caller's `await`. The
 * error was created when the response arrived, so its original stack shows only socket code.
 */
export async function located(error: unknown): Promise<never> {
  // The engine finds the caller through the promise that awaits this one, which takes two microtasks to
  // attach.
  await undefined;
  await undefined;
  if (error instanceof HoldfastError) Error.captureStackTrace?.(error, located);
  throw error;
}
