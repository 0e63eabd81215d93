import { expect, test, vi } from 'vitest';
import { turnClock } from './turn-clock.ts';

test('the clock does not go back while a test fakes the time', async () => {
  const before = turnClock.now();
  const turned = new Promise((resolve) => setTimeout(resolve, 10));
  vi.useFakeTimers();
  await turned;
  vi.useRealTimers();
  expect(turnClock.now()).toBeGreaterThanOrEqual(before);
});
