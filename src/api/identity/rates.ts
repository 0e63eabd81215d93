/**
 * Rate limiters: one token bucket per principal, and one per IP address for callers without a valid key.
 * Memory use is bounded regardless of the number of callers.
 */
import { randomInt } from 'node:crypto';
import type { Allowance, Rate } from '../../platform/config/access/allowances.ts';
import { systemClock } from '../../platform/clock.ts';
import { TokenBucket } from './token-bucket.ts';

/** Rate limit buckets, one per principal and per unauthenticated address: about 100 B each. */
const BUCKETS_MAX = 65_536;

/** When there are too many buckets, eviction brings their number down to this. */
const KEPT_MAX = BUCKETS_MAX * 0.9;

export class PrincipalRates {
  private readonly buckets = new Map<string, TokenBucket>();
  private readonly usual: Rate | undefined;
  private listed: ReadonlyMap<string, Rate | undefined> = new Map();

  constructor(usual: Rate | undefined) {
    this.usual = usual;
  }

  get size(): number {
    return this.buckets.size;
  }

  /** The bucket that all keys and tokens of the principal share. */
  of(principal: string): TokenBucket {
    let bucket = this.buckets.get(principal);
    if (bucket !== undefined) return bucket;
    if (this.buckets.size >= BUCKETS_MAX) this.evict();
    bucket = new TokenBucket(this.rateOf(principal));
    this.buckets.set(principal, bucket);
    return bucket;
  }

  replace(allowances: readonly Allowance[]): void {
    this.listed = new Map(allowances.map(({ principal, rate }) => [principal, rate]));
    for (const [principal, bucket] of this.buckets) bucket.setRate(this.rateOf(principal));
  }

  private rateOf(principal: string): Rate | undefined {
    return this.listed.get(principal) ?? this.usual;
  }

  /**
   * Evicts full buckets, which limit nobody: the principal gets a new bucket with its next key or token. If
   * too few buckets are full, the oldest are evicted as well.
   */
  private evict(): void {
    const now = systemClock.now();
    for (const [principal, bucket] of this.buckets) {
      if (bucket.isFull(now) || this.buckets.size > KEPT_MAX) this.buckets.delete(principal);
    }
  }
}

/**
 * Addresses are spread over a fixed number of buckets by a hash with a secret seed. Two addresses may share a
 * bucket, which only affects callers without a valid key.
 */
export class AddressRates {
  private readonly rate: Rate | undefined;
  private readonly buckets: (TokenBucket | undefined)[] = [];
  private readonly seed = randomInt(2 ** 32);

  constructor(rate: Rate | undefined) {
    this.rate = rate;
  }

  /** Returns the bucket for an address of 4 or 16 bytes, or undefined if there is no limit. */
  of(address: ArrayBuffer): TokenBucket | undefined {
    if (this.rate === undefined) return undefined;
    const index = bucketIndexOf(new Uint8Array(address), this.seed);
    return (this.buckets[index] ??= new TokenBucket(this.rate));
  }
}

/** A client with one IPv6 address controls its whole /64, so only the first 8 bytes are hashed. */
function bucketIndexOf(address: Uint8Array, seed: number): number {
  const isMapped =
    address.length === 16 && address[10] === 0xff && address.subarray(0, 10).every((byte) => byte === 0);
  const from = isMapped ? 12 : 0;
  const end = isMapped ? 16 : Math.min(address.length, 8);
  let hash = seed;
  for (let i = from; i < end; i++) {
    hash = Math.imul(hash ^ address[i], 0x9e3779b1);
    hash ^= hash >>> 15;
  }
  return (hash >>> 0) % BUCKETS_MAX;
}
