import { expect, it } from 'vitest';
import { SilentProcesses } from '../../../src/api/health/silent-processes.ts';
import { LIMITS } from '../../../src/platform/limits.ts';

const DOWN = [{ process: 'a', state: 'waiting' }] as const;
const UP = [{ process: 'a', state: 'up' }] as const;

function watch() {
  const told: (readonly string[])[] = [];
  return { told, silent: new SilentProcesses((processes) => told.push(processes)) };
}

it('tells once of a process that has had no link for a while, and again when it has left', () => {
  const { told, silent } = watch();
  for (const now of [0, LIMITS.silentAfterMs - 1]) silent.update(DOWN, [], now);
  expect(told).toEqual([]);
  for (const now of [LIMITS.silentAfterMs, 5_000]) silent.update(DOWN, [], now);
  silent.update([], [], 5_100);
  expect(told).toEqual([['a'], []]);
});

it('takes a link in either direction for a sign of life, and counts anew after it', () => {
  const { told, silent } = watch();
  silent.update(DOWN, [], 0);
  silent.update(DOWN, ['a'], 1_000);
  silent.update(DOWN, [], 2_000);
  silent.update(UP, [], 3_000);
  silent.update(DOWN, [], 4_000);
  expect(told).toEqual([]);
});
