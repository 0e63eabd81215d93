import { expect, test, vi } from 'vitest';
import { turnClock } from './turn-clock.ts';

test('the clock does not go back while a test fakes the time', () => {
  const before = turnClock.now();
  vi.useFakeTimers();
  const during = turnClock.now();
  vi.useRealTimers();
  expect(during).toBeGreaterThanOrEqual(before);
});
