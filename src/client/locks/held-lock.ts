/**
 * One held lock: how long the client may trust it, and when it renews itself. A session
 * works in the same way, and its locks follow it.
 *
 *   held ─release─► released: the claim ends now, or after `keepMs`
 *     ├─ detach ─► detached: the claim goes on without this object
 *     └─ deadline, `lost` event, 410 ─► lost: the signal aborts
 */
import type { OpResponse } from '../protocol/response.ts';
import { Call, FinalCall, PLAIN_TERMS } from '../transport/call.ts';
import * as Op from '../protocol/ops.ts';
import { deadlineOf } from './deadline.ts';
import {
  errorOf,
  HoldfastError,
  located,
  LockLostError,
  type LossReason,
  quote,
  sessionBound,
} from '../errors.ts';
import type { Keeper } from './keeper.ts';
import type { KeptLock } from './kept-lock.ts';
import { lossSignal, refresh } from './loss-signal.ts';
import { startVerifying, verifySome } from './verifying.ts';
import type { LockEvent, LockHandle, ReleaseOptions, RenewOptions } from './lock.ts';
import { checkOptions, keepMsOf, metadataJson, ttlOf, warnOnce } from '../options.ts';
import { GRID, JITTER, TICK_MS } from '../limits.ts';

const NO_LOCKS: readonly HeldLock[] = [];
/** The result of releasing a detached lock. */
const DETACHED = Promise.resolve();

export interface HoldTerms {
  /** For how long the lock renews itself, in ms. */
  readonly maxHoldMs: number;
  /** The session that the lock belongs to. It renews the lock. */
  readonly session: HeldLock | undefined;
}

/** The terms of a session, which renews itself indefinitely. */
export const FOREVER: HoldTerms = { maxHoldMs: Infinity, session: undefined };

export class HeldLock implements KeptLock {
  /** Empty for a session. */
  readonly name: string;
  readonly fencingToken: number;
  readonly session: HeldLock | undefined;
  dueAt = 0;
  readonly #keeper: Keeper;
  readonly #token: string;
  readonly #heldSince: number;
  /** When the lock stops renewing itself, on the client's clock. */
  readonly #renewUntil: number;
  readonly #wasAcquireSentOnce: boolean;
  #ttlMs = 0;
  #deadline = 0;
  /** Whether a keep-alive has renewed this lock, so that its session's deadline replaces its own. */
  #followsSession = false;
  #renewAt = Infinity;
  #dangerAt = Infinity;
  /** The most recent renewal, until its response arrives. */
  #renewal: Call | undefined;
  #renewalCount = 0;
  /** The number of the renewal that last set the TTL. Responses to earlier ones may be stale. */
  #ttlSetBy = 0;
  /** The open renewal that the lock sent automatically. */
  #automatic: Call | undefined;
  /** The open renewals that set a TTL. */
  #ttlChanges: Set<Call> | undefined;
  #loss: LockLostError | undefined;
  /** Why the last renewal failed. */
  #cause: HoldfastError | undefined;
  #release: Promise<void> | undefined;
  #signal: AbortSignal | undefined;
  #mayBeDowngraded = false;
  #users = 0;
  #wasChecked = false;
  #events: EventTarget | undefined;
  #dueEvents: LockEvent[] | undefined;
  #isLossReported = false;

  /** `call` is the granted acquire, the renewal that adopted the lock, or the request that opened the session. */
  constructor(keeper: Keeper, call: Call, response: OpResponse, { maxHoldMs, session }: HoldTerms) {
    this.name = call.name;
    this.#token = call.token;
    this.fencingToken = response.fencingToken;
    this.session = session;
    this.#keeper = keeper;
    this.#heldSince = response.receivedAt;
    this.#renewUntil = call.sentAt + response.waitedMs + maxHoldMs;
    this.#wasAcquireSentOnce =
      call.op === Op.acquire && call.sends === 1 && response.status === 201 && !session;
    if (!keeper.hasEvents) startVerifying(this);
    this.#prolong(response, call);
  }

  /** A getter, so that logging or serializing the lock does not show the secret. */
  get lockToken(): string {
    return this.#token;
  }

  get isDetached(): boolean {
    return this.#release === DETACHED;
  }

  /** Whether a downgrade was sent, so that the lock may be shared by now. */
  get mayBeDowngraded(): boolean {
    return this.#mayBeDowngraded;
  }

  /** How many calls of `using` are working under this lock. */
  get users(): number {
    return this.#users;
  }

  set users(count: number) {
    this.#users = count;
  }

  get signal(): AbortSignal {
    this.#signal ??= lossSignal(() => {
      this.#check();
      return this.#loss;
    });
    return refresh(this.#signal);
  }

  remainingMs(): number {
    this.#wasChecked = true;
    return this.leftMs();
  }

  assertHeld(): void {
    this.#wasChecked = true;
    this.throwIfOver();
  }

  /** Like `remainingMs`, but does not mark the lock as in use. */
  leftMs(): number {
    const now = this.#check();
    return this.#isOver ? 0 : this.#trustedUntil - now;
  }

  /** Like `assertHeld`, but does not mark the lock as in use. */
  throwIfOver(): void {
    this.#check();
    if (this.#loss) throw this.#loss;
    if (this.#release) throw new LockLostError(this.name, this.isDetached ? 'detached' : 'released');
  }

  async renew(options: RenewOptions = {}): Promise<void> {
    this.assertHeld();
    checkOptions('renew', options, ['ttlMs', 'metadata']);
    const ttlMs = ttlOf(options.ttlMs) ?? 0;
    const metadata = metadataJson(options.metadata);
    if (ttlMs > 0) {
      this.#assertCanLast(ttlMs);
      this.expectTtl(ttlMs);
    }
    const error = await new Promise((done) => this.#renew(ttlMs, metadata, done));
    if (this.#loss ?? error) throw this.#loss ?? error;
  }

  async downgrade(): Promise<void> {
    this.#assertSoleUser();
    this.#mayBeDowngraded = true;
    const { connection, host, timeoutMs } = this.#keeper;
    const error = await new Promise<HoldfastError | undefined>((done) => {
      const call = new Call(Op.downgrade, this.name, this.#token, host.now() + timeoutMs);
      call.failed = done;
      call.responded = (response) => {
        if (isGone(response.code)) this.lose(response.code);
        done(response.code === '' ? undefined : errorOf(response, this.name));
      };
      connection.submit(call);
    });
    this.#check();
    if (this.#loss ?? error) throw this.#loss ?? error;
  }

  release(options?: ReleaseOptions): Promise<void> {
    // When `release` is used as a listener, its argument is a signal name or an event.
    if (options?.constructor === Object) checkOptions('release', options, ['keepMs']);
    if (options?.keepMs === undefined) return (this.#release ??= this.#startRelease(0));
    return this.#keep(options.keepMs);
  }

  detach(): LockHandle {
    this.#assertSoleUser();
    if (this.session) throw sessionBound();
    this.#release = DETACHED;
    this.#stopRenewing();
    this.#keeper.drop(this);
    const { name, lockToken, fencingToken, trustedTtlMs } = this;
    const pendingTtlMs = this.#keeper.pendingTtls.shortestMs(lockToken);
    // Clients up to 0.3.0 ignore `pendingTtlMs`, so `ttlMs` is limited too.
    return {
      name,
      lockToken,
      fencingToken,
      ttlMs: trustedTtlMs,
      ...(pendingTtlMs < Infinity && { pendingTtlMs }),
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release().catch(() => undefined);
  }

  on(event: LockEvent, listener: () => void): this {
    this.addEventListener(event, listener);
    return this;
  }

  off(event: LockEvent, listener: () => void): this {
    this.removeEventListener(event, listener);
    return this;
  }

  addEventListener(event: LockEvent, listener: () => void): void {
    if (event !== 'danger' && event !== 'contended') {
      warnOnce(`A lock has no event ${quote(event)}, only danger and contended. Its signal reports a loss.`);
    }
    (this.#events ??= new EventTarget()).addEventListener(event, listener);
  }

  removeEventListener(event: LockEvent, listener: () => void): void {
    this.#events?.removeEventListener(event, listener);
  }

  // ---- called by the keeper

  get isInUse(): boolean {
    return this.#wasChecked || this.#users > 0 || (this.#signal ?? this.#events) !== undefined;
  }

  get isReleased(): boolean {
    return this.#release !== undefined;
  }

  get renewsItself(): boolean {
    return this.session === undefined && this.#keeper.host.now() < this.#renewUntil;
  }

  get trustedTtlMs(): number {
    return Math.min(this.#ttlMs, this.#keeper.pendingTtls.shortestMs(this.#token));
  }

  expectTtl(ttlMs: number): void {
    // The service rejects a TTL for a lock in a session.
    if (this.session) return;
    const now = this.#keeper.host.now();
    this.#deadline = Math.min(this.#deadline, deadlineOf(now, 0, ttlMs));
    this.#renewAt = Math.min(this.#renewAt, now + Math.floor(ttlMs / 3));
    this.#schedule();
  }

  act(now: number): void {
    if (now >= this.#deadline) return this.lose('expired');
    if (now >= this.#dangerAt) {
      this.#dangerAt = Infinity;
      this.emit('danger');
    }
    if (now >= this.#renewAt) this.renewSoon();
    this.#schedule();
  }

  renewSoon(): void {
    this.#renewAt = Infinity;
    // The connection retries an automatic renewal that is still open. The holder's own may fail.
    if (this.renewsItself) this.#automatic ??= this.#renew(0, '');
  }

  lose(reason: LossReason): void {
    if (this.#isOver) return;
    if (this.#dangerAt < Infinity) this.emit('danger');
    const overdue = reason === 'expired' ? (this.#automatic ?? this.#renewal) : undefined;
    const cause = this.#cause ?? (overdue && this.#keeper.connection.timeoutOf(overdue));
    this.#loss = new LockLostError(this.name, reason, cause && { cause });
    this.#stopRenewing();
    this.#keeper.drop(this);
    this.#keeper.notifySoon(this);
    this.#endLocks();
  }

  /** The service may keep the claim until its TTL ends, so the client retries the release until then. */
  releaseFailed(error: HoldfastError, isKept: boolean): void {
    void quietly(this.#release!);
    if (error.retryable && !isKept) this.#abandon(this.#trustedUntil);
  }

  emit(event: LockEvent): void {
    for (const lock of this.#locks()) lock.emit(event);
    (this.#dueEvents ??= []).push(event);
    this.#keeper.notifySoon(this);
  }

  notify(): void {
    while (this.#dueEvents?.length) {
      const event = this.#dueEvents.shift()!;
      if (!this.#release) this.#events?.dispatchEvent(new Event(event));
    }
    if (!this.#loss || this.#isLossReported) return;
    this.#isLossReported = true;
    if (this.#signal) refresh(this.#signal);
  }

  // ---- internal

  /** Lost, released or detached. */
  get #isOver(): boolean {
    return (this.#loss ?? this.#release) !== undefined;
  }

  get #trustedUntil(): number {
    return this.#followsSession ? this.session!.#deadline : this.#deadline;
  }

  /** The locks of this session. */
  #locks(): readonly HeldLock[] {
    if (this.name !== '') return NO_LOCKS;
    return this.#keeper.find((lock) => lock.session === this) as HeldLock[];
  }

  /** Returns the current time. */
  #check(): number {
    const now = this.#keeper.host.now();
    if (now >= this.#trustedUntil) this.lose('expired');
    // A lock that was granted after the last keep-alive may have a later deadline than its session.
    if (this.session && now >= this.session.#deadline) this.session.lose('expired');
    if (this.#loss) this.notify();
    return now;
  }

  #prolong({ waitedMs, expiresInMs, ttlMs }: OpResponse, { sentAt }: Call, atLeastUntil = -Infinity): void {
    const shortestMs = this.session ? Infinity : this.#keeper.pendingTtls.shortestMs(this.#token);
    this.#ttlMs = ttlMs;
    // The retry of an acquire returns a claim that has less than its TTL left.
    const leftMs = Math.min(expiresInMs, shortestMs);
    // A pending TTL may have begun right after the request was sent.
    const delayMs = Math.min(waitedMs, shortestMs - leftMs);
    this.#deadline = Math.max(atLeastUntil, deadlineOf(sentAt, delayMs, leftMs));
    if (this.session === undefined) {
      const renewAt = sentAt + delayMs + (leftMs / 3) * (1 - JITTER * this.#keeper.host.random());
      const fullMs = Math.min(ttlMs, shortestMs);
      const gridMs = Math.ceil(fullMs * GRID);
      this.#renewAt = Math.floor(renewAt / gridMs) * gridMs;
      this.#dangerAt = Math.floor(this.#deadline - fullMs / 3);
    }
    this.#schedule();
  }

  /** Call this only while the lock is held. */
  #schedule(): void {
    this.dueAt = Math.min(this.#renewAt, this.#dangerAt, this.#deadline);
    this.#keeper.keep(this);
  }

  /** `done` gets the error, if there is one. An automatic renewal has no `done`. */
  #renew(ttlMs: number, metadata: string, done?: (error?: HoldfastError) => void): Call {
    const op = this.name === '' ? Op.sessionKeepAlive : Op.renew;
    const number = ++this.#renewalCount;
    const ended = (status?: number): void => {
      this.#ttlChanges?.delete(call);
      this.#keeper.pendingTtls.settle(call, status);
    };
    const failed = (error: HoldfastError): void => {
      this.#renewalFailed(error, call);
      done?.(error);
    };
    const now = this.#keeper.host.now();
    // A renewal on which the lock depends is tried until the deadline.
    const isVital = !done || now >= this.#renewUntil;
    const giveUpAt = Math.min(this.#trustedUntil, isVital ? Infinity : now + this.#keeper.timeoutMs);
    const call: Call = Object.assign(new Call(op, this.name, this.#token, giveUpAt), {
      isAutomatic: !done,
      ttlMs,
      terms: metadata === '' ? PLAIN_TERMS : { ...PLAIN_TERMS, metadata },
      responded: (response: OpResponse) => {
        ended(response.status);
        if (response.code !== '') {
          if (isGone(response.code)) this.lose(response.code);
          return failed(errorOf(response, this.name));
        }
        if (number > this.#ttlSetBy && !this.#isOver) {
          if (ttlMs > 0) this.#ttlSetBy = number;
          this.#renewed(response, call);
        }
        done?.();
      },
      failed(error: HoldfastError) {
        ended();
        failed(error);
      },
    });
    if (ttlMs > 0) {
      (this.#ttlChanges ??= new Set()).add(call);
      this.#keeper.pendingTtls.add(this.#token, ttlMs);
    }
    this.#renewal = call;
    this.#keeper.connection.submit(call);
    return call;
  }

  #renewed(response: OpResponse, call: Call): void {
    const isLatest = call === this.#renewal;
    // If the call were kept until the next renewal, it would be promoted to the old generation, which
    // makes garbage collection more expensive.
    if (isLatest) this.#renewal = undefined;
    this.#stopRenewing();
    this.#cause = undefined;
    // A later renewal may have overtaken this one.
    this.#prolong(response, call, isLatest ? -Infinity : this.#deadline);
    if (this.name === '') this.#keptAlive(call);
  }

  #keptAlive({ sentAt }: Call): void {
    this.#keeper.addFollowers((kept) => {
      const lock = kept as HeldLock;
      // A keep-alive that was sent before a lock was acquired did not renew it.
      const follows = lock.session === this && sentAt >= lock.#heldSince;
      if (follows) lock.#followsSession = true;
      return follows;
    });
    const { connection, host, timeoutMs } = this.#keeper;
    verifySome(connection, this, host.now() + timeoutMs);
  }

  /** The claim may still be valid, so the lock retries until its deadline. */
  #renewalFailed(error: HoldfastError, call: Call): void {
    if (call === this.#renewal) this.#renewal = undefined;
    if (call === this.#automatic) this.#automatic = undefined;
    this.#cause = error;
    if (this.#isOver || this.session) return;
    const now = this.#keeper.host.now();
    this.#renewAt = Math.min(this.#renewAt, now + Math.max(TICK_MS, Math.floor((this.#deadline - now) / 3)));
    this.#schedule();
  }

  /** The lock is trusted only for a pending TTL, which is enough while it renews itself. */
  #assertCanLast(ttlMs: number): void {
    // The TTL of an open renewal is normally pending only until its response.
    if (this.#ttlChanges?.size) return;
    const pendingMs = this.#keeper.pendingTtls.shortestMs(this.#token);
    if (ttlMs <= Math.max(pendingMs, this.#renewUntil - this.#keeper.host.now())) return;
    throw new HoldfastError(
      'ttl_pending',
      `A late copy of an earlier renewal may still give ${quote(this.name)} a TTL of ${pendingMs} ms, so it can't be extended beyond that`,
    );
  }

  /** Throws unless the lock is held, and no other re-entrant call relies on it. */
  #assertSoleUser(): void {
    this.assertHeld();
    if (this.#users > 1)
      throw new HoldfastError('mode_conflict', 'Another re-entrant call is using this lock');
  }

  /** Without a server an open renewal would keep the process alive until the lock's deadline. */
  #stopRenewing(): void {
    if (this.#automatic) this.#keeper.connection.forget(this.#automatic);
    this.#automatic = undefined;
  }

  /** After an invalid `keepMs` the lock is still held. */
  #keep(keepMs: number): Promise<void> {
    try {
      if (keepMsOf(keepMs) > 0 && this.session) throw sessionBound();
    } catch (error) {
      return Promise.reject(error);
    }
    return (this.#release ??= this.#startRelease(keepMs));
  }

  #startRelease(keepMs: number): Promise<void> {
    const now = this.#check();
    const giveUpAt = now + this.#keeper.timeoutMs;
    this.#stopRenewing();
    this.#keeper.released(this);
    this.#endLocks();
    if (this.name === '') this.#keeper.notify();
    if (this.#loss) {
      // The service may keep the claim for longer than this client trusted it.
      this.#abandon(giveUpAt);
      return quietly(Promise.reject(this.#loss));
    }
    // A renewal that is retried after the keep must not replace its TTL.
    for (const renewal of this.#ttlChanges ?? []) renewal.ttlMs = 0;
    return new Promise((resolve) => {
      const call = new Releasing(this, keepMs > 0 ? Op.renew : this.#releaseOp, giveUpAt, resolve);
      call.ttlMs = keepMs;
      call.wasAcquireSentOnce = keepMs === 0 && this.#wasAcquireSentOnce;
      this.#keeper.connection.submit(call);
    });
  }

  get #releaseOp(): number {
    return this.name === '' ? Op.sessionEnd : Op.release;
  }

  #abandon(giveUpAt: number): void {
    this.#keeper.connection.abandon(this.#releaseOp, this.name, this.#token, giveUpAt, this.session);
  }

  #endLocks(): void {
    for (const lock of this.#locks()) lock.lose('session_ended');
  }
}

/** A release, or a last renewal if the lock is kept. */
class Releasing extends FinalCall {
  readonly #lock: HeldLock;
  readonly #resolve: (result?: Promise<never>) => void;

  constructor(lock: HeldLock, op: number, giveUpAt: number, resolve: (result?: Promise<never>) => void) {
    super(op, lock.name, lock.lockToken, giveUpAt);
    this.#lock = lock;
    this.#resolve = resolve;
  }

  override responded(response: OpResponse): void {
    const { code } = response;
    // If the release was sent more than once, an earlier copy may have ended the claim.
    if (code === '' || (isGone(code) && this.sends > 1 && this.op !== Op.renew)) return this.#resolve();
    this.failed(isGone(code) ? new LockLostError(this.name, code) : errorOf(response, this.name));
  }

  override failed(error: HoldfastError): void {
    this.#resolve(located(error));
    this.#lock.releaseFailed(error, this.op === Op.renew);
  }
}

function isGone(code: string): code is 'not_held' | 'session_ended' {
  return code === 'not_held' || code === 'session_ended';
}

/** Prevents an unhandled rejection, which would end the process, when nobody waits for the release. */
function quietly<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => undefined);
  return promise;
}
