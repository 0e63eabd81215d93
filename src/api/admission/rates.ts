/**
 * The request rates of a process: a bucket for each principal, and for callers without a
 * valid key one for each address. Both need bounded memory, however many callers come.
 */
import { randomInt } from 'node:crypto';
import type { Allowance, Rate } from '../../platform/config/access/allowances.ts';
import { systemClock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { TokenBucket } from './token-bucket.ts';

/** How many buckets are left, at most, when there are too many. */
const KEPT_MAX = LIMITS.bucketsMax * 0.9;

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
    if (this.buckets.size >= LIMITS.bucketsMax) this.forgetFull();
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
   * A full bucket limits nobody. Its principal gets another one with its next key or token. If
   * hardly any is full, the oldest are forgotten.
   */
  private forgetFull(): void {
    const now = systemClock.now();
    for (const [principal, bucket] of this.buckets) {
      if (bucket.isFull(now) || this.buckets.size > KEPT_MAX) this.buckets.delete(principal);
    }
  }
}

/**
 * Addresses are spread over a fixed number of buckets by a hash that nobody outside
 * knows. Two addresses may share one. That only concerns callers without a valid key.
 */
export class AddressRates {
  private readonly rate: Rate | undefined;
  private readonly buckets: (TokenBucket | undefined)[] = [];
  private readonly seed = randomInt(2 ** 32);

  constructor(rate: Rate | undefined) {
    this.rate = rate;
  }

  /** The bucket of an address of 4 or 16 bytes; undefined: there is no limit. */
  of(address: ArrayBuffer): TokenBucket | undefined {
    if (this.rate === undefined) return undefined;
    const place = placeOf(new Uint8Array(address), this.seed);
    return (this.buckets[place] ??= new TokenBucket(this.rate));
  }
}

/** Who has one IPv6 address has 2^64 of them, so only the first half counts. */
function placeOf(address: Uint8Array, seed: number): number {
  const isMapped =
    address.length === 16 && address[10] === 0xff && address.subarray(0, 10).every((byte) => byte === 0);
  const from = isMapped ? 12 : 0;
  const end = isMapped ? 16 : Math.min(address.length, 8);
  let hash = seed;
  for (let i = from; i < end; i++) {
    hash = Math.imul(hash ^ address[i], 0x9e3779b1);
    hash ^= hash >>> 15;
  }
  return (hash >>> 0) % LIMITS.bucketsMax;
}
