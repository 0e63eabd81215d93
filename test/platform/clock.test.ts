import { expect, test } from 'vitest';
import { within } from '../../src/platform/clock.ts';
import { SteppedClock } from '../api/rig/stepped-clock.ts';

const never = new Promise<never>(() => {});

test('work that ends in time gives its result or its error, and its timer is cancelled', async () => {
  const clock = new SteppedClock(0);
  let lateCalls = 0;
  const late = (): number => lateCalls++;
  expect(await within(10, Promise.resolve('done'), late, clock)).toBe('done');
  await expect(within(10, Promise.reject(new Error('failed')), late, clock)).rejects.toThrow('failed');
  clock.advance(10);
  expect(lateCalls).toBe(0);
});

test('late work gives what the fallback returns or throws', async () => {
  const clock = new SteppedClock(0);
  const fail = (): never => {
    throw new Error('late');
  };
  const results = Promise.allSettled(
    [undefined, () => 'late', fail].map((late) => within(10, never, late, clock)),
  );
  clock.advance(10);
  expect(await results).toMatchObject([
    { value: undefined },
    { value: 'late' },
    { reason: new Error('late') },
  ]);
});
