import { readFileSync } from 'node:fs';
import { expect, it, vi } from 'vitest';
import type { Quota } from '../../../src/platform/config/access/allowances.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { WorkerCounters } from '../../../src/platform/metrics/counters.ts';
import { JOURNAL_PREFIX, USAGE_PREFIX } from '../../../src/storage/slots/records.ts';
import { ShardError } from '../../../src/storage/store.ts';
import { alone } from '../attached-clients-rig.ts';
import { WorkerRig } from '../rig.ts';

const QUOTA: Quota = { scope: 'principals', name: '*', locks: 1, waiters: 1, sessions: 1, sockets: 1 };

it('exchanges usage in one loop after quotas were removed and added during one sleep', async () => {
  const { rig, a } = await alone();
  const range = vi.spyOn(a.connection, 'range');
  const exchangesIn = async (intervals: number): Promise<number> => {
    range.mockClear();
    await rig.run(intervals * LIMITS.usageEveryMs);
    return range.mock.calls.filter(([from]) => from === USAGE_PREFIX).length;
  };
  a.worker.setQuotas([QUOTA]);
  expect(await exchangesIn(0.5)).toBe(1);
  a.worker.setQuotas([]);
  a.worker.setQuotas([QUOTA]);
  expect(await exchangesIn(4.25)).toBe(4);
  a.worker.setQuotas([]);
  expect(await exchangesIn(5)).toBe(0);
  rig.check();
});

it('each task fails independently, and only in the worker that is responsible for it', async () => {
  const { rig, a } = await alone();
  const b = rig.start('b');
  const error = new ShardError('unknown', 'broken');
  for (const { connection } of [a, b]) {
    const range = connection.range.bind(connection);
    connection.range = (from, ...rest) =>
      from === JOURNAL_PREFIX ? Promise.reject(error) : range(from, ...rest);
    Object.assign(connection, { status: () => Promise.reject(error), watchFailure: error });
  }
  await rig.run(LIMITS.sweepEveryMs + LIMITS.taskFailuresMin * LIMITS.statusEveryMs);
  expect([a, b].map(({ counters }) => counters.failingTasks(0)).sort()).toEqual([
    ['compaction', 'cleanup', 'size_check', 'watch'],
    ['size_check', 'watch'],
  ]);
  rig.check();
});

it('publishes exactly the documented task names to the main thread', async () => {
  const rig = await WorkerRig.begin();
  const counters = new WorkerCounters(rig.start('a').counterBytes, ['s0']);
  const page = readFileSync(new URL('../../../docs/operating/alerts.md', import.meta.url), 'utf8');
  const section = page.split('### ').find((text) => text.startsWith('HoldfastBackgroundTaskFailing'))!;
  const documented = Array.from(section.matchAll(/^[|-] `(?!task`)(\w+)`/gm), ([, name]) => name);
  expect(counters.tasks().sort()).toEqual(documented.sort());
  expect(() => counters.setFailing(0, 'x'.repeat(LIMITS.taskNamesBytesMax), true)).toThrow('no space');
});

it('checks a suspect leader even while the terms cannot be read through it', async () => {
  const { rig, workers } = await WorkerRig.resolved('a');
  const [{ connection }] = workers;
  vi.spyOn(connection, 'changedAfter').mockReturnValue(new Promise(() => {}));
  await rig.run(2_000);
  const moveIfLossy = vi.fn(async () => true);
  Object.assign(connection, { leaderLinks: { areSuspect: true, moveIfLossy } });
  await rig.run(500);
  expect(moveIfLossy).toHaveBeenCalled();
});

it('publishes the lag of compactions, only in the worker that compacts', async () => {
  const { rig, a } = await alone();
  const b = rig.start('b');
  for (const { connection } of [a, b])
    connection.compact = () =>
      new Promise((_, reject) => {
        const timeOut = () => reject(new ShardError('unknown', 'no response'));
        rig.scheduler.after(LIMITS.compactionMsMax, 'compaction', timeOut);
      });
  await rig.run(LIMITS.compactAfterMsMax + 2 * LIMITS.compactionMsMax + 20_000);
  const [idle, compacting] = [a, b].map(({ counters }) => counters.compactionLagMs(0)).sort((x, y) => x - y);
  expect(idle).toBe(0);
  expect(compacting).toBeGreaterThan(2 * LIMITS.compactionMsMax);
  rig.check();
});

it('reports no failing compaction for an embedded shard, which has no history', async () => {
  const rig = await WorkerRig.begin();
  rig.store.engine = 'embedded';
  const { connection, counters } = rig.start('a');
  await rig.run(1_000);
  connection.status = () => Promise.reject(new ShardError('unknown', 'broken'));
  await rig.run(LIMITS.sweepEveryMs + LIMITS.taskFailuresMin * LIMITS.statusEveryMs);
  expect(counters.failingTasks(0)).toEqual(['size_check']);
});
