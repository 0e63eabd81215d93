/**
 * One acquire, from the call until the caller gets the lock. The object doubles as the request, to keep
 * allocations per lock low.
 *
 *   sent ── granted ─► resolved with the lock
 *     ▲ └─ granted, but its time is over ─► released, and sent again
 *     └─── rejected, and time is left to wait
 *          rejected, aborted, no response ─► rejected, and whatever may be held is released
 */
import { offAbort, onAbort } from '../aborts.ts';
import type { OpResponse } from '../protocol/response.ts';
import { Call, type Params } from '../transport/call.ts';
import * as Op from '../protocol/ops.ts';
import { deadlineOf } from './deadline.ts';
import {
  badRequest,
  errorOf,
  type HoldfastError,
  located,
  sessionEnded,
  UnavailableError,
  WaitTimeoutError,
} from '../errors.ts';
import { HeldLock } from './held-lock.ts';
import type { Keeper } from './keeper.ts';
import { RenewingClaim } from './renewing-claim.ts';
import { BoundClaim, type SessionClaim } from './session-claim.ts';
import { BACKOFF_MS, BACKOFF_MS_MAX } from '../limits.ts';
import { type AcquireOptions, FIRING, GROUP_WAIT_UNTIL, PACED, STANDBY } from '../acquire-options.ts';
import { checkAcquireOptions, durationOf, paramsOf, ttlOf, warnOnce } from '../options.ts';
import { makeToken } from './tokens.ts';

/** The parameters for acquires that don't set their own. */
export interface AcquireDefaults {
  readonly params: Params;
  /** 0 in a session, whose TTL applies instead. */
  readonly ttlMs: number;
  readonly session: SessionClaim | undefined;
}

export class Acquiring extends Call {
  readonly maxHoldMs: number;
  readonly session: SessionClaim | undefined;
  readonly #keeper: Keeper;
  readonly #options: AcquireOptions & { readonly [GROUP_WAIT_UNTIL]?: number };
  #resolve!: (lock: HeldLock | Promise<never>) => void;

  constructor(keeper: Keeper, defaults: AcquireDefaults, name: string, options: AcquireOptions) {
    checkAcquireOptions(options);
    const now = keeper.host.now();
    const waitMs = durationOf('waitMs', options.waitMs, 0);
    super(Op.acquire, keeper.nameOf(name), '', now + waitMs + keeper.timeoutMs);
    const { params, ttlMs, session } = defaults;
    if (session && options.ttlMs !== undefined) {
      throw badRequest("a lock in a session has the session's ttlMs");
    }
    this.ttlMs = ttlOf(options.ttlMs) ?? ttlMs;
    this.params = paramsOf(options, params);
    if (FIRING in options) this.params = { ...this.params, ...(options[FIRING] as Partial<Params>) };
    if (STANDBY in options) this.params = { ...this.params, standby: true };
    if (waitMs > 0) this.waitUntil = now + waitMs;
    this.maxHoldMs = durationOf('maxHoldMs', options.maxHoldMs, Infinity);
    if (session && this.maxHoldMs < Infinity) warnOnce('maxHoldMs has no effect in a session.');
    this.session = session;
    this.isPaced = PACED in options;
    this.#keeper = keeper;
    this.#options = options;
  }

  start(resolve: (lock: HeldLock | Promise<never>) => void, traceparent?: string): void {
    this.#resolve = resolve;
    if (traceparent) this.traceparent = traceparent;
    const { signal } = this.#options;
    if (signal?.aborted) return this.#fail(signal.reason);
    onAbort(signal, this);
    this.#request();
  }

  override responded(response: OpResponse): void {
    const { status, code, receivedAt, retryAfterMs } = response;
    if (code !== 'queue_full') this.#keeper.longQueues.leave(this);
    if (status < 200) return;
    if (code === '') return this.#granted(response);
    // An earlier copy of the request was granted, and that claim ended before the client learned of it.
    if (code === 'not_held' && receivedAt < this.giveUpAt) return this.#request(BACKOFF_MS);
    // This request, or an earlier copy that is still in flight, may yet acquire the lock, so release it.
    // Not so a group's rejected batch, whose many futile releases would add to the overload.
    if (this.sends > 1 || (status >= 500 && !(this.isPaced && code === 'overloaded')))
      this.#releaseInBackground();
    const isHeld = code === 'wait_timeout' || (code === 'lock_held' && this.waitUntil > 0);
    // The service ends a long wait that was not resent in time. Other rejections may clear after a pause.
    const pauseMs = isHeld ? BACKOFF_MS : Math.min(retryAfterMs, BACKOFF_MS_MAX);
    if (pauseMs > 0 && receivedAt + pauseMs < this.waitUntil) {
      if (code === 'queue_full') return this.#request(0, response);
      this.rejection = errorOf(response, this.name);
      return this.#request(pauseMs);
    }
    if (isHeld) return this.#fail(new WaitTimeoutError(this.name, response, this.#options.waitMs!));
    this.#fail(errorOf(response, this.name));
  }

  override failed(error: HoldfastError): void {
    if (this.sends > 0) this.#releaseInBackground();
    this.#fail(error);
  }

  override presumedQueued(): void {
    this.#keeper.longQueues.leave(this);
  }

  aborted(): void {
    if (this.#keeper.connection.forget(this)) this.#releaseInBackground();
    this.#fail(this.#options.signal!.reason);
  }

  #granted(response: OpResponse): void {
    const { receivedAt, waitedMs, expiresInMs } = response;
    // The end of the session may have overtaken this response, and nothing would renew the lock.
    const hasSessionEnded = this.session?.leftMs() === 0;
    if (!hasSessionEnded && receivedAt < deadlineOf(this.sentAt, waitedMs, expiresInMs)) {
      this.#end();
      const claim = this.session
        ? new BoundClaim(this.session, this, response)
        : new RenewingClaim(this.#keeper, this, response, this.maxHoldMs);
      return this.#resolve(new HeldLock(claim, response.fencingToken));
    }
    this.#releaseInBackground();
    if (hasSessionEnded) return this.#fail(sessionEnded());
    // This process was paused for longer than the TTL, so somebody else may hold the lock by now.
    if (receivedAt < this.giveUpAt) return this.#request();
    this.#fail(new UnavailableError('The lock was granted, but its TTL had passed when the response came'));
  }

  #request(pauseMs = 0, queueFull?: OpResponse): void {
    const { connection, longQueues } = this.#keeper;
    this.token = makeToken();
    this.sends = 0;
    this.waitMs = 0;
    if (queueFull) longQueues.rejected(this, queueFull);
    else if (pauseMs > 0 || !longQueues.join(this)) connection.submit(this, pauseMs);
    if (this.isDeferred && this.session?.isOver) connection.fail(this, sessionEnded());
    else if (this.isDeferred) this.session?.deferred.add(this);
  }

  #releaseInBackground(): void {
    const { connection, host, timeoutMs } = this.#keeper;
    const now = host.now();
    // A group that still waits would queue behind this claim until it expires.
    const blocksUntil = Math.min(now + this.ttlMs, this.#options[GROUP_WAIT_UNTIL] ?? 0);
    const giveUpAt = Math.max(now + timeoutMs, blocksUntil);
    connection.abandon(Op.release, this.name, this.token, giveUpAt, this.session);
  }

  #fail(reason: unknown): void {
    this.#end();
    this.#keeper.longQueues.leave(this);
    this.#resolve(located(reason));
  }

  #end(): void {
    offAbort(this.#options.signal, this);
    this.session?.deferred.delete(this);
  }
}
