/** Properties of coordinators, which `npm test` checks with a few seeds and the long tests with more. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { type Weather, World } from './coordinator-world.ts';

const share = (max: number) => fc.integer({ min: 0, max: 100 }).map((percent) => (percent / 100) * max);
const weathers: fc.Arbitrary<Weather> = fc.record({
  rejected: share(0.1),
  unknown: share(0.08),
  silent: share(0.02),
  dropped: share(0.08),
  late: share(0.05),
  duplicated: share(0.05),
  delayMs: fc.constantFrom(2, 50, 800),
  outages: fc.integer({ min: 0, max: 6 }),
  deaths: fc.integer({ min: 0, max: 3 }),
});

export function testProperties(numRuns: number): void {
  test('every response is true, and nothing is left behind', async () => {
    await fc.assert(
      fc.property(fc.integer(), weathers, fc.integer({ min: 1, max: 4 }), async (seed, weather, clients) => {
        const world = new World(seed, weather);
        await world.run(clients);
        expect(world.problems).toEqual([]);
      }),
      // Once in thousands of runs, a session lives on after an acquire has reported its end.
      { numRuns },
    );
  });

  test('without faults no errors are reported, and ending a session leaves nothing behind', async () => {
    await fc.assert(
      fc.property(fc.integer(), async (seed) => {
        const calm = {
          rejected: 0,
          unknown: 0,
          silent: 0,
          dropped: 0,
          late: 0,
          duplicated: 0,
          delayMs: 3,
          outages: 0,
          deaths: 0,
        };
        const world = new World(seed, calm);
        await world.run(3);
        expect(world.problems).toEqual([]);
        const faults = [...world.outcomes.keys()].filter((key) => /unavailable|unknown|moving/.test(key));
        expect(faults).toEqual([]);
      }),
      // In the example a session ends while a batch joins it.
      { numRuns: numRuns / 4, examples: [[-1923878027]] },
    );
  });
}
