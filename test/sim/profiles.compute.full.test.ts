/** One seed of each profile, with the features that it draws. */
import { expect, it } from 'vitest';
import { bundledRun } from './bundled.ts';
import { FEATURES, NO_FEATURES } from './features/features.ts';
import { PROFILE_NAMES, type RunResult } from './run.ts';
import { expectPassed } from './seeds.ts';

/** What an average run must exceed, so that the simulation can't become idle unnoticed. */
const AVERAGES_MIN = {
  granted: 50,
  waited: 20,
  inSessions: 3,
  shared: 5,
  weighted: 0.5,
  downgraded: 0.5,
  forced: 0.5,
  unknown: 1,
  terms: 8,
  evictions: 1,
  handovers: 10,
  moves: 1,
  forwards: 50,
  published: 50,
  publishers: 0.5,
  replaced: 0.02,
} satisfies Partial<Record<keyof RunResult, number>>;
const COUNTS = Object.keys(AVERAGES_MIN) as (keyof typeof AVERAGES_MIN)[];

const run = bundledRun();

it('the simulation keeps the contract with a seed of each profile', async () => {
  const sums = Object.fromEntries(COUNTS.map((count) => [count, 0]));
  for (const [seed, profile] of PROFILE_NAMES.entries()) {
    const result = await run(seed, profile);
    expectPassed(result);
    for (const count of COUNTS) sums[count] += result[count];
  }
  for (const count of COUNTS)
    expect(sums[count] / PROFILE_NAMES.length, count).toBeGreaterThan(AVERAGES_MIN[count]);
});

it('the simulation runs a seed the same way every time', async () => {
  const hashes = new Set<number>();
  for (const [profile, features] of [
    ['everything', NO_FEATURES],
    ['waits', FEATURES],
  ] as const) {
    const first = await run(7, profile, features);
    const second = await run(7, profile, features);
    expect(second.hash).toBe(first.hash);
    expect(second.events).toBe(first.events);
    hashes.add(first.hash);
  }
  hashes.add((await run(8, 'waits')).hash);
  expect(hashes.size).toBe(3);
});

it('a client that wrongly says "sent once" causes unused claims, which expire on time', async () => {
  const result = await run(3, 'calmSide', NO_FEATURES);
  expectPassed(result);
  expect(result.history.revived).toBeGreaterThan(0);
});
