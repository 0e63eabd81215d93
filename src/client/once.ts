/** Runs one firing of a job once. The acquire names the firing, and the release carries its outcome. */
import { offAbort, onAbort } from './aborts.ts';
import { type AcquireOptions, FIRING } from './acquire-options.ts';
import { badRequest, HoldfastError, LockLostError } from './errors.ts';
import { NAME_CHARACTERS_MAX, TTL_MS_MAX, TTL_MS_MIN } from './limits.ts';
import { releaseQuietly, withValue } from './locks/disposal.ts';
import type { HeldLock } from './locks/held-lock.ts';
import type { Lock } from './locks/lock.ts';
import type { Locks } from './locks/locks.ts';
import { isGenerator, lossOr, type Work } from './locks/using.ts';
import { checkOptions, integerOf, textOf, wrong } from './options.ts';
import { ENCODER } from './protocol/utf8.ts';

export interface OnceOptions extends Omit<AcquireOptions, 'mode' | 'limit' | 'permits'> {
  /** How long to wait while other callers run this or another firing of the job, in ms. Default `Infinity`. */
  readonly waitMs?: number | undefined;
  /**
   * How long a success is remembered: 1,000–86,400,000 ms. By default that is 24 hours, and for as long as the
   * firing is among the job's last 100.
   */
  readonly keepMs?: number | undefined;
  /**
   * Cancels the call, which rejects with the signal's reason. Running work is told through `lock.signal` and
   * `assertHeld`, keeps the lock until it returns, and has failed whatever it returns.
   * To limit only the wait, use `waitMs`.
   */
  readonly signal?: AbortSignal | undefined;
}

/** `ran` is false if another caller has run the firing successfully. */
export type OnceResult<T> =
  { readonly ran: true; readonly value: T } | { readonly ran: false; readonly value?: undefined };

const LOCK_OPTIONS = ['ttlMs', 'owner', 'metadata', 'lockDelayMs', 'maxHoldMs', 'signal'] as const;

export async function once<T>(
  client: Locks,
  name: string,
  key: string,
  options: OnceOptions,
  work: Work<T>,
): Promise<OnceResult<T>> {
  const lock = await acquireFiring(client, name, key, options);
  if (!lock) return { ran: false };
  try {
    const value = await runToEnd(work, lock as HeldLock, options.signal);
    await recordSuccess(lock).catch((error: unknown) => Promise.reject(withValue(error, value)));
    return { ran: true, value };
  } finally {
    await releaseQuietly(lock);
  }
}

/** Returns the job's lock, whose `release` records a failure, or undefined if the firing has succeeded. */
export async function acquireFiring(
  client: Locks,
  name: string,
  key: string,
  options: OnceOptions,
): Promise<Lock | undefined> {
  checkOptions('once', options, ['waitMs', 'keepMs', ...LOCK_OPTIONS]);
  const keepMs = integerOf('keepMs', options.keepMs, TTL_MS_MIN, TTL_MS_MAX) ?? 0;
  const given = {
    ...Object.fromEntries(LOCK_OPTIONS.map((option) => [option, options[option]])),
    waitMs: options.waitMs ?? Infinity,
    [FIRING]: { firing: keyOf(key), keepMs },
  };
  try {
    return await client.acquire(name, given);
  } catch (error) {
    if (error instanceof HoldfastError && error.code === 'already_succeeded') return undefined;
    throw error;
  }
}

/** Releases the job's lock with a success. Rejects with `not_recorded`, or with the loss of the lock. */
export function recordSuccess(lock: Lock): Promise<void> {
  return (lock as HeldLock).claim.succeed();
}

/** Rejects if the work has failed, or was told to stop. */
async function runToEnd<T>(work: Work<T>, lock: HeldLock, cancel: AbortSignal | undefined): Promise<T> {
  const { claim } = lock;
  cancel?.throwIfAborted();
  const cancelling = { aborted: () => claim.cancel(cancel!.reason) };
  onAbort(cancel, cancelling);
  let value: T;
  try {
    value = await work(lock);
  } catch (error) {
    if (error instanceof LockLostError && error.reason === 'cancelled') cancel?.throwIfAborted();
    throw lossOr(error, lock);
  } finally {
    offAbort(cancel, cancelling);
  }
  if (claim.leftMs() === 0) throw withValue(claim.error, value);
  cancel?.throwIfAborted();
  if (isGenerator(value)) throw badRequest('the work of once has returned a generator, which has not run');
  return value;
}

function keyOf(key: string): string {
  const bytes = ENCODER.encode(textOf('the key of a firing', key, NAME_CHARACTERS_MAX)).length;
  if (bytes > 0 && bytes <= NAME_CHARACTERS_MAX && !/[\p{Cc}\p{Cs}]/u.test(key)) return key;
  throw wrong('the key of a firing', `1 to ${NAME_CHARACTERS_MAX} bytes without control characters`, key);
}
