import { expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Pace } from '../../../src/worker/term/pace.ts';

/** Records one round trip after the other for `forMs`. Returns the time after them. */
function record(pace: Pace, tookMs: number, from: number, forMs: number): number {
  for (let now = from; now < from + forMs; now += tookMs) pace.record(tookMs, now);
  return from + forMs;
}

it.each([
  [1, 1],
  [9, 1],
  [11, 2],
  [21, 4],
  [150, 4],
])('allows round trips of %d ms a depth of %d', (tookMs, depth) => {
  const pace = new Pace();
  record(pace, tookMs, 0, 2_000);
  expect(pace.depth).toBe(depth);
});

it('does not judge by the first few round trips', () => {
  const pace = new Pace();
  record(pace, 50, 0, 200);
  expect(pace.depth).toBe(1);
});

it('knows the depth between regions before the first round trip, and corrects it with that', () => {
  const [near, far] = [new Pace(), new Pace()];
  near.termBegun(30);
  far.termBegun(140);
  expect([near.depth, far.depth, far.spacingMs]).toEqual([1, 4, 40]);
  far.record(2, 0);
  expect(far.depth).toBe(1);
});

it('does not take a burst of load for distance, but follows a shard that has moved away', () => {
  const pace = new Pace();
  let now = record(pace, 1, 0, 1_000);
  now = record(pace, 40, now, LIMITS.pipelineWindowMs);
  expect(pace.depth).toBe(1);
  now = record(pace, 40, now, LIMITS.pipelineWindowMs);
  expect(pace.depth).toBe(4);
  pace.record(1, now);
  expect(pace.depth).toBe(1);
});

it('spreads sends over the round trip, also after a stall', () => {
  const pace = new Pace();
  const now = record(pace, 35, 0, 2_000);
  expect(pace.spacingMs).toBeCloseTo(10);
  pace.record(3_000, now);
  expect(pace.spacingMs).toBeLessThan(12);
});
