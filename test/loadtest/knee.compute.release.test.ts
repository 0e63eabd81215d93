import { expect, test } from 'vitest';
import { Knee } from '../../loadtest/schedule/knee.ts';
import type { Stretch } from '../../loadtest/schedule/rate.ts';
import { RunningSecond, type Second } from '../../loadtest/results/timeline.ts';

const LIMITS = { p95Ms: 25, achieved: 0.99 };
const STEPS: Stretch[] = [100, 200, 300].map((rate) => ({ seconds: 3, from: rate, to: rate }));

function second(atSeconds: number, sent: number, responded: number, latencyMs: number): Second {
  const running = new RunningSecond();
  running.sent = sent;
  running.responded(latencyMs * 1000, responded);
  return running.end(atSeconds);
}

test('continues while steps are sustained, and stops at the first that is not', () => {
  const knee = new Knee(STEPS, LIMITS);
  for (let at = 1; at <= 3; at++) expect(knee.see(second(at, 100, 100, 5))).toBe(true);
  for (let at = 4; at <= 6; at++) expect(knee.see(second(at, 200, 200, at === 4 ? 500 : 24))).toBe(true);
  expect(knee.see(second(7, 300, 300, 26))).toBe(true);
  expect(knee.see(second(8, 300, 300, 26))).toBe(true);
  expect(knee.see(second(9, 300, 300, 26))).toBe(false);
  expect(knee.rate).toBe(200);
  expect(knee.found.map((step) => step.held)).toEqual([true, true, false]);
  expect(knee.found[1].p95Ms).toBeCloseTo(24, 0);
});

test('a step with too few responses is not sustained, however fast they were', () => {
  const knee = new Knee(STEPS, LIMITS);
  knee.see(second(1, 100, 100, 5));
  knee.see(second(2, 100, 98, 5));
  expect(knee.see(second(3, 100, 98, 5))).toBe(false);
  expect(knee.rate).toBe(0);
  expect(knee.found[0].achieved).toBe(98);
});

test('if acquires may be rejected, a step is judged by the ops that were sent', () => {
  const knee = new Knee(STEPS, LIMITS);
  for (let at = 1; at <= 3; at++) expect(knee.see({ ...second(at, 60, 60, 5), skipped: 40 })).toBe(true);
  expect(knee.rate).toBe(100);
});

test('a run that is stopped during a step reports the earlier steps', () => {
  const knee = new Knee(STEPS, LIMITS);
  for (let at = 1; at <= 4; at++) knee.see(second(at, 100, 100, 5));
  expect(knee.found).toHaveLength(1);
});

test.each([
  [20, { achieved: 40, held: true }],
  [60, { achieved: 0, held: false }],
])('%i expected rejections among 60 responses are not throughput', (rejected, step) => {
  const knee = new Knee(STEPS, LIMITS);
  for (let at = 1; at <= 3; at++) knee.see({ ...second(at, 60, 60, 5), rejected, skipped: 40 });
  expect(knee.found).toMatchObject([step]);
});
