/**
 * Allows a number of requests a second. The bucket fills with that many tokens a second
 * up to `burst`, and each request takes one.
 */
import type { Rate } from '../../platform/config/access/allowances.ts';

/** Sums of small times may miss a whole token by a rounding error. */
const ROUNDING = 1e-6;

export class TokenBucket {
  private perMs = 0;
  private burst = 0;
  /** Negative after `charge`. */
  private tokens = 0;
  private filledAt = -Infinity;

  /** @param rate undefined: unlimited */
  constructor(rate: Rate | undefined) {
    this.setRate(rate);
  }

  /** The bucket is full at first, and keeps its tokens when the rate changes. */
  setRate(rate: Rate | undefined): void {
    this.perMs = (rate?.perSecond ?? 0) / 1_000;
    this.burst = rate?.burst ?? 0;
  }

  /** undefined: unlimited. */
  get rate(): { readonly requestsPerSecond: number; readonly burst: number } | undefined {
    const { perMs, burst } = this;
    return perMs === 0 ? undefined : { requestsPerSecond: Math.round(perMs * 1_000), burst };
  }

  /** Takes tokens for `count` requests. Returns for how many there were some. */
  take(count: number, now: number): number {
    if (this.perMs === 0) return count;
    this.tokens = Math.min(this.burst, this.tokens + (now - this.filledAt) * this.perMs);
    this.filledAt = now;
    const taken = Math.min(count, Math.max(0, Math.floor(this.tokens + ROUNDING)));
    this.tokens -= taken;
    return taken;
  }

  /** Takes tokens that may not be there yet, for work that has begun: later requests wait for them. */
  charge(count: number): void {
    if (this.perMs !== 0) this.tokens -= count;
  }

  /** How long until there is a token, after `take` found too few. */
  get waitMs(): number {
    return Math.max(1, Math.ceil((1 - this.tokens - ROUNDING) / this.perMs));
  }

  /** Whether it is as a new one would be. */
  isFull(now: number): boolean {
    return this.perMs === 0 || this.tokens + (now - this.filledAt) * this.perMs >= this.burst;
  }
}
