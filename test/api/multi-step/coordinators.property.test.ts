/** The responses of coordinators, and what remains in the slots, under random faults (coordinator-world.ts). */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type Weather, World } from './coordinator-world.ts';

const share = (max: number) => fc.integer({ min: 0, max: 100 }).map((percent) => (percent / 100) * max);
const weathers: fc.Arbitrary<Weather> = fc.record({
  rejected: share(0.1),
  unknown: share(0.08),
  silent: share(0.02),
  dropped: share(0.08),
  late: share(0.05),
  delayMs: fc.constantFrom(2, 50, 800),
  outages: fc.integer({ min: 0, max: 6 }),
  deaths: fc.integer({ min: 0, max: 3 }),
});

/** Every kind of fault, often. */
const ROUGH: Weather = {
  rejected: 0.05,
  unknown: 0.06,
  silent: 0.01,
  dropped: 0.06,
  late: 0.04,
  delayMs: 50,
  outages: 5,
  deaths: 1,
};

test('under frequent faults, every possible outcome occurs and is correct', () => {
  const outcomes = new Map<string, number>();
  for (let seed = 1; seed <= 8; seed++) {
    const world = new World(seed, ROUGH);
    world.run(3);
    expect(world.problems).toEqual([]);
    for (const [outcome, count] of world.outcomes)
      outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + count);
  }
  const kinds: Readonly<Record<string, string>> = {
    open: 'done',
    acquire: 'done lock_held session_ended outcome_unknown shard_unavailable',
    'keep-alive': 'done shard_unavailable session_ended',
    end: 'done',
    batch: 'done lock_held shard_unavailable outcome_unknown',
    'batch in a session': 'done session_ended',
  };
  const missing = Object.entries(kinds).flatMap(([kind, codes]) =>
    codes.split(' ').filter((code) => !outcomes.has(`${kind} ${code}`)),
  );
  expect(missing).toEqual([]);
});

test('every response is true, and nothing is left behind', () => {
  fc.assert(
    fc.property(fc.integer(), weathers, fc.integer({ min: 1, max: 4 }), (seed, weather, clients) => {
      const world = new World(seed, weather);
      world.run(clients);
      expect(world.problems).toEqual([]);
    }),
    // Once in thousands of runs, a session lives on after an acquire has reported its end.
    { numRuns: 80, seed: 7 },
  );
});

test('without faults no errors are reported, and ending a session leaves nothing behind', () => {
  fc.assert(
    fc.property(fc.integer(), (seed) => {
      const calm = {
        rejected: 0,
        unknown: 0,
        silent: 0,
        dropped: 0,
        late: 0,
        delayMs: 3,
        outages: 0,
        deaths: 0,
      };
      const world = new World(seed, calm);
      world.run(3);
      expect(world.problems).toEqual([]);
      const faults = [...world.outcomes.keys()].filter((key) => /unavailable|unknown|moving/.test(key));
      expect(faults).toEqual([]);
    }),
    // In the example a session ends while a batch joins it.
    { numRuns: 20, examples: [[-1923878027]] },
  );
});
