import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { balancedWeights } from '../../../src/cluster/admin/balance.ts';
import { shardOf } from '../../../src/storage/slots/rendezvous.ts';

const SLOTS = 4_096;

/**
 * The load of the busiest shard under these weights, relative to the mean: 1 is perfectly even.
 * @param first the number of the first slot
 */
function unevenness(
  names: readonly string[],
  weights: readonly number[],
  loads: readonly number[],
  first = 0,
): number {
  const shards = names.map((name, i) => ({ name, weight: weights[i] }));
  const sums = new Map<string, number>();
  for (const [slot, load] of loads.entries()) {
    const shard = shardOf(first + slot, shards);
    sums.set(shard, (sums.get(shard) ?? 0) + load);
  }
  return (Math.max(...sums.values()) * names.length) / loads.reduce((sum, load) => sum + load, 0);
}

test('the proposed weights spread any load evenly under the actual assignment of slots', async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 2, max: 6 }),
      fc.integer(),
      fc.integer({ min: 1, max: 8 }),
      // Each place has slots of its own.
      fc.integer({ min: 0, max: 15 }).map((place) => place * SLOTS),
      (count, seed, skew, first) => {
        const names = Array.from({ length: count }, (_, i) => `s${i}`);
        // A few slots have much more load than the others, none a whole share.
        const loads = Array.from({ length: SLOTS }, (_, slot) => {
          const draw = Math.abs(Math.sin(seed + slot * 12.9898)) % 1;
          return 1 + 100 * draw ** (2 * skew);
        });
        const weights = balancedWeights(names, loads, first);
        expect(weights.every((weight) => Number.isInteger(weight) && weight >= 1 && weight <= 1_000)).toBe(
          true,
        );
        expect(unevenness(names, weights, loads, first)).toBeLessThan(1.05);
      },
    ),
    { numRuns: 50 },
  );
});

test('a slot with the load of a whole shard does not worsen the balance, and zero load keeps the weights', () => {
  const loads = Array.from({ length: SLOTS }, (_, slot) => (slot === 7 ? SLOTS / 3 : 1));
  const names = ['s0', 's1', 's2'];
  const before = unevenness(names, [1, 1, 1], loads);
  expect(unevenness(names, balancedWeights(names, loads), loads)).toBeLessThanOrEqual(before);
  expect(
    balancedWeights(
      names,
      loads.map(() => 0),
    ),
  ).toEqual([100, 100, 100]);
});
