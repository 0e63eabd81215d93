import { expect, it } from 'vitest';
import { SilentProcesses } from '../../../src/api/health/silent-processes.ts';
import { LIMITS } from '../../../src/platform/limits.ts';

const DOWN = [{ process: 'a', state: 'waiting' }] as const;
const UP = [{ process: 'a', state: 'up' }] as const;

function watch() {
  const reports: (readonly string[])[] = [];
  return { reports, silent: new SilentProcesses((processes) => reports.push(processes)) };
}

it('reports a process once when it has had no link for a while, and again when it has left', () => {
  const { reports, silent } = watch();
  for (const now of [0, LIMITS.silentAfterMs - 1]) silent.update(DOWN, [], now);
  expect(reports).toEqual([]);
  for (const now of [LIMITS.silentAfterMs, 5_000]) silent.update(DOWN, [], now);
  silent.update([], [], 5_100);
  expect(reports).toEqual([['a'], []]);
});

it('treats a link in either direction as a sign of life, and restarts the timer', () => {
  const { reports, silent } = watch();
  silent.update(DOWN, [], 0);
  silent.update(DOWN, ['a'], 1_000);
  silent.update(DOWN, [], 2_000);
  silent.update(UP, [], 3_000);
  silent.update(DOWN, [], 4_000);
  expect(reports).toEqual([]);
});
