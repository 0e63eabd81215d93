import { expect, test } from 'vitest';
import { Recorder } from '../../loadtest/results/recorder.ts';
import {
  latencyOf,
  mergeLatencies,
  measuredErrorsOf,
  mergeResults,
  newHistogram,
} from '../../loadtest/results/result.ts';
import { failureOf } from '../../loadtest/results/summary.ts';
import { newResult } from './slo/found.ts';
import type { Second } from '../../loadtest/results/timeline.ts';

const SAFE = { twoHolders: 0, fallingFences: 0, examples: [] };

function recorder(seconds = 2, onSecond?: (second: Second) => void): Recorder {
  const what = { workload: 'test', protocol: 'binary', seconds, sockets: 1, opsPerFrame: 1 } as const;
  return new Recorder({ ...what, labels: ['', 'acquire', 'release'] }, onSecond);
}

/** Records `ops` ops that are sent at `at` and get their responses `latencyMs` later. */
function record(one: Recorder, label: number, at: number, latencyMs: number, ops: number): void {
  one.turn(at);
  one.offered(at, ops);
  one.responded(label, at, at + latencyMs, ops);
}

test('merged latencies are those of all processes together', () => {
  const fast = newHistogram();
  const slow = newHistogram();
  fast.recordValueWithCount(1_000, 900);
  slow.recordValueWithCount(50_000, 100);
  const merged = mergeLatencies([latencyOf(fast), latencyOf(slow)]);
  expect(merged.count).toBe(1_000);
  expect(merged.p50Ms).toBeCloseTo(1, 1);
  expect(merged.p95Ms).toBeCloseTo(50, 0);
  expect(merged.maxMs).toBeCloseTo(50, 0);
});

test('the warm-up and late responses are kept out of the measured time', () => {
  const reported: number[] = [];
  const one = recorder(2, (second) => reported.push(second.atSeconds));
  one.start(1_000, 2_500, 4_500);
  record(one, 1, 1_200, 5, 7);
  one.turn(2_500);
  record(one, 1, 2_600, 10, 100);
  record(one, 2, 3_600, 20, 50);
  record(one, 1, 4_490, 30, 3);
  one.turn(4_600);
  record(one, 1, 4_600, 5, 9);
  one.unsent(4_499, 2);
  one.unsent(4_500, 2);
  const result = one.result(4, SAFE);
  expect(reported).toEqual([-1, 0, 1, 2]);
  expect(result.timeline.map((second) => second.atSeconds)).toEqual([1, 2]);
  expect(result.timeline.map((second) => second.sent)).toEqual([100, 53]);
  // Responses after the end count towards the latencies, but not towards the timeline.
  expect(result.timeline.map((second) => second.answered)).toEqual([100, 50]);
  expect(result).toMatchObject({
    offered: 155 / 2,
    achieved: 150 / 2,
    answered: 153,
    unsent: 2,
    withoutResponse: 4,
  });
  expect(result.byOp['acquire'].count).toBe(103);
  expect(result.byOp['release'].count).toBe(50);
  expect(result.timeline[1].p50Ms).toBeCloseTo(20, 0);
});

test('seconds of several processes are merged by their histograms, not by their percentiles', () => {
  const results = [
    { ops: 990, latencyMs: 1 },
    { ops: 10, latencyMs: 500 },
  ].map(({ ops, latencyMs }) => {
    const one = recorder();
    one.start(0, 0, 2_000);
    record(one, 1, 100, latencyMs, ops);
    one.failed('overloaded', 100, 103);
    one.turn(2_000);
    return one.result(0, { ...SAFE, twoHolders: 1, examples: [`of ${ops}`] });
  });
  const merged = mergeResults(results);
  expect(merged.timeline).toHaveLength(2);
  expect(merged.timeline[0]).toMatchObject({ atSeconds: 1, sent: 1_000, answered: 1_000, errors: 2 });
  expect(merged.timeline[0].p95Ms).toBeCloseTo(1, 1);
  expect(merged.timeline[0].maxMs).toBeGreaterThan(490);
  expect(merged.timeline[1]).toMatchObject({ answered: 0, p50Ms: 0, maxMs: 0 });
  expect(merged).toMatchObject({ processes: 2, errors: { overloaded: 2 }, protocol: 'binary' });
  expect(merged.safety).toEqual({ twoHolders: 2, fallingFences: 0, examples: ['of 990', 'of 10'] });
});

test('processes that are stopped in the same second share their last timeline entry', () => {
  const results = [1_300, 1_302].map((at) => {
    const one = recorder();
    one.start(0, 0, 2_000);
    one.turn(1_000);
    one.offered(1_100, 5);
    one.stop(at);
    return one.result(0, SAFE);
  });
  const { timeline } = mergeResults(results);
  expect(timeline.map(({ atSeconds, sent }) => [atSeconds, sent])).toEqual([
    [1, 0],
    [1.302, 10],
  ]);
});

test('errors of ops that were due outside the measured time are counted separately', () => {
  const one = recorder();
  one.start(0, 1_000, 3_000);
  one.offered(500, 100);
  for (let i = 0; i < 90; i++) one.failed('overloaded', 500, 1_500);
  one.offered(1_500, 10);
  one.responded(1, 1_500, 1_501, 4);
  one.failed('overloaded', 1_500, 1_501);
  one.cut(1_500, 2);
  one.unsent(2_000, 5);
  one.offered(3_100, 7);
  one.cut(3_100, 7);
  // Ten ops of the warm-up and three of the measured time never got a response.
  const result = one.result(13, SAFE);
  expect(result).toMatchObject({ errors: { overloaded: 91 }, cut: 9, withoutResponse: 13 });
  expect(measuredErrorsOf(result)).toBe(1 + 2 + 5 + 3);
  expect(measuredErrorsOf(mergeResults([result, result]))).toBe(22);
});

test('a stopped run reports the time until it was stopped', () => {
  const one = recorder(60);
  one.start(0, 1_000, 61_000);
  record(one, 1, 1_500, 1, 10);
  one.stop(3_500);
  one.stop(4_000);
  const result = one.result(0, SAFE);
  expect(result.seconds).toBe(2.5);
  expect(result.timeline.map((second) => second.atSeconds)).toEqual([1, 2, 2.5]);
  expect(result.offered).toBe(4);
});

test('a long run merges seconds without losing any', () => {
  const one = recorder(7_300);
  one.start(0, 0, 7_300_000);
  for (let s = 0; s < 7_300; s += 2) record(one, 1, s * 1000, 2, 3);
  one.turn(7_300_000);
  const { timeline } = one.result(0, SAFE);
  expect(timeline).toHaveLength(Math.ceil(7_300 / 3));
  expect(timeline.reduce((sum, second) => sum + second.sent, 0)).toBe(3_650 * 3);
  expect(timeline.at(-1)!.atSeconds).toBe(7_300);
});

test('an expected rejection counts as a response and by its code, but not as throughput', () => {
  const one = recorder();
  one.start(0, 0, 2_000);
  one.offered(10, 1);
  one.rejected(1, 'lock_held', 10, 12);
  one.handedOff(100, 103);
  one.turn(2_000);
  const result = one.result(0, SAFE);
  expect(result).toMatchObject({
    achieved: 0,
    timeline: [{ rejected: 1 }, { rejected: 0 }],
    answered: 1,
    refusals: { lock_held: 1 },
    errors: {},
  });
  expect(result.handOff).toMatchObject({ count: 1 });
  expect(result.handOff.p50Ms).toBeCloseTo(3, 1);
});

test("the warm-up's backlog is not throughput, and neither are the releases that follow it", () => {
  const one = recorder();
  one.start(0, 1_000, 3_000);
  record(one, 1, 500, 1_000, 100);
  one.offered(500, 100);
  one.responded(2, 1_500, 1_600, 100, 500);
  record(one, 1, 2_000, 5, 10);
  expect(one.result(0, SAFE)).toMatchObject({ offered: 5, achieved: 5, answered: 10 });
});

test.each([
  [{ refusals: { lock_held: 1 } }, undefined],
  [{ cut: 1, withoutResponse: 2 }, '3 ops failed: no response 2, connection lost 1'],
  [{ knee: 500, errors: { overloaded: 2 }, unsent: 1 }, undefined],
  [{ knee: 0, errors: { overloaded: 2 } }, '2 ops failed: overloaded 2'],
  [{ knee: 500, errors: { forbidden: 2 } }, '2 ops failed: forbidden 2'],
])('failed ops fail a run, except for the overload beyond a knee: %j', (given, failure) => {
  expect(failureOf(newResult(given))).toBe(failure);
});
