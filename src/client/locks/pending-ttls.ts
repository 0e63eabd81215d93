/**
 * The TTLs that renewals may still set, by lock token. A copy of a request can arrive after any delay,
 * and then replaces the TTL that later renewals have set. So a TTL stays here until its request is
 * accounted for, which may be never.
 */
import { PENDING_TOKENS_MAX } from '../limits.ts';
import type { Call } from '../transport/call.ts';

export class PendingTtls {
  /** One TTL per request, and the oldest token first. */
  readonly #byToken = new Map<string, number[]>();
  readonly #isHeld: (token: string) => boolean;
  #trimAtSize = 2 * PENDING_TOKENS_MAX;

  constructor(isHeld: (token: string) => boolean) {
    this.#isHeld = isHeld;
  }

  /** Infinity if no TTL is pending. */
  shortestMs(token: string): number {
    const ttls = this.#byToken.size > 0 && this.#byToken.get(token);
    return ttls ? ttls.reduce((a, b) => Math.min(a, b)) : Infinity;
  }

  add(token: string, ttlMs: number): void {
    if (this.#byToken.size >= this.#trimAtSize) this.#trim();
    this.#byToken.set(token, [...(this.#byToken.get(token) ?? []), ttlMs]);
  }

  /** Removes the TTL of a finished call, unless a copy may still arrive. `status` is that of its response. */
  settle({ token, ttlMs, sends }: Call, status = Infinity): void {
    if (ttlMs === 0 || sends > (status < 500 ? 1 : 0)) return;
    const ttls = this.#byToken.get(token) ?? [];
    if (ttls.includes(ttlMs)) ttls.splice(ttls.indexOf(ttlMs), 1);
    if (ttls.length === 0) this.#byToken.delete(token);
  }

  #trim(): void {
    for (const token of [...this.#byToken.keys()].slice(0, -PENDING_TOKENS_MAX)) {
      if (!this.#isHeld(token)) this.#byToken.delete(token);
    }
    this.#trimAtSize = 2 * this.#byToken.size;
  }
}
