import { expect, test } from 'vitest';
import { diagnose } from '../../loadtest/diagnosis/limit.ts';
import { delaysOf } from '../../loadtest/diagnosis/metrics.ts';
import type { LoadResult } from '../../loadtest/results/result.ts';
import { latencies, newResult } from './slo/found.ts';

function resultOf(
  p95Ms: number,
  [mainMs, workerMs, commitMs, responseMs]: readonly number[],
  more: Partial<LoadResult> = {},
): LoadResult {
  const process = {
    id: 'a',
    isGateway: workerMs === 0,
    shard: 's0',
    overloaded: {},
    mainMs,
    workerMs,
    commitMs,
    responseMs,
  };
  return newResult({ latency: latencies(1, p95Ms, p95Ms), servers: { processes: [process] }, ...more });
}

test.each([
  ['a flood that uses up all names', 'workers', resultOf(3_334, [4.2, 16.6, 36, 375], { unsent: 3e6 })],
  ['a flood of reads', 'workers', resultOf(3_338, [1.6, 13.1, 2.4, 175], { unsent: 9e6 })],
  ['frames of one op', 'main threads', resultOf(92, [6.7, 9, 15, 75])],
  ['a distant etcd', 'commits', resultOf(45, [1, 3, 20, 37])],
  ['an etcd so slow that no client is free', 'commits', resultOf(5_000, [1, 3, 175, 750], { unsent: 9 })],
  ['too few clients', 'driver', resultOf(900, [1, 3, 3, 7], { unsent: 9 })],
  ['a distant driver', 'unknown', resultOf(80, [1, 2, 6, 10])],
  ['idle gateways', 'unknown', resultOf(80, [1, 0, 0, 75])],
  ['a quota', 'quota', resultOf(5, [1, 3, 20, 37], { errors: { quota_exceeded: 9, rate_limited: 1 } })],
  ['a missing right', 'rejections', resultOf(0, [1, 3, 20, 37], { errors: { forbidden: 1_000 } })],
  ['conflicts on slow servers', 'rejections', resultOf(45, [1, 3, 20, 37], { errors: { lock_held: 300 } })],
  [
    'a lock that expired on slow servers',
    'commits',
    resultOf(45, [1, 3, 20, 37], { errors: { not_held: 1 } }),
  ],
  ['errors of fast servers', 'rejections', resultOf(5, [1, 3, 4, 5], { errors: { draining: 9 } })],
  ['servers that were not slow', 'unknown', resultOf(5, [1, 1, 4, 5], { achieved: 400 })],
  ['a lost connection', 'unknown', resultOf(5, [1, 1, 4, 5], { cut: 9 })],
  ['no metrics', 'unknown', newResult()],
])('%s: %s', (_, limit, result) => expect(diagnose(result).limit).toBe(limit));

test.each([
  [{ lagMs: 60, busy: 0.3 }, 'driver'],
  [{ lagMs: 0, busy: 0.97 }, 'driver'],
  [{ lagMs: 15, busy: 0.7 }, 'commits'],
])('a driver with %j: %s', (own, limit) => {
  const result = resultOf(100, [1, 3, 40, 75]);
  expect(
    diagnose(
      result,
      25,
      result.timeline.map((second) => ({ ...second, ...own })),
    ).limit,
  ).toBe(limit);
});

test.each([[[1, 3, 20, 37]], [[4, 16, 9, 75]], [[9, 3, 9, 75]]])(
  'embedded shards with the delays %j get no advice that needs etcd',
  (delays) => {
    const { servers, ...result } = resultOf(80, delays);
    const processes = servers!.processes.map((one) => ({ ...one, isEmbedded: true }));
    expect(diagnose({ ...result, servers: { processes } }).advice).not.toMatch(
      /etcd|shard|owner|gateway|network/,
    );
  },
);

test('only the commits of the run count, each by its duration', () => {
  const page = (fast: number, slow: number): string =>
    [
      `bucket{shard="s0",le="0.004"} ${fast}`,
      `bucket{shard="s0",le="0.396"} ${fast + slow}`,
      `count{shard="s0"} ${fast + slow}`,
    ]
      .map((line) => `holdfast_commit_duration_seconds_${line}`)
      .join('\n');
  expect(delaysOf('a', page(9_000, 7), page(9_100, 8))).toMatchObject({ shard: 's0', commitMs: 101 });
});
