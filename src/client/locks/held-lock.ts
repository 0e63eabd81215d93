/** The lock that a caller gets. It checks the arguments, and leaves the rest to its claim. */
import { HoldfastError, LockLostError, quote, sessionBound } from '../errors.ts';
import { keepMsOf, metadataJson, ttlOf, warnOfUnknownOptions, warnOnce } from '../options.ts';
import * as Op from '../protocol/ops.ts';
import type { Claim } from './claim.ts';
import { dispose, report } from './disposal.ts';
import type { Lock, LockEvent, LockHandle, ReleaseOptions, RenewOptions } from './lock.ts';
import { BoundClaim } from './session-claim.ts';

export class HeldLock implements Lock {
  readonly name: string;
  readonly fencingToken: number;
  readonly #claim: Claim;

  constructor(claim: Claim, fencingToken: number) {
    this.name = claim.name;
    this.fencingToken = fencingToken;
    this.#claim = claim;
  }

  /** Like `lockToken` a getter, so that logging or serializing the lock does not show the secret. */
  get claim(): Claim {
    return this.#claim;
  }

  get lockToken(): string {
    return this.#claim.token;
  }

  get signal(): AbortSignal {
    return this.#claim.signal;
  }

  remainingMs(): number {
    const leftMs = this.#claim.leftMs();
    return this.#claim.cancellation ? 0 : leftMs;
  }

  assertHeld(): void {
    if (this.remainingMs() > 0) return;
    const { cancellation: cause, loss } = this.#claim;
    throw cause && !loss ? new LockLostError(this.name, 'cancelled', { cause }) : report(this.#claim);
  }

  async renew(options: RenewOptions = {}): Promise<void> {
    this.#assertNotOver();
    warnOfUnknownOptions('renew', options, ['ttlMs', 'metadata']);
    await this.#claim.renew(ttlOf(options.ttlMs) ?? 0, metadataJson(options.metadata));
  }

  async downgrade(): Promise<void> {
    this.#assertSoleUser();
    this.#claim.mayBeDowngraded = true;
    await this.#claim.request(Op.downgrade);
  }

  release(options?: ReleaseOptions): Promise<void> {
    // When `release` is used as a listener, its argument is a signal name or an event.
    if (options?.constructor === Object) warnOfUnknownOptions('release', options, ['keepMs']);
    try {
      if (keepMsOf(options?.keepMs) > 0 && this.#claim instanceof BoundClaim) throw sessionBound();
    } catch (error) {
      return Promise.reject(error);
    }
    this.#claim.isEndKnown = true;
    return this.#claim.release(options?.keepMs);
  }

  detach(): LockHandle {
    this.#assertSoleUser();
    const { name, lockToken, fencingToken, claim } = this;
    if (claim instanceof BoundClaim) throw sessionBound();
    claim.detach();
    const pendingTtlMs = claim.keeper.pendingTtls.shortestMs(lockToken);
    const ttlMs = claim.renewer.trustedTtlMs;
    return { name, lockToken, fencingToken, ttlMs, ...(pendingTtlMs < Infinity && { pendingTtlMs }) };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return dispose([this.#claim]);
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
    const claim = this.#claim;
    (claim.events ??= new EventTarget()).addEventListener(event, listener);
    if (event === 'contended' && !claim.isOver) claim.keeper.contended.listeners.add(this.name, claim);
  }

  removeEventListener(event: LockEvent, listener: () => void): void {
    this.#claim.events?.removeEventListener(event, listener);
  }

  /** Unlike `assertHeld`, it passes for a cancelled firing, whose work may need time to stop. */
  #assertNotOver(): void {
    if (this.#claim.leftMs() === 0) throw report(this.#claim);
  }

  /** Throws unless the lock is held, and no other re-entrant call relies on it. */
  #assertSoleUser(): void {
    this.#assertNotOver();
    if (this.#claim.users > 1)
      throw new HoldfastError('mode_conflict', 'Another re-entrant call is using this lock');
  }
}
