/**
 * Runs one firing of a job once, with two ordinary locks: the job's lock, and the firing's marker.
 *
 *   read the marker ─► wait for the job's lock ─► read the marker ─► work ─► acquire the marker ─► release
 *     └─ held: done      └─ the marker appears      └─ held: done     └─ failed: release
 *
 * Only a success acquires the marker, and nothing releases it. So a marker that is held proves a success,
 * whoever checks or dies. It is acquired before the job's lock is released, so the next holder sees it.
 */
import { offAbort, onAbort } from './aborts.ts';
import type { AcquireOptions } from './acquire-options.ts';
import { HOST } from './contention/all-or-none.ts';
import { errorOf, HoldfastError, LockHeldError, located, quote } from './errors.ts';
import { TTL_MS_MAX, TTL_MS_MIN } from './limits.ts';
import type { HeldLock } from './locks/held-lock.ts';
import type { Lock } from './locks/lock.ts';
import { makeToken } from './locks/tokens.ts';
import { lossOr, type Work } from './locks/using.ts';
import { markerOf } from './marker.ts';
import { checkOptions, checkSignal, durationOf, integerOf, wrong } from './options.ts';
import * as Op from './protocol/ops.ts';
import type { LockState } from './protocol/response.ts';
import { FinalCall, PLAIN_PARAMS } from './transport/call.ts';
import type { Host } from './transport/host.ts';

export interface OnceOptions extends Omit<AcquireOptions, 'mode' | 'limit' | 'permits'> {
  /** How long to wait while other callers run this or another firing of the job, in ms. Default `Infinity`. */
  readonly waitMs?: number | undefined;
  /** How long a success is remembered: 1,000–86,400,000 ms. Default 86,400,000, which is 24 hours. */
  readonly keepMs?: number | undefined;
}

/** `ran` is false if another caller has run the firing successfully. */
export type OnceResult<T> =
  { readonly ran: true; readonly value: T } | { readonly ran: false; readonly value?: undefined };

/** The calls of `Holdfast` that a firing makes. */
interface Client {
  acquire(name: string, options: AcquireOptions): Promise<Lock>;
  get(name: string): Promise<LockState>;
  watch(name: string, options: { signal: AbortSignal }): AsyncIterable<LockState>;
}

const LOCK_OPTIONS = ['ttlMs', 'owner', 'metadata', 'lockDelayMs', 'maxHoldMs', 'signal'] as const;

/** `name` is the full name, and `owner` is the client's default. */
export async function once<T>(
  client: Client,
  { name, key, owner }: { name: string; key: string; owner: string },
  options: OnceOptions,
  work: Work<T>,
): Promise<OnceResult<T>> {
  if (typeof work !== 'function') throw wrong('the fourth argument of once', 'a function', work);
  checkOptions('once', options, ['waitMs', 'keepMs', ...LOCK_OPTIONS]);
  const firing = new Firing(client, name, await markerOf(name, key), options, owner);
  const lock = (await firing.awaitTurn()) as HeldLock | undefined;
  if (!lock) return { ran: false };
  try {
    let value: T;
    try {
      value = await work(lock);
    } catch (error) {
      throw lossOr(error, lock);
    }
    if (!lock.claim.isInGrace) lock.assertHeld();
    await firing.recordSuccess(lock);
    return { ran: true, value };
  } finally {
    await lock[Symbol.asyncDispose]();
  }
}

/** The steps before and after the work. `holdfast run` takes them itself. */
export class Firing {
  readonly #client: Client;
  readonly #host: Host;
  readonly #name: string;
  readonly #marker: string;
  readonly #options: AcquireOptions;
  readonly #keepMs: number;
  readonly #waitUntil: number;

  constructor(client: Client, name: string, marker: string, options: OnceOptions, defaultOwner = '') {
    checkSignal(options.signal);
    this.#client = client;
    this.#host = Reflect.get(client, HOST);
    this.#name = name;
    this.#marker = marker;
    this.#options = {
      ...Object.fromEntries(LOCK_OPTIONS.map((option) => [option, options[option]])),
      owner: options.owner ?? defaultOwner,
    };
    this.#keepMs = integerOf('keepMs', options.keepMs, TTL_MS_MIN, TTL_MS_MAX) ?? TTL_MS_MAX;
    this.#waitUntil = this.#host.now() + durationOf('waitMs', options.waitMs, Infinity);
  }

  /** Returns the job's lock if the caller must do the work, or undefined if the firing is done. */
  async awaitTurn(): Promise<Lock | undefined> {
    while ((await this.#read()) !== 'done') {
      const lock = await this.#acquireUnlessDone();
      if (!lock) continue;
      let state;
      try {
        state = await this.#read();
        if (state === 'open' && lock.remainingMs() > 0) return lock;
      } catch (error) {
        void lock[Symbol.asyncDispose]();
        throw error;
      }
      await lock[Symbol.asyncDispose]();
      if (state === 'done') break;
    }
    return undefined;
  }

  /**
   * Acquires the marker, also on a client that is closing. It tries for as long as the job's lock would
   * outlast an outage. Unlike other acquires it is never withdrawn, because a late copy is still true.
   */
  recordSuccess(lock: Lock): Promise<void> {
    const { keeper, renewer } = (lock as HeldLock).claim;
    const giveUpAt = this.#host.now() + Math.max(keeper.timeoutMs, renewer.trustedTtlMs);
    const call = new FinalCall(Op.acquire, this.#marker, makeToken(), giveUpAt);
    call.ttlMs = this.#keepMs;
    call.params = { ...PLAIN_PARAMS, owner: this.#options.owner! };
    return new Promise((resolve) => {
      call.failed = (cause) => {
        const message = `The work of ${quote(this.#name)} has succeeded, but may run again, because that was not recorded: ${cause.message}`;
        resolve(located(new HoldfastError('not_recorded', message, { cause })));
      };
      // With `lock_held`, another caller has recorded a success. With `not_held`, an earlier copy has.
      call.responded = (response) =>
        ['', 'lock_held', 'not_held'].includes(response.code)
          ? resolve()
          : call.failed(errorOf(response, this.#marker));
      keeper.connection.submit(call);
    });
  }

  get #waitLeftMs(): number {
    return Math.max(0, Math.ceil(this.#waitUntil - this.#host.now()));
  }

  /** An outage is no error while the wait lasts. */
  async #read(): Promise<'done' | 'open' | 'unknown'> {
    const { signal } = this.#options;
    signal?.throwIfAborted();
    const cancellation = { aborted: (): void => {} };
    try {
      const { held } = await new Promise<LockState>((resolve, reject) => {
        cancellation.aborted = () => reject(signal!.reason);
        onAbort(signal, cancellation);
        this.#client.get(this.#marker).then(resolve, reject);
      });
      return held ? 'done' : 'open';
    } catch (error) {
      if (error instanceof HoldfastError && error.retryable && this.#waitLeftMs > 0) return 'unknown';
      throw error;
    } finally {
      offAbort(signal, cancellation);
    }
  }

  /** Leaves the queue when the marker appears, because a long run of another firing may be ahead in it. */
  async #acquireUnlessDone(): Promise<Lock | undefined> {
    const { signal } = this.#options;
    signal?.throwIfAborted();
    const waitMs = this.#waitLeftMs;
    const stop = new AbortController();
    const cancellation = { aborted: () => stop.abort() };
    onAbort(signal, cancellation);
    if (waitMs > 0) void this.#abortWhenDone(stop);
    try {
      return await this.#client.acquire(this.#name, { ...this.#options, waitMs, signal: stop.signal });
    } catch (error) {
      // The next read finds the marker, or reports the caller's abort.
      if (stop.signal.aborted) return undefined;
      if (error instanceof LockHeldError && (await this.#read()) === 'done') return undefined;
      throw error;
    } finally {
      offAbort(signal, cancellation);
      stop.abort();
    }
  }

  async #abortWhenDone(stop: AbortController): Promise<void> {
    try {
      for await (const { held } of this.#client.watch(this.#marker, { signal: stop.signal }))
        if (held) stop.abort();
    } catch {
      // The watch only shortens the wait. Without it, the caller finds the marker when its turn comes.
    }
  }
}
