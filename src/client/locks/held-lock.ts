/** The lock that a caller gets. It checks the arguments, and leaves the rest to its hold. */
import { HoldfastError, quote, sessionBound } from '../errors.ts';
import { checkOptions, keepMsOf, metadataJson, ttlOf, warnOnce } from '../options.ts';
import * as Op from '../protocol/ops.ts';
import type { Hold } from './hold.ts';
import type { Lock, LockEvent, LockHandle, ReleaseOptions, RenewOptions } from './lock.ts';
import { Member } from './session-lease.ts';

export class HeldLock implements Lock {
  readonly name: string;
  readonly fencingToken: number;
  readonly #hold: Hold;

  constructor(hold: Hold, fencingToken: number) {
    this.name = hold.name;
    this.fencingToken = fencingToken;
    this.#hold = hold;
  }

  /** Like `lockToken` a getter, so that logging or serializing the lock does not show the secret. */
  get hold(): Hold {
    return this.#hold;
  }

  get lockToken(): string {
    return this.#hold.token;
  }

  get signal(): AbortSignal {
    return this.#hold.signal;
  }

  remainingMs(): number {
    this.#hold.isInUse = true;
    return this.#hold.leftMs();
  }

  assertHeld(): void {
    this.#hold.isInUse = true;
    this.#hold.throwIfOver();
  }

  async renew(options: RenewOptions = {}): Promise<void> {
    this.assertHeld();
    checkOptions('renew', options, ['ttlMs', 'metadata']);
    await this.#hold.renew(ttlOf(options.ttlMs) ?? 0, metadataJson(options.metadata));
  }

  async downgrade(): Promise<void> {
    this.#assertSoleUser();
    this.#hold.mayBeDowngraded = true;
    await this.#hold.request(Op.downgrade);
  }

  release(options?: ReleaseOptions): Promise<void> {
    // When `release` is used as a listener, its argument is a signal name or an event.
    if (options?.constructor === Object) checkOptions('release', options, ['keepMs']);
    try {
      if (keepMsOf(options?.keepMs) > 0 && this.#hold instanceof Member) throw sessionBound();
    } catch (error) {
      return Promise.reject(error);
    }
    return this.#hold.release(options?.keepMs);
  }

  detach(): LockHandle {
    this.#assertSoleUser();
    const { name, lockToken, fencingToken, hold } = this;
    if (hold instanceof Member) throw sessionBound();
    hold.detach();
    const pendingTtlMs = hold.keeper.pendingTtls.shortestMs(lockToken);
    // Clients up to 0.3.0 ignore `pendingTtlMs`, so `ttlMs` is limited too.
    const ttlMs = hold.lease.trustedTtlMs;
    return { name, lockToken, fencingToken, ttlMs, ...(pendingTtlMs < Infinity && { pendingTtlMs }) };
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
    const hold = this.#hold;
    hold.isInUse = true;
    (hold.events ??= new EventTarget()).addEventListener(event, listener);
    if (event === 'contended' && !hold.isOver) hold.keeper.contended.listeners.add(this.name, hold);
  }

  removeEventListener(event: LockEvent, listener: () => void): void {
    this.#hold.events?.removeEventListener(event, listener);
  }

  /** Throws unless the lock is held, and no other re-entrant call relies on it. */
  #assertSoleUser(): void {
    this.assertHeld();
    if (this.#hold.users > 1)
      throw new HoldfastError('mode_conflict', 'Another re-entrant call is using this lock');
  }
}
