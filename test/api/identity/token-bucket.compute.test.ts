import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { systemClock } from '../../../src/platform/clock.ts';
import { AddressRates, PrincipalRates } from '../../../src/api/identity/rates.ts';
import { TokenBucket } from '../../../src/api/identity/token-bucket.ts';

describe('TokenBucket', () => {
  test('allows a burst, then the rate, and reports when to retry', () => {
    const bucket = new TokenBucket({ perSecond: 10, burst: 3 });
    expect([bucket.take(2, 1_000), bucket.take(2, 1_000), bucket.take(1, 1_000)]).toEqual([2, 1, 0]);
    expect(bucket.waitMs).toBe(100);
    expect([bucket.take(1, 1_099), bucket.waitMs, bucket.take(1, 1_100)]).toEqual([0, 1, 1]);
    expect([bucket.take(9, 9_000), bucket.isFull(9_299), bucket.isFull(9_300)]).toEqual([3, false, true]);
  });

  test('pays off charged debt first', () => {
    const bucket = new TokenBucket({ perSecond: 10, burst: 5 });
    bucket.take(1, 0);
    bucket.charge(14);
    expect([bucket.take(1, 0), bucket.waitMs]).toEqual([0, 1_100]);
    expect([bucket.take(1, 1_099), bucket.take(1, 1_100)]).toEqual([0, 1]);
  });

  test('has no limit without a rate, also between two rates', () => {
    const bucket = new TokenBucket(undefined);
    expect(bucket.take(1e9, 0)).toBe(1e9);
    bucket.setRate({ perSecond: 1, burst: 1 });
    expect([bucket.take(2, 0), bucket.take(1, 0)]).toEqual([1, 0]);
    bucket.setRate(undefined);
    expect(bucket.take(7, 0)).toBe(7);
  });

  test('never allows more than burst plus rate, and never rejects a caller that waits as advised', async () => {
    const step = fc.record({
      pause: fc.integer({ min: 0, max: 500 }),
      count: fc.integer({ min: 1, max: 20 }),
    });
    const rate = fc.record({
      perSecond: fc.integer({ min: 1, max: 5_000 }),
      burst: fc.integer({ min: 1, max: 50 }),
    });
    await fc.assert(
      fc.property(rate, fc.array(step, { minLength: 1, maxLength: 60 }), (limits, steps) => {
        const bucket = new TokenBucket(limits);
        const taken: { now: number; count: number }[] = [];
        let now = 1_000;
        for (const { pause, count } of steps) {
          now += pause;
          const allowed = bucket.take(count, now);
          taken.push({ now, count: allowed });
          if (allowed === count) continue;
          now += bucket.waitMs;
          expect(bucket.take(1, now)).toBe(1);
          taken.push({ now, count: 1 });
        }
        // Check every time window.
        for (const [from, first] of taken.entries()) {
          let sum = 0;
          for (const { now: at, count } of taken.slice(from)) {
            sum += count;
            expect(sum).toBeLessThanOrEqual(
              limits.burst + ((at - first.now) * limits.perSecond) / 1_000 + 1e-3,
            );
          }
        }
      }),
      { numRuns: 500 },
    );
  });
});

describe('the buckets of many callers', () => {
  test('each principal has one bucket, whose rate the keys file can change', () => {
    const rates = new PrincipalRates({ perSecond: 1, burst: 1 });
    const bucket = rates.of('a');
    expect(rates.of('a')).toBe(bucket);
    expect(rates.of('b')).not.toBe(bucket);
    expect(bucket.take(2, 0)).toBe(1);
    rates.replace([{ principal: 'a', rate: { perSecond: 1_000, burst: 10 } }]);
    expect(bucket.take(20, 5)).toBe(5);
    rates.replace([]);
    expect(bucket.take(20, 9_000)).toBe(1);
  });

  test('the number of buckets is bounded, even if all principals are busy', () => {
    const rates = new PrincipalRates({ perSecond: 1, burst: 1_000_000 });
    const first = rates.of('0');
    for (let i = 0; i < 200_000; i++) rates.of(String(i)).take(10, systemClock.now());
    expect(rates.size).toBeLessThanOrEqual(65_536);
    expect(rates.of('0')).not.toBe(first);
  });

  test('each address has one bucket, an IPv6 network shares one, and memory is bounded', () => {
    const rates = new AddressRates({ perSecond: 1, burst: 1 });
    const of = (...bytes: number[]) => rates.of(Uint8Array.from(bytes).buffer);
    const network = [0x20, 1, 0xd, 0xb8, 0, 0, 0, 1];
    expect(of(10, 0, 0, 1)).toBe(of(10, 0, 0, 1));
    expect(of(0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 10, 0, 0, 1)).toBe(of(10, 0, 0, 1));
    expect(of(...network, 0, 0, 0, 0, 0, 0, 0, 9)).toBe(of(...network, 9, 9, 9, 9, 9, 9, 9, 9));
    const some = new Set(Array.from({ length: 256 }, (_, i) => of(10, 0, 0, i)));
    expect(some.size).toBeGreaterThan(250);
    const all = new Set<unknown>();
    for (let i = 0; i < 200_000; i++) all.add(of(i >> 16, (i >> 8) & 255, i & 255, 7));
    expect(all.size).toBeLessThanOrEqual(65_536);
    expect(new AddressRates(undefined).of(new ArrayBuffer(4))).toBeUndefined();
  });
});
