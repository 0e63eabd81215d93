/**
 * Closes a client without handing on a lock whose work is still stopping.
 *
 *   calls fail, signals abort ─► grace: holders release ─► the rest is released or left ─► disconnected
 */
import type { Host } from '../transport/host.ts';
import { GRACE_MS, TTL_MS } from '../limits.ts';
import * as Op from '../protocol/ops.ts';
import type { Timer } from '../timers.ts';
import { type Call, FinalCall } from '../transport/call.ts';
import type { Connection } from '../transport/connection.ts';
import type { KeptLock } from './kept-lock.ts';

export interface CloseOptions {
  /** If false, locks and sessions that their holders don't release expire with their TTL. Default true. */
  readonly release?: boolean | undefined;
  /**
   * How long holders have to stop their work and release, after their signals have aborted: 0–86,400,000
   * ms. By default, a lock gets 2,000 ms if it is inside `using` or its holder has ever checked for a
   * loss. With `release: false` the default is 0.
   */
  readonly graceMs?: number | undefined;
}

export class Closing {
  readonly done: Promise<void>;
  readonly #host: Host;
  readonly #connection: Connection;
  /** The locks whose holders have yet to release them. */
  #awaited = new Set<KeptLock>();
  #endGrace: (() => void) | undefined;
  #renewals: Call[] = [];
  #renewalTimer: Timer | undefined;

  /** The caller must signal the loss of `held` in the same turn. */
  constructor(host: Host, connection: Connection, held: readonly KeptLock[], options: CloseOptions) {
    this.#host = host;
    this.#connection = connection;
    this.done = Promise.resolve().then(() => this.#run(held, options));
  }

  released(lock: KeptLock): void {
    if (this.#awaited.delete(lock) && this.#awaited.size === 0) this.#endGrace?.();
  }

  async #run(held: readonly KeptLock[], { release, graceMs }: CloseOptions): Promise<void> {
    const waitMs = graceMs ?? (release === false ? 0 : GRACE_MS);
    this.#awaited = new Set(held.filter((lock) => !lock.isReleased && (graceMs || lock.isInUse)));
    if (waitMs > 0 && this.#awaited.size > 0) await this.#awaitHolders(waitMs);
    if (release !== false) for (const lock of held) void lock[Symbol.asyncDispose]();
    await this.#connection.finish();
  }

  async #awaitHolders(waitMs: number): Promise<void> {
    const host = this.#host;
    const timer = (host.afterGrace ?? host.after)(waitMs, () => this.#endGrace?.());
    this.#renew();
    await new Promise<void>((resolve) => (this.#endGrace = resolve));
    timer.cancel();
    this.#stopRenewing();
  }

  /** A TTL may be shorter than the grace. Responses are ignored, because the locks are lost already. */
  #renew(): void {
    this.#stopRenewing();
    const claims = new Set([...this.#awaited].map((lock) => lock.session ?? lock));
    const renewed = [...claims].filter((claim) => claim.renewsItself);
    const ttlMs = renewed.reduce((least, claim) => Math.min(least, claim.trustedTtlMs), TTL_MS);
    const giveUpAt = this.#host.now() + ttlMs;
    this.#renewals = renewed.map(
      ({ name, lockToken }) =>
        new FinalCall(name ? Op.renew : Op.sessionKeepAlive, name, lockToken, giveUpAt),
    );
    for (const call of this.#renewals) this.#connection.submit(call);
    this.#renewalTimer = this.#host.after(ttlMs / 3, () => this.#renew());
  }

  #stopRenewing(): void {
    this.#renewalTimer?.cancel();
    for (const call of this.#renewals) this.#connection.forget(call);
  }
}
