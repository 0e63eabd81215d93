/**
 * Closes a client without handing on a lock whose work is still stopping.
 *
 *   calls fail, signals abort ─► grace: holders release or keep ─► the rest is released or left ─► disconnected
 */
import { Multimap } from '../collections/multimap.ts';
import type { LossReason } from '../errors.ts';
import type { Host } from '../transport/host.ts';
import { GRACE_MS, TTL_MS } from '../limits.ts';
import { FinalCall } from '../transport/call.ts';
import type { Connections } from '../transport/connection.ts';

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

/** What a closing client needs of a `Claim`. @internal */
export interface Closable {
  readonly name: string;
  readonly token: string;
  /** What keeps it alive: its session, or itself. `trustedTtlMs` is limited by the TTLs of late renewals. */
  readonly renewer: Closable & Readonly<{ renewOp: number; renewsItself: boolean; trustedTtlMs: number }>;
  /** Whether work runs under the lock in `using`, or its holder has ever checked for a loss. */
  readonly isInUse: boolean;
  readonly isReleased: boolean;
  /** Whether the end of its session is as good as a release. */
  readonly needsNoRelease?: boolean;
  /** Calls no listener. */
  lose(reason: LossReason): void;
  release(): Promise<void>;
}

/** @internal */
export class Closing {
  readonly done: Promise<void>;
  isGraceOver = false;
  readonly #host: Host;
  readonly #connection: Connections;
  /** The locks whose holders have yet to release them, by the claims that renew them. */
  readonly #awaited = new Multimap<Closable['renewer'], Closable>();
  #endGrace: (() => void) | undefined;
  #stopRenewing: (() => void) | undefined;

  /** The caller must signal the loss of `held` in the same turn. */
  constructor(host: Host, connection: Connections, held: readonly Closable[], options: CloseOptions) {
    this.#host = host;
    this.#connection = connection;
    this.done = Promise.resolve().then(() => this.#run(held, options));
  }

  released(lock: Closable): void {
    this.#awaited.delete(lock.renewer, lock);
    if (this.#awaited.size === 0) this.#endGrace?.();
  }

  async #run(held: readonly Closable[], { release, graceMs }: CloseOptions): Promise<void> {
    const waitMs = graceMs ?? (release === false ? 0 : GRACE_MS);
    for (const lock of held)
      if (!lock.isReleased && (graceMs || lock.isInUse)) this.#awaited.add(lock.renewer, lock);
    if (waitMs > 0 && this.#awaited.size > 0) {
      const timer = (this.#host.afterGrace ?? this.#host.after)(waitMs, () => this.#endGrace?.());
      this.#renew();
      await new Promise<void>((resolve) => (this.#endGrace = resolve));
      timer.cancel();
      this.#stopRenewing?.();
    }
    this.isGraceOver = true;
    if (release !== false) for (const lock of held) if (!lock.needsNoRelease) void lock.release();
    await this.#connection.finish();
  }

  /** A TTL may be shorter than the grace. Responses are ignored, because the locks are lost already. */
  #renew(): void {
    this.#stopRenewing?.();
    const renewed = this.#awaited.keys().filter((renewer) => renewer.renewsItself);
    const ttlMs = renewed.reduce((least, renewer) => Math.min(least, renewer.trustedTtlMs), TTL_MS);
    const giveUpAt = this.#host.now() + ttlMs;
    const calls = renewed.map(({ renewOp, name, token }) => new FinalCall(renewOp, name, token, giveUpAt));
    for (const call of calls) this.#connection.submit(call);
    const timer = this.#host.after(ttlMs / 3, () => this.#renew());
    this.#stopRenewing = () => {
      timer.cancel();
      for (const call of calls) this.#connection.forget(call);
    };
  }
}
