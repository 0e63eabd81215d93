import { expect, test } from 'vitest';
import { completedRate } from '../../bench/load/completed-rate.ts';
import { RunningSecond } from '../../loadtest/results/timeline.ts';

test('the completed rate leaves out the warm-up, the drain and rejections', () => {
  const timeline = [0, 1, 2, 3].map((atSeconds) => {
    const second = new RunningSecond();
    second.responded(1_000, 100 * (atSeconds + 1));
    second.rejected = 10;
    return second.end(atSeconds);
  });
  expect(completedRate({ timeline, seconds: 2 })).toBe((190 + 290) / 2);
});
