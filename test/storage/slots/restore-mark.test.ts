import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { isOlder } from '../../../src/storage/slots/positions.ts';
import { nextMark, RAISE, type RestoreMark } from '../../../src/storage/slots/restore-mark.ts';

const NOW_MS = Date.parse('2027-01-01');
const HOUR_MS = 3_600_000;

it('never runs ahead of a correct clock, so a restore without any record is above the earlier ones', () => {
  let mark = nextMark([{ restores: 1_025 }], NOW_MS);
  for (let i = 1; i < 5; i++) mark = nextMark([mark], NOW_MS + i, 1_024);
  const blind = nextMark([], NOW_MS + 5);
  expect(blind.floor).toBe(mark.floor + 1_000);
  // A process that has kept its positions must not take that restore for an older copy.
  const [before, now] = [mark, blind].map((one) => ({ ...one, id: 'a', revision: 1 }));
  expect([isOlder(now, before), isOlder(before, now)]).toEqual([false, true]);
});

it('rises with any clock while the last mark survives, also if older versions restore in between', async () => {
  const clock = fc.oneof(
    fc.constant(0),
    fc.integer({ min: -9, max: 9 }).map((hours) => NOW_MS + hours * HOUR_MS),
  );
  const property = fc.property(fc.array(fc.option(clock)), (steps) => {
    let mark: RestoreMark = { restores: 0 };
    let token = 1_000;
    for (const wallMs of steps) {
      mark = wallMs === null ? { restores: mark.restores + 1 } : nextMark([mark], wallMs);
      const counter = mark.floor ?? mark.restores * RAISE + (token % RAISE);
      expect(counter).toBeGreaterThan(token);
      token = counter + 1_000;
    }
  });
  await fc.assert(property, { numRuns: 300 });
});

it('rejects a clock that would use up the tokens', () => {
  expect(nextMark([], Date.parse('2222-01-01')).floor).toBeLessThan(2 ** 53 - 1e15);
  expect(() => nextMark([], Date.parse('2300-01-01'))).toThrow('the clock shows 2300');
});
