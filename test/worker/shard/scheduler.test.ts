import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { sleep, systemClock } from '../../../src/platform/clock.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Scheduler, type BackgroundTask } from '../../../src/worker/shard/scheduler.ts';

const PAUSE_MS = 500;

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function scheduled(...tasks: Omit<BackgroundTask, 'name' | 'consequence'>[]) {
  const lines: string[] = [];
  const failing = new Set<string>();
  const named = tasks.map((task, i) => ({ name: `t${i}`, consequence: '', ...task }));
  const scheduler = new Scheduler(
    named,
    { ...systemClock, now: () => Date.now() },
    {
      log: (level, _message, error, fields) => void lines.push(`${level} ${fields?.['task']} ${error}`),
      setFailing: (task, isFailing) => void (isFailing ? failing.add(task) : failing.delete(task)),
    },
  );
  const poll = async (times: number, everyMs: number): Promise<void> => {
    for (let i = 0; i < times; i++) {
      scheduler.runDue();
      await vi.advanceTimersByTimeAsync(everyMs);
    }
  };
  return { scheduler, poll, lines, failing };
}

it('begins no run of a task before the last one has ended, and runs other tasks meanwhile', async () => {
  const slow = vi.fn(() => sleep(systemClock, 1_050).then(() => Promise.reject(new Error('late'))));
  const other = vi.fn(async () => {});
  const { scheduler, poll } = scheduled({ run: slow }, { run: other, isDue: (sinceMs) => sinceMs >= 200 });
  const idle = vi.fn();
  scheduler.runDue();
  void scheduler.idle('t0').then(idle);
  await poll(10, 100);
  expect([slow, other, idle].map(({ mock }) => mock.calls.length)).toEqual([1, 5, 0]);
  await poll(2, 100);
  expect([slow, other, idle].map(({ mock }) => mock.calls.length)).toEqual([2, 6, 1]);
});

it.each([
  ['run', 50],
  ['pause', 300],
])('keeps one loop after a stop and a start during a %s, and none after its own stop', async (_, atMs) => {
  let isActive = true;
  const run = vi.fn(() => sleep(systemClock, 100));
  const { scheduler, poll } = scheduled({ run, isActive: () => isActive, pauseMs: PAUSE_MS });
  await poll(1, atMs);
  for (isActive of [false, true]) scheduler.runDue();
  run.mockClear();
  await poll(60, 100);
  expect(run).toHaveBeenCalledTimes(10);
  await poll(1, atMs - 50);
  scheduler.stop();
  await vi.advanceTimersByTimeAsync(100);
  expect(vi.getTimerCount()).toBe(0);
  await poll(2, PAUSE_MS);
  expect(run).toHaveBeenCalledTimes(10);
});

it('does not report failures that are few, brief or interrupted by a success', async () => {
  const run = vi.fn().mockRejectedValue('why');
  const { poll, lines, failing } = scheduled({ run });
  await poll(20, 1);
  for (let round = 0; round < 3; round++) {
    run.mockResolvedValueOnce(undefined);
    await poll(LIMITS.taskFailuresMin, LIMITS.taskFailingMs);
  }
  expect([lines, [...failing]]).toEqual([[], []]);
});

it('reports a task that keeps failing once a minute, and when it works again', async () => {
  const run = vi.fn().mockRejectedValue('why');
  const { poll, lines, failing } = scheduled({ run });
  await poll((LIMITS.taskFailingMs + LIMITS.outageLogIntervalMs) / 1_000 + 1, 1_000);
  run.mockResolvedValueOnce('skipped').mockResolvedValue(undefined);
  await poll(1, 1);
  expect([...failing]).toEqual(['t0']);
  await poll(1, 1);
  expect(lines).toEqual(['warn t0 why', 'warn t0 why', 'info t0 undefined']);
  expect([...failing]).toEqual([]);
});

it('no longer reports a task that another worker has taken over', async () => {
  let isActive = true;
  const onInactive = vi.fn();
  const { poll, failing } = scheduled({
    run: vi.fn().mockRejectedValue('why'),
    isActive: () => isActive,
    onInactive,
  });
  await poll(LIMITS.taskFailuresMin, LIMITS.taskFailingMs);
  expect([...failing]).toEqual(['t0']);
  isActive = false;
  await poll(1, 1);
  expect([...failing]).toEqual([]);
  expect(onInactive).toHaveBeenCalledOnce();
});

it.each(['isActive', 'isDue'])('reports a task whose %s throws, and runs the others', async (check) => {
  const run = vi.fn(async () => {});
  const broken = (): never => {
    throw new Error('EMFILE');
  };
  const { poll, failing } = scheduled({ run, [check]: broken }, { run });
  await poll(LIMITS.taskFailuresMin, LIMITS.taskFailingMs);
  expect([...failing]).toEqual(['t0']);
  expect(run).toHaveBeenCalledTimes(LIMITS.taskFailuresMin);
});
