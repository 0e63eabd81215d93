/** Waits beside a verdict, targets on them, and a hot lock as the cause of a miss. */
import { describe, expect, test } from 'vitest';
import { mergeDemands } from '../../loadtest/results/demand.ts';
import type { LoadResult } from '../../loadtest/results/result.ts';
import { GAVE_UP, WAITED, waitsOf } from '../../loadtest/results/waits.ts';
import type { Targets } from '../../loadtest/slo/config.ts';
import { judge } from '../../loadtest/slo/judge.ts';
import { missedText, tableText } from '../../loadtest/slo/words.ts';
import { latencies, newFound, newProfile, newResult, newRun } from './slo/found.ts';

/** Each label has 1,000 ops. */
const byOp = {
  acquire: latencies(2, 5, 15),
  release: latencies(2, 5, 15),
  [WAITED]: latencies(900, 2_000, 4_000),
};

/** The run has 500 ops/s, and 25 acquires/s of the hottest lock. */
function demandWith(holdMs: number) {
  const hottest = { acquiresPerOp: 0.05, holdMs, roundTrips: 1, permits: 1 };
  return {
    shares: {},
    slack: {},
    followers: 1,
    cycleSeconds: 0,
    warmupSeconds: 1,
    inFlightMissing: 0,
    hottest,
  };
}

function judged(targets: Targets, result: Partial<LoadResult>) {
  const run = { ...newRun({ byOp, ...result }), footprint: undefined as never };
  return judge(newFound({ profile: newProfile({ targets }), runs: [run] }), 2, { isRunningCluster: true });
}

describe('the time from acquire to grant', () => {
  test('stands beside a verdict that does not cover it', () => {
    const text = tableText([judged({ p95Ms: 1_000 }, {})], false);
    expect(text).toMatch(/met\n +acquire to grant +15\.\d+ +200\d\.\d+ +400\d/);
    expect(text).toMatch(/50 % of the acquires waited.*set grantP95Ms/);
  });

  test('is not shown for a workload that never waits', () => {
    expect(tableText([judge(newFound())], false)).not.toMatch(/grant|wait/);
  });

  test.each([
    [{ grantP50Ms: 20 }, true],
    [{ grantP95Ms: 1_000 }, false],
    [{ grantP95Ms: 2_100 }, true],
    [{ grantP99Ms: 2_100 }, false],
  ])('meets %j: %s', (targets, met) => expect(judged(targets, {}).met).toBe(met));

  test('is that of the acquires if none can wait', () => {
    const plain = { byOp: { acquire: latencies(2, 5, 15) } };
    expect([4, 6].map((grantP95Ms) => judged({ grantP95Ms }, plain).met)).toEqual([false, true]);
  });

  test('misses its target if too many acquires give up, however soon', () => {
    const result = { byOp: { ...byOp, [GAVE_UP]: latencies(1, 1, 1) } };
    expect(waitsOf([result])).toMatchObject({ grantP50Ms: expect.closeTo(900, -1), grantP95Ms: null });
    expect(missedText(judged({ grantP95Ms: 60_000 }, result))[0]).toContain('(never granted)');
  });
});

describe('the cause of a miss', () => {
  const behind = { achieved: 300 };
  const slow = { latency: latencies(50, 80, 90) };
  const brief = { byOp: { ...byOp, [WAITED]: { ...latencies(0.01, 0.01, 0.01) } } };
  const late = { timeline: newResult().timeline.map((second) => ({ ...second, lagMs: 60 })) };

  test.each<[string, string, Targets, Partial<LoadResult>]>([
    ['a full lock', 'contention', { achieved: 0.99 }, { ...behind, demand: demandWith(100) }],
    [
      'a full lock on slow servers',
      'contention',
      { achieved: 0.99, p95Ms: 25 },
      { ...behind, ...slow, demand: demandWith(100) },
    ],
    [
      'a full lock and a late driver',
      'contention',
      { achieved: 0.99 },
      { ...behind, ...late, demand: demandWith(100) },
    ],
    ['long waits for a busy lock', 'contention', { grantP95Ms: 1_000 }, { demand: demandWith(30) }],
    [
      'waits that time out',
      'contention',
      { errorRate: 0 },
      { errors: { wait_timeout: 50 }, demand: demandWith(30) },
    ],
    ['long waits in an older result', 'contention', { achieved: 0.99 }, behind],
    [
      'a busy lock on slow servers',
      'unknown',
      { achieved: 0.99, p95Ms: 25 },
      { ...behind, ...slow, demand: demandWith(30) },
    ],
    ['slow releases of a full lock', 'unknown', { p95Ms: 25 }, { ...slow, demand: demandWith(100) }],
    ['a busy lock and a late driver', 'driver', { grantP95Ms: 1_000 }, { ...late, demand: demandWith(30) }],
    [
      'a pause beside brief waits',
      'unknown',
      { achieved: 0.99 },
      { ...behind, ...brief, demand: demandWith(1) },
    ],
    [
      'a quota',
      'quota',
      { achieved: 0.99 },
      { ...behind, errors: { quota_exceeded: 200 }, demand: demandWith(100) },
    ],
  ])('%s: %s', (_, limit, targets, result) => expect(judged(targets, result).diagnosis?.limit).toBe(limit));

  test('has the hold time, and the rate that it allows', () => {
    expect(judged({ achieved: 0.99 }, { ...behind, demand: demandWith(98) }).diagnosis?.evidence).toMatch(
      /held for 98\.0 ms, plus 2\.00 ms.* 10\.0 grants\/s, or 200 ops\/s of this workload, and 25\.0 acquires\/s/,
    );
  });

  test('counts the hottest lock of each driver', () => {
    expect(mergeDemands([demandWith(5), demandWith(5)]).hottest?.acquiresPerOp).toBe(0.025);
  });
});
