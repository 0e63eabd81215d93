import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { IntMap } from '../../../src/platform/tables/int-map.ts';

test('behaves like a Map while it grows, empties and grows again', async () => {
  const map = new IntMap();
  const model = new Map<number, number>();
  for (const range of [6, 40, 30_000, 6]) {
    const numbers = await fc.sample(fc.noBias(fc.nat(range)), { seed: range, numRuns: 20_000 });
    for (const [i, number] of numbers.entries()) {
      const key = (number - 3) >>> 0;
      const isDeleted = i % 3 === 0;
      if ((isDeleted ? map.delete(key) : map.get(key)) !== (model.get(key) ?? 0)) expect.fail(`key ${key}`);
      if (isDeleted) model.delete(key);
      else for (const one of [map, model]) one.set(key, i);
    }
    expect(map.values().join()).toBe([...model.values()].sort((a, b) => a - b).join());
    for (const key of model.keys()) map.delete(key);
    model.clear();
    expect(map.size).toBe(0);
  }
});
