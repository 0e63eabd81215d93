/** Tests what the console computes from the service's responses. */
import { expect, test } from 'vitest';
import type { ProcessActivity } from '../../src/protocol/responses.ts';
import { groupsOf, legendOf, levelOf } from '../../src/console/state/heat.ts';
import { problemsOf, shardsDown } from '../../src/console/state/problems.ts';
import { coveringLoader } from '../../src/console/state/ranges.ts';
import { percentile, ratesBetween } from '../../src/console/state/rates.ts';
import { bytes, duration, latency, percent, rate } from '../../src/console/format.ts';

const BEFORE: ProcessActivity = {
  process: 'p1',
  atMs: 1_000,
  ops: { acquire: 100 },
  errors: { lock_held: 5 },
  durations: { boundsMs: [1, 2], counts: [100, 5, 0] },
  latencies: [100, 5, 0],
  shards: [],
  earlier: {},
  held: 1,
  waiters: 0,
  oldestWaitMs: 0,
  ...{
    slots: 10,
    standby: 'auto',
    shed: [],
    acquires: 0,
    contended: 0,
    space: [],
    auditStuck: [],
    auditLagMs: {},
  },
};
const NOW: ProcessActivity = {
  ...BEFORE,
  atMs: 3_000,
  ops: { acquire: 180, release: 10 },
  errors: { lock_held: 9, shard_unavailable: 6 },
  latencies: [150, 55, 0],
};

const LAST = new Map([['p1', BEFORE]]);

test('rates are differences over time, and faults are counted separately from rejections', () => {
  const rates = ratesBetween(LAST, [NOW]);
  expect(rates).toMatchObject({ requests: 50, rejected: 2, failures: 3, failure: 'shard_unavailable' });
  expect([rates?.p50, rates?.p95]).toEqual([1, 1.9]);
  expect(ratesBetween(LAST, [{ ...NOW, process: 'p2' }])).toBeUndefined();
});

test('the cluster is the sum of its processes, each measured by its own clock', () => {
  const other = { ...NOW, process: 'p2', atMs: 9_000, errors: {}, ops: { get: 8 } };
  const before = new Map([...LAST, ['p2', { ...other, atMs: 5_000, ops: {} }]]);
  const rates = ratesBetween(before, [NOW, other, { ...NOW, process: 'new' }]);
  expect(rates).toMatchObject({ requests: 52, rejected: 2, failures: 3, p50: 1 });
});

test('percentiles', () => {
  expect(percentile([1, 2], [0, 0, 0], 0.5)).toBeUndefined();
  expect(percentile([1, 2], [0, 4, 0], 0.5)).toBe(1.5);
  expect(percentile([1, 2], [0, 0, 9], 0.5)).toBe(2);
});

test("the server's problems are shown as they are, beside failing requests", () => {
  const problems = [
    { code: 'shard_down', severity: 'bad', subject: 's0', message: 'Down here.' },
    { code: 'shard_down', severity: 'bad', subject: 's1', message: 'Down elsewhere.' },
    { code: 'of_a_later_version', severity: 'notice', subject: 's0', message: 'New.' },
  ] as const;
  expect(problemsOf({ problems: [] }, ratesBetween(LAST, [BEFORE]))).toEqual([]);
  expect(problemsOf({ problems }, ratesBetween(LAST, [NOW])).map(({ isBad, text }) => [isBad, text])).toEqual(
    [
      [true, 'Down here.'],
      [true, 'Down elsewhere.'],
      [false, 'New.'],
      [true, '3 requests per second fail, most of them with shard_unavailable.'],
    ],
  );
  const shard = { name: 's0', engine: 'etcd', weight: 1, state: 'down', slots: 10, owners: [] } as const;
  const shards = [shard, { ...shard, name: 's1', state: 'up' } as const];
  expect(shardsDown({ shards, problems })).toMatchObject([{ text: 'Down here.' }]);
});

test('the heat map groups names by prefix', () => {
  const locks = ['order-1', 'order-2', '{a}/x', '{a}/y', 'deploy', '42'].map((name) => ({
    name,
    counts: [1, 2],
  }));
  const groups = groupsOf(locks).map(({ prefix, counts }) => [prefix, ...counts]);
  expect(groups).toEqual([
    ['order-', 2, 4],
    ['{a}', 2, 4],
    ['deploy', 1, 2],
    ['42', 1, 2],
  ]);
  expect([levelOf(0, 9), levelOf(1, 1_000), levelOf(9, 9)]).toEqual([0, 1, 5]);
});

test('durations and latencies are formatted for display', () => {
  expect([59_999, 61_000, 3_600_000, 90_000_000].map(duration)).toEqual([
    '59 s',
    '1 min 1 s',
    '1 h',
    '1 d 1 h',
  ]);
  expect([0, 0.84, 12.3, 1_250].map(latency)).toEqual(['0 ms', '0.8 ms', '12 ms', '1.3 s']);
});

test("the heat map's legend gives every count the level of its cells", () => {
  for (const max of [1, 2, 7, 100, 1_234]) {
    const listed = legendOf(max).flatMap(({ level, from, to }) => Array<number>(to - from + 1).fill(level));
    expect(listed).toEqual(Array.from({ length: max + 1 }, (_, count) => levelOf(count, max)));
  }
});

test('rates, shares and sizes are formatted for display', () => {
  expect([0, 0.003, 2.54, 1_200.4].map(rate)).toEqual(['0', '<0.1', '2.5', '1,200']);
  expect([0.0123, 0.416].map(percent)).toEqual(['1.2%', '42%']);
  expect([0, 20_480, 1.5 * 2 ** 30].map(bytes)).toEqual(['0 B', '20 KiB', '1.5 GiB']);
});

test('the charts default to the shortest range that covers the data', async () => {
  const loadCovering = coveringLoader();
  const requested = async (ageMinutes: number): Promise<number[]> => {
    const minutes: number[] = [];
    await loadCovering(async (ms) => {
      minutes.push(ms / 60_000);
      const steps = ageMinutes === 0 ? [] : [{ time: 10_000 - Math.min(ms, ageMinutes * 60_000) }];
      return { from: -ms, stepMs: 10_000, steps };
    });
    return minutes;
  };
  expect(await requested(0)).toEqual([5]);
  expect(await requested(4)).toEqual([5]);
  expect(await requested(20)).toEqual([5, 15, 60]);
  expect(await requested(21)).toEqual([60]);
  expect(await requested(9_000)).toEqual([60, 360, 1_440]);
});
