/**
 * A rate limiter. The bucket gains `perSecond` tokens per second, up to `burst`, and each request takes one
 * token.
 */
import type { Rate } from '../../platform/config/access/allowances.ts';

/** Tolerance for rounding errors: a sum of many small refills may fall just short of a whole token. */
const ROUNDING = 1e-6;

export class TokenBucket {
  private perMs = 0;
  private burst = 0;
  /** May be negative after `charge`. */
  private tokens = 0;
  private filledAt = -Infinity;

  /** @param rate undefined for no limit */
  constructor(rate: Rate | undefined) {
    this.setRate(rate);
  }

  /** The bucket is full at first, and keeps its tokens when the rate changes. */
  setRate(rate: Rate | undefined): void {
    this.perMs = (rate?.perSecond ?? 0) / 1_000;
    this.burst = rate?.burst ?? 0;
  }

  /** The configured rate, or undefined if there is no limit. */
  get rate(): { readonly requestsPerSecond: number; readonly burst: number } | undefined {
    const { perMs, burst } = this;
    return perMs === 0 ? undefined : { requestsPerSecond: Math.round(perMs * 1_000), burst };
  }

  /** Takes one token for each of `count` requests, as far as there are tokens. Returns how many it took. */
  take(count: number, now: number): number {
    if (this.perMs === 0) return count;
    this.tokens = Math.min(this.burst, this.tokens + (now - this.filledAt) * this.perMs);
    this.filledAt = now;
    const taken = Math.min(count, Math.max(0, Math.floor(this.tokens + ROUNDING)));
    this.tokens -= taken;
    return taken;
  }

  /**
   * Takes tokens for work that has already begun, going into debt if necessary. Later requests wait longer.
   */
  charge(count: number): void {
    if (this.perMs !== 0) this.tokens -= count;
  }

  /** Time until the next token is available. Only meaningful after `take` has found too few. */
  get waitMs(): number {
    return Math.max(1, Math.ceil((1 - this.tokens - ROUNDING) / this.perMs));
  }

  /** Whether the bucket has refilled completely, and so behaves like a new one. */
  isFull(now: number): boolean {
    return this.perMs === 0 || this.tokens + (now - this.filledAt) * this.perMs >= this.burst;
  }
}
