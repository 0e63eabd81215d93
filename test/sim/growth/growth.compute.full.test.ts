import { expect, it } from 'vitest';
import { countGrowth, type Growth } from './growth.ts';

const count = (owners: number): Promise<Growth> =>
  countGrowth({ owners, workers: 1, shards: owners, slots: 1_024 }, 4_000);

it('keeps the size of commits when owners, shards and load grow together', async () => {
  const [small, large] = [await count(4), await count(12)];
  expect([small.writers, large.writers]).toEqual([4, 12]);
  expect(Math.abs(large.opsPerCommit / small.opsPerCommit - 1)).toBeLessThan(0.25);
});
