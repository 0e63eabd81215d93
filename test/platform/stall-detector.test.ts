import { expect, test } from 'vitest';
import { StallDetector } from '../../src/platform/stall-detector.ts';

test('a stall is left out of the time that the thread ran, and is remembered for five seconds', () => {
  const detector = new StallDetector();
  const delays: number[] = [];
  detector.onDelay = (ms) => delays.push(ms);
  expect(detector.gapMs(500)).toBe(0);
  detector.tick(1_000);
  detector.tick(1_120);
  expect(detector).toMatchObject({ ranMs: 120, stalledMs: 0, lagMs: 0 });
  expect(detector.gapMs(4_120)).toBe(3_000);
  detector.tick(4_120);
  expect(detector).toMatchObject({ ranMs: 150, stalledMs: 2_850, lagMs: 2_900 });
  expect(delays).toEqual([0, 20, 2_900]);
  for (let now = 4_220; now < 9_120; now += 100) detector.tick(now);
  expect(detector.lagMs).toBe(2_900);
  detector.tick(9_120);
  expect(detector.lagMs).toBe(0);
});
