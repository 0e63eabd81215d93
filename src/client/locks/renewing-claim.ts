/**
 * A claim or session that has a TTL of its own, and renews itself. It can be released in any state.
 *
 *   fresh ─a third of the TTL─► renewing ─two thirds─► in danger ─deadline─► lost
 *     ▲                            │                      │
 *     └───── a renewal succeeds ───┴──────────────────────┘
 */
import { errorOf, HoldfastError, type LossReason, quote } from '../errors.ts';
import { GRID, JITTER, TICK_MS } from '../limits.ts';
import * as Op from '../protocol/ops.ts';
import type { OpResponse } from '../protocol/response.ts';
import { Call, FinalCall, PLAIN_PARAMS } from '../transport/call.ts';
import { deadlineOf } from './deadline.ts';
import { Claim, isGone } from './claim.ts';
import type { Keeper } from './keeper.ts';

export class RenewingClaim extends Claim {
  readonly renewer: RenewingClaim = this;
  readonly renewOp: number = Op.renew;
  readonly #renewUntil: number;
  #ttlMs = 0;
  #renewAt = Infinity;
  #dangerAt = Infinity;
  /** The most recent renewal, until its response arrives. */
  #latest: Call | undefined;
  /** The open renewal that the claim sent by itself. */
  #automatic: Call | undefined;
  /** The open renewals that set a TTL. */
  #ttlChanges: Set<Call> | undefined;
  /** The serial number of the renewal that last set the TTL. Responses to earlier ones may be stale. */
  #ttlSetBy = 0;

  /** `call` is the granted acquire, the adopt, or the request that opened the session. */
  constructor(keeper: Keeper, call: Call, response: OpResponse, maxHoldMs = Infinity) {
    super(keeper, call);
    this.#renewUntil = call.sentAt + response.waitedMs + maxHoldMs;
    this.wasAcquireSentOnce = call.op === Op.acquire && call.sends === 1 && response.status === 201;
    this.#prolong(response, call);
  }

  get renewsItself(): boolean {
    return this.keeper.host.now() < this.#renewUntil;
  }

  get trustedTtlMs(): number {
    return Math.min(this.#ttlMs, this.keeper.pendingTtls.shortestMs(this.token));
  }

  async renew(ttlMs: number, metadata: string): Promise<void> {
    if (ttlMs > 0) {
      this.#assertCanLast(ttlMs);
      this.expectTtl(ttlMs);
    }
    const error = await new Promise((done) => this.#send(ttlMs, metadata, done));
    if (this.loss ?? error) throw this.loss ?? error;
  }

  /** Limits the trust in the claim, because the service may set this TTL from now on. */
  expectTtl(ttlMs: number): void {
    const now = this.keeper.host.now();
    this.deadline = Math.min(this.deadline, deadlineOf(now, 0, ttlMs));
    this.#schedule(now + Math.floor(ttlMs / 3));
  }

  act(now: number): void {
    if (now >= this.deadline) return this.lose('expired');
    if (now >= this.#dangerAt) {
      this.#dangerAt = Infinity;
      this.warn();
    }
    if (now >= this.#renewAt) this.#renewNow();
    this.#schedule();
  }

  /** The service sends a claim's events to the connection that last acquired or renewed it. */
  linked(): void {
    this.#renewNow();
  }

  override lose(reason: LossReason): void {
    if (this.isOver) return;
    if (this.#dangerAt < Infinity) this.warn();
    const overdue = reason === 'expired' && (this.#automatic ?? this.#latest);
    if (overdue) this.cause ??= this.keeper.connection.timeoutOf(overdue);
    super.lose(reason);
  }

  override release(keepMs?: number, timeoutMs?: number): Promise<void> {
    // A renewal that is retried after a keep must not replace its TTL.
    if (this.#ttlChanges && !this.isOver) for (const renewal of this.#ttlChanges) renewal.ttlMs = 0;
    return super.release(keepMs, timeoutMs);
  }

  protected stop(): void {
    this.#forgetAutomatic();
  }

  protected renewed(response: OpResponse, call: Call): void {
    if (call.ttlMs > 0) this.#ttlSetBy = call.serial;
    this.#forgetAutomatic();
    this.cause = undefined;
    // A later renewal may have overtaken this one.
    this.#prolong(response, call, call === this.#latest ? -Infinity : this.deadline);
  }

  /**
   * Sets the three times of the diagram above from a grant or a renewal. They count from when the request was sent,
   * because the service can't have started the TTL earlier.
   *
   * An acquire with a TTL of 30 s is sent at 0 s, and is granted after 6 s in the queue. So the TTL ends at 36 s or
   * later, and the deadline is a safety margin before that. The claim is in danger 10 s before its deadline. It is
   * renewed between 15 and 16 s, and rounded down to a grid of 300 ms so that renewals share frames.
   *
   * Now suppose that an earlier renewal to a TTL of 3 s had no response. It may still arrive, right after this
   * request, and cut the TTL. So only 3 s from `sentAt` are trusted, and the next renewal is due after about 1 s.
   */
  #prolong({ waitedMs, expiresInMs, ttlMs }: OpResponse, { sentAt }: Call, atLeastUntil = -Infinity): void {
    const shortestMs = this.keeper.pendingTtls.shortestMs(this.token);
    this.#ttlMs = ttlMs;
    // The retry of an acquire returns a claim that has less than its TTL left.
    const leftMs = Math.min(expiresInMs, shortestMs);
    // A pending TTL may have begun right after the request was sent.
    const delayMs = Math.min(waitedMs, shortestMs - leftMs);
    this.deadline = Math.max(atLeastUntil, deadlineOf(sentAt, delayMs, leftMs));
    const renewAt = sentAt + delayMs + (leftMs / 3) * (1 - JITTER * this.keeper.host.random());
    const fullMs = Math.min(ttlMs, shortestMs);
    const gridMs = Math.ceil(fullMs * GRID);
    this.#renewAt = Math.floor(renewAt / gridMs) * gridMs;
    this.#dangerAt = Math.floor(this.deadline - fullMs / 3);
    this.#schedule();
  }

  protected renewBy(time: number): void {
    if (time < this.#renewAt) this.#schedule(time);
  }

  #schedule(renewBy = Infinity): void {
    this.#renewAt = Math.min(this.#renewAt, renewBy);
    this.keeper.schedule(this, Math.min(this.#renewAt, this.#dangerAt, this.deadline));
    this.changed?.(this);
  }

  #renewNow(): void {
    // The connection retries an automatic renewal that is still open. The holder's own may fail.
    if (this.renewsItself) this.#automatic ??= this.#send(0, '');
    this.#renewAt = Infinity;
  }

  /** `done` gets the error, if there is one. An automatic renewal has no `done`. */
  #send(ttlMs: number, metadata: string, done?: (error?: HoldfastError) => void): Call {
    const { connection, host, pendingTtls, timeoutMs } = this.keeper;
    // A renewal on which the claim depends is tried until the deadline.
    const giveUpAt = Math.min(this.deadline, done && this.renewsItself ? host.now() + timeoutMs : Infinity);
    const Renewal = this.isFiring ? FinalCall : Call;
    const call = (this.#latest = new Renewal(this.renewOp, this.name, this.token, giveUpAt));
    const ended = (error: HoldfastError | undefined, response?: OpResponse): void => {
      this.#ttlChanges?.delete(call);
      pendingTtls.settle(call, response?.status);
      if (call === this.#automatic) this.#automatic = undefined;
      if (error) this.#renewalFailed(error);
      else if (call.serial >= this.#ttlSetBy && !this.isOver) this.renewed(response!, call);
      if (call === this.#latest) this.#latest = undefined;
      done?.(error);
    };
    call.isAutomatic = !done;
    call.ttlMs = ttlMs;
    if (metadata) call.params = { ...PLAIN_PARAMS, metadata };
    call.responded = (response) => ended(response.code ? errorOf(response, this.name) : undefined, response);
    call.failed = ended;
    call.staysOpen = () => this.#continueWith(call);
    if (ttlMs > 0) {
      (this.#ttlChanges ??= new Set()).add(call);
      pendingTtls.add(this.token, ttlMs);
    }
    connection.submit(call);
    return call;
  }

  /** Makes a renewal that has succeeded the automatic one. Its retries must not undo a later renewal by hand. */
  #continueWith(call: Call): boolean {
    if (this.isOver || this.#automatic || !this.renewsItself || call.serial < this.#ttlSetBy) return false;
    Object.assign(call, { ttlMs: 0, params: PLAIN_PARAMS, isAutomatic: true, giveUpAt: this.deadline });
    this.#automatic = call;
    this.#latest ??= call;
    return true;
  }

  /** If the claim may still be valid, the renewal is retried until the deadline. */
  #renewalFailed(error: HoldfastError): void {
    if (isGone(error.code)) this.lose(error.code);
    if (this.isOver) return;
    this.cause = error;
    const now = this.keeper.host.now();
    this.#schedule(now + Math.max(TICK_MS, Math.floor((this.deadline - now) / 3)));
  }

  /** Without a server an open renewal would keep the process alive until the deadline. */
  #forgetAutomatic(): void {
    if (this.#automatic) this.keeper.connection.forget(this.#automatic);
    this.#automatic = undefined;
  }

  /** The claim is trusted only for a pending TTL, which is enough while it renews itself. */
  #assertCanLast(ttlMs: number): void {
    // The TTL of an open renewal is normally pending only until its response.
    if (this.#ttlChanges?.size) return;
    const pendingMs = this.keeper.pendingTtls.shortestMs(this.token);
    if (ttlMs <= Math.max(pendingMs, this.#renewUntil - this.keeper.host.now())) return;
    throw new HoldfastError(
      'ttl_pending',
      `A late copy of an earlier renewal may still give ${quote(this.name)} a TTL of ${pendingMs} ms, so it can't be extended beyond that`,
    );
  }
}
