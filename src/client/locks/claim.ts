/**
 * A held lock or session, which the client trusts until a deadline. A `RenewingClaim` has a TTL of its own, and a
 * `BoundClaim` lasts as long as its session.
 *
 *   held ─release─► released: the claim ends now, or after `keepMs`
 *     ├─ detach ─► detached: the claim goes on without this client
 *     └─ deadline, `lost` event, 410 ─► lost: the signal aborts
 */
import { Entry } from '../collections/heap.ts';
import { errorOf, HoldfastError, located, LockLostError, type LossReason, quote } from '../errors.ts';
import { RELEASE_RETRY_MS } from '../limits.ts';
import * as Op from '../protocol/ops.ts';
import type { OpResponse } from '../protocol/response.ts';
import { type Call, FinalCall, type Params, PLAIN_PARAMS } from '../transport/call.ts';
import type { Keeper, Kept } from './keeper.ts';
import { lossSignal, refresh } from './loss-signal.ts';
import { callOnce } from './single-call.ts';

/** The result of releasing a detached lock. */
const DETACHED = Promise.resolve();

const FAILED: Params = { ...PLAIN_PARAMS, outcome: 'failed' };
const SUCCEEDED: Params = { ...PLAIN_PARAMS, outcome: 'succeeded' };

export abstract class Claim implements Kept {
  readonly keeper: Keeper;
  /** Empty for a session. */
  readonly name: string;
  readonly token: string;
  readonly serial: number;
  readonly due: Entry<Kept> = new Entry(this);
  deadline = 0;
  readonly isFiring: boolean;
  readonly isLeadership: boolean;
  /** Whether the client runs the work under it: in `using`, `once` or a campaign. A close renews it until that ends. */
  isInBlock: boolean;
  /** How many calls of `using` are working under the lock. */
  users = 0;
  mayBeDowngraded = false;
  /** Whether the holder has ended it, or has been thrown its loss. A release by `close` does not count. */
  isEndKnown = false;
  /** Set once the service has confirmed a `Holdfast.release` with its token, which began while it was held. */
  isReleasedByToken = false;
  /** Why the caller has cancelled the firing. Only the holder's checks report it. */
  cancellation: unknown;
  events: EventTarget | undefined;
  /** Tells a group or a leadership that the deadline or the state has changed. */
  changed: ((claim: Claim) => void) | undefined;
  /** Only set while metrics are recorded. */
  declare private endListener: ((outcome: string, endedAt: number) => void) | undefined;
  /** Why the last renewal failed. */
  protected cause: HoldfastError | undefined;
  protected readonly releaseOp: number = Op.release;
  protected wasAcquireSentOnce = false;
  /** What its release reports. A firing has failed unless `succeed` is called. */
  #releaseParams: Params;
  #reason: LossReason | undefined;
  #loss: LockLostError | undefined;
  #release: Promise<void> | undefined;
  #signal: AbortSignal | undefined;
  #isDangerDue = false;

  constructor(keeper: Keeper, { name, token, params }: Call) {
    this.keeper = keeper;
    this.name = name;
    this.token = token;
    this.isFiring = params.firing !== '';
    this.isInBlock = this.isFiring;
    this.isLeadership = params.standby;
    this.#releaseParams = this.isFiring ? FAILED : PLAIN_PARAMS;
    this.serial = keeper.add(this);
  }

  /** The claim whose renewals keep this one alive: itself, or its session. */
  abstract readonly renewer: Claim & Kept['renewer'];
  abstract act(now: number): void;
  abstract linked(): void;
  abstract renew(ttlMs: number, metadata: string): Promise<void>;
  /** Called when the claim is lost, released or detached. */
  protected abstract stop(): void;

  get isOver(): boolean {
    return (this.#reason ?? this.#release) !== undefined;
  }

  get isReleased(): boolean {
    return this.#release !== undefined;
  }

  get isLostToClose(): boolean {
    return this.#reason === 'closed';
  }

  /** Whether it was lost only to a `close`, and the service still holds it. */
  get #isInGrace(): boolean {
    return this.isLostToClose && !this.#release && this.keeper.closing!.covers(this);
  }

  get #endOfSession(): LossReason {
    return this.#reason ?? (this.isReleased ? 'released' : 'session_ended');
  }

  /** Whether it was held until the program ended it, by its token or with its session. */
  get isEndedByProgram(): boolean {
    const isEndedWithSession = this.#reason === 'session_ended' && this.renewer.#endOfSession === 'released';
    return this.isReleasedByToken || isEndedWithSession;
  }

  get isDetached(): boolean {
    return this.#release === DETACHED;
  }

  /** Created on demand, because a session may lose 100,000 locks at once. */
  get loss(): LockLostError | undefined {
    const { name, cause } = this;
    return this.#reason && (this.#loss ??= new LockLostError(name, this.#reason, cause && { cause }));
  }

  /** Why a claim that is over is not held. */
  get error(): LockLostError {
    return this.loss ?? new LockLostError(this.name, this.isDetached ? 'detached' : 'released');
  }

  get signal(): AbortSignal {
    return refresh(
      (this.#signal ??= lossSignal(() => (this.leftMs() === 0 && this.loss) || this.cancellation)),
    );
  }

  /** Tells the work to stop. The claim goes on, so that the next holder does not start before it has. */
  cancel(reason: unknown): void {
    this.cancellation = reason || true;
    if (this.#signal) refresh(this.#signal);
  }

  /** Reads the clock, so it finds a loss even before the timer does. 0 if the claim is over. */
  leftMs(now = this.keeper.host.now()): number {
    const leftMs = Math.min(this.deadline, this.renewer.deadline) - now;
    if (leftMs <= 0) this.lose('expired');
    if (now >= this.renewer.deadline) this.renewer.lose('expired');
    if (this.#reason) this.keeper.notifyNow(this);
    return this.isOver ? 0 : leftMs;
  }

  throwIfOver(): void {
    if (this.leftMs() === 0) throw this.error;
  }

  /** Sends a request about the claim. Rejects if it fails, or if the claim is lost meanwhile. */
  async request(op: number): Promise<void> {
    const { keeper, name, token } = this;
    const error = await callOnce(keeper, { op, name, token }, () => {}, name).catch(
      (why: HoldfastError) => why,
    );
    if (error && isGone(error.code)) this.lose(error.code);
    this.leftMs();
    if (this.loss ?? error) throw this.loss ?? error;
  }

  lose(reason: LossReason): void {
    if (this.isOver) return;
    this.#reason = reason;
    if (this.#signal) this.keeper.notifySoon(this);
    this.#end();
  }

  release(keepMs = 0, timeoutMs = this.keeper.timeoutMs): Promise<void> {
    if (this.#release) return this.#release;
    const { keeper } = this;
    const now = keeper.host.now();
    if (this.leftMs(now) === 0 && !(keepMs > 0 && this.#isInGrace)) return this.#releaseLost();
    const call = new Releasing(this, keepMs > 0 ? Op.renew : this.releaseOp, now + timeoutMs);
    const wasOver = this.isOver;
    call.ttlMs = keepMs;
    if (keepMs === 0) call.params = this.#releaseParams;
    call.wasAcquireSentOnce = keepMs === 0 && this.wasAcquireSentOnce;
    call.mayBeEarly = call.op === Op.release && !this.isFiring && !keeper.closing;
    this.#release = call.result;
    if (keepMs > 0 || this.isFiring) {
      const settled = (): void => {
        keeper.recording.delete(this);
        keeper.closing?.ended(this.token);
      };
      keeper.recording.add(this);
      call.result.then(settled, settled);
    }
    if (!wasOver) this.#end();
    keeper.connection.submit(call);
    return call.result;
  }

  /** Releases a firing's claim with a success. It tries for as long as the claim would outlast an outage. */
  async succeed(): Promise<void> {
    this.throwIfOver();
    this.#releaseParams = SUCCEEDED;
    await this.release(0, Math.max(this.keeper.timeoutMs, this.renewer.trustedTtlMs)).catch(
      (cause: Error) => {
        const message = `The work of ${quote(this.name)} has succeeded, but may run again, because that was not recorded: ${cause.message}`;
        throw new HoldfastError('not_recorded', message, { cause });
      },
    );
  }

  #releaseLost(): Promise<void> {
    // A listener of the loss may have released the lock.
    if (this.#release) return this.#release;
    const { closing, connection } = this.keeper;
    this.abandon();
    // Once `close` has returned, the holder may end the process right after this call.
    const result = closing?.isGraceOver
      ? connection.drain().then(() => Promise.reject(this.loss))
      : Promise.reject(this.loss);
    // The caller need not await a release, and an unhandled rejection would end the process.
    result.catch(() => undefined);
    this.#release = result;
    closing?.ended(this.token);
    return result;
  }

  detach(): void {
    this.#release = DETACHED;
    this.#end();
    this.keeper.closing?.ended(this.token);
  }

  /** Emits `danger`. */
  warn(): void {
    if (!this.events) return;
    this.#isDangerDue = true;
    this.keeper.notifySoon(this);
  }

  notify(): void {
    const isDangerDue = this.#isDangerDue && !this.#release;
    this.#isDangerDue = false;
    if (isDangerDue) this.events!.dispatchEvent(new Event('danger'));
    if (this.#signal) refresh(this.#signal);
  }

  #end(): void {
    this.keeper.drop(this);
    this.changed?.(this);
    this.stop();
    if (this.endListener) this.onEnd(this.endListener);
  }

  /** Tells the listener once how the claim has ended: `released`, `detached`, or the reason of its loss. */
  onEnd(listener: (outcome: string, endedAt: number) => void): void {
    this.endListener = listener;
    if (!this.isOver) return;
    const endedAt = this.keeper.host.now();
    // A lock that ends with its session shares its fate, so it is no loss if the program has ended the session.
    const reason = this.#reason === 'session_ended' ? this.renewer.#endOfSession : this.#reason;
    if (reason || this.isDetached) return listener(reason ?? 'detached', endedAt);
    // A release may find that the service had ended the claim.
    this.#release!.then(
      () => listener('released', endedAt),
      (error: unknown) => listener(error instanceof LockLostError ? error.reason : 'released', endedAt),
    );
  }

  /** Releases in the background, because the service may keep the claim for longer than this client trusts it. */
  abandon(): void {
    const session = this.renewer === (this as Claim) ? undefined : this.renewer;
    // The end of a session releases all its locks.
    if (session?.isReleased) return;
    const giveUpAt = this.keeper.host.now() + RELEASE_RETRY_MS;
    this.keeper.connection.abandon(
      this.releaseOp,
      this.name,
      this.token,
      giveUpAt,
      session,
      this.#releaseParams,
    );
  }
}

/** A release, or a last renewal if the lock is kept. An early release has its result at its interim response. */
class Releasing extends FinalCall {
  readonly #claim: Claim;
  #resolve!: (result?: Promise<never>) => void;
  readonly result = new Promise<void>((resolve) => (this.#resolve = resolve));

  constructor(claim: Claim, op: number, giveUpAt: number) {
    super(op, claim.name, claim.token, giveUpAt);
    this.#claim = claim;
  }

  override responded(response: OpResponse): void {
    const { code } = response;
    // If the release was sent more than once, an earlier copy may have ended the claim. A record must be confirmed.
    const isRecord = this.op === Op.renew || this.params === SUCCEEDED;
    if (code === '' || (isGone(code) && this.sends > 1 && !isRecord)) return this.#resolve();
    this.failed(isGone(code) ? new LockLostError(this.name, code) : errorOf(response, this.name));
  }

  override failed(error: HoldfastError): void {
    if (this.early === 'returned') this.#claim.keeper.host.warn?.(notConfirmed(this.name, error));
    else {
      this.#resolve(located(error));
      this.result.catch(() => undefined);
    }
    if (error.retryable && this.op !== Op.renew) this.#claim.abandon();
  }
}

function notConfirmed(name: string, { message }: HoldfastError): string {
  return `The release of ${quote(name)} was not confirmed, so the lock may stay held until its TTL or session ends: ${message}`;
}

export function isGone(code: string): code is 'not_held' | 'session_ended' {
  return code === 'not_held' || code === 'session_ended';
}
