import { expect, test } from 'vitest';
import { RunningClock } from '../../src/platform/running-time.ts';

test('a clock adds nothing to the stored count before its start', () => {
  const clock = new RunningClock(700);
  expect(clock.advanceClock(5_000)).toBe(0);
  expect(clock.startClock(9_000).clockAt(8_000)).toBe(700);
  expect(clock.clockAt(9_300)).toBe(1_000);
});

test('frequent advances lose no fractions of a millisecond', () => {
  const clock = new RunningClock().startClock(0);
  const added = [0.75, 1.5, 2.25, 3].map((now) => clock.advanceClock(now));
  expect(added).toEqual([0, 1, 1, 1]);
  expect(clock.clockMs).toBe(3);
});

test('a tenth of the run or of the keep may go unsaved, within the bounds', () => {
  const clock = new RunningClock(1e9).startClock(0);
  const bounds = { min: 100, max: 1_000 };
  expect([0, 5_000, 50_000].map((now) => clock.saveIntervalMs(now, bounds))).toEqual([100, 500, 1_000]);
  expect(clock.saveIntervalMs(50_000, bounds, 2_000)).toBe(200);
});
