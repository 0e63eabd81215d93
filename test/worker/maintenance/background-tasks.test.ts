import { expect, it, vi } from 'vitest';
import { systemClock } from '../../../src/platform/clock.ts';
import { BackgroundTasks } from '../../../src/worker/maintenance/background-tasks.ts';
import { Janitor } from '../../../src/worker/maintenance/janitor.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { ShardError, type ShardStore } from '../../../src/storage/store.ts';

function observed() {
  const time = { now: 0 };
  const clock = { ...systemClock, now: () => time.now };
  const lines: string[] = [];
  const failing = new Set<string>();
  const tasks = new BackgroundTasks({
    clock,
    log: (level, _message, error, { task }) => lines.push(`${level} ${task} ${String(error)}`),
    setFailing: (task, isFailing) => void (isFailing ? failing.add(task) : failing.delete(task)),
  });
  return { time, clock, lines, failing, tasks };
}

it('does not report failures that are few, brief or interrupted by a success', () => {
  const { time, lines, failing, tasks } = observed();
  for (let i = 0; i < 20; i++) tasks.failed('watch', 'brief');
  for (let round = 0; round < 3; round++) {
    for (let i = 1; i < LIMITS.taskFailuresMin; i++) {
      time.now += LIMITS.taskFailingMs;
      tasks.failed('cleanup', 'few');
    }
    tasks.succeeded('cleanup');
  }
  expect([lines, [...failing]]).toEqual([[], []]);
});

it('reports a task that keeps failing once a minute, and when it works again', () => {
  const { time, lines, failing, tasks } = observed();
  for (; time.now <= LIMITS.taskFailingMs + LIMITS.outageLogIntervalMs; time.now += 1_000)
    tasks.failed('moves', 'why');
  expect([...failing]).toEqual(['moves']);
  tasks.succeeded('moves');
  expect(lines).toEqual(['warn moves why', 'warn moves why', 'info moves undefined']);
  expect([...failing]).toEqual([]);
});

it('each janitor task fails independently, and only while this worker is responsible for it', async () => {
  const { time, clock, failing, tasks } = observed();
  const error = new ShardError('unknown', 'broken');
  const fail = () => Promise.reject(error);
  const store = { status: fail, range: fail, watchFailure: error } as unknown as ShardStore;
  const janitor = new Janitor(store, clock, { log: vi.fn(), tasks }, true);
  time.now = LIMITS.sweepEveryMs;
  for (let i = 0; i < LIMITS.taskFailuresMin; i++) {
    time.now += LIMITS.statusEveryMs + 1;
    await janitor.tidy(1, true, true);
  }
  expect([...failing].sort()).toEqual(['cleanup', 'compaction', 'size_check', 'watch']);
  await janitor.tidy(1, false, true);
  expect([...failing].sort()).toEqual(['size_check', 'watch']);
});
