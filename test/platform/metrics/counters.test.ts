import { describe, expect, it } from 'vitest';
import { CODES } from '../../../src/platform/errors.ts';
import {
  COMMIT_OPS_BOUNDS,
  DURATION_BOUNDS_MS,
  WorkerCounters,
  SPAN_BOUNDS_MS,
  histogramSize,
} from '../../../src/platform/metrics/counters.ts';
import { Kind, KIND_NAMES } from '../../../src/platform/op.ts';

function counters(...shards: string[]): WorkerCounters {
  return new WorkerCounters(new SharedArrayBuffer(WorkerCounters.bytes(shards.length)), shards);
}

describe('WorkerCounters', () => {
  it('counts ops by kind and wire code', () => {
    const worker = counters('s0');
    worker.countOp(Kind.acquire, 0);
    worker.countOp(Kind.acquire, 0, 41);
    worker.countOp(Kind.acquire, CODES.lock_held.wire, 2);
    worker.countOp(Kind.renew, CODES.lock_held.wire);
    expect(worker.ops(Kind.acquire, 0)).toBe(42);
    expect(worker.ops(Kind.acquire, CODES.lock_held.wire)).toBe(2);
    expect(worker.ops(Kind.renew, CODES.lock_held.wire)).toBe(1);
    expect(worker.ops(Kind.release, 0)).toBe(0);
  });

  it('has a separate cell for every kind and code', () => {
    const worker = counters();
    const wires = [0, ...Object.values(CODES).map((facts) => facts.wire)];
    let n = 0;
    for (const kind of KIND_NAMES.keys()) for (const wire of wires) worker.countOp(kind, wire, ++n);
    n = 0;
    for (const kind of KIND_NAMES.keys()) for (const wire of wires) expect(worker.ops(kind, wire)).toBe(++n);
    const durations = new Float64Array(histogramSize(DURATION_BOUNDS_MS));
    for (const kind of KIND_NAMES.keys()) worker.addDurations(kind, durations);
    expect(durations.every((cell) => cell === 0)).toBe(true);
  });

  it.each([
    [0, 0],
    [0.25, 0],
    [0.26, 1],
    [10_000, DURATION_BOUNDS_MS.length - 1],
    [10_001, DURATION_BOUNDS_MS.length],
  ])('puts %d ms into bucket %i', (ms, bucket) => {
    const worker = counters();
    worker.recordDuration(Kind.verify, ms);
    const sum = new Float64Array(histogramSize(DURATION_BOUNDS_MS));
    worker.addDurations(Kind.verify, sum);
    const want = new Float64Array(sum.length);
    want[bucket] = 1;
    want[want.length - 1] = ms;
    expect(sum).toEqual(want);
  });

  it('keeps shards, waits and holds apart', () => {
    const worker = counters('s0', 's1', 's2');
    worker.recordWait(7);
    worker.recordHold(90_000_000);
    worker.recordCommit(1, 2.2, 64);
    for (const shard of [0, 1, 2]) {
      worker.setUp(shard, shard !== 1);
      worker.setSlotsOwned(shard, 100 + shard);
      worker.setHeld(shard, 200 + shard);
      worker.setWaiters(shard, 300 + shard);
    }
    const spans = new Float64Array(histogramSize(SPAN_BOUNDS_MS));
    worker.addHolds(spans);
    expect(spans[SPAN_BOUNDS_MS.length]).toBe(1);
    worker.addWaits(spans);
    expect(spans.at(-1)).toBe(90_000_007);
    for (const shard of [0, 1, 2]) {
      const durations = new Float64Array(histogramSize(DURATION_BOUNDS_MS));
      const ops = new Float64Array(histogramSize(COMMIT_OPS_BOUNDS));
      worker.addCommitDurations(shard, durations);
      worker.addCommitOps(shard, ops);
      expect(durations.at(-1)).toBe(shard === 1 ? 2.2 : 0);
      expect(ops.at(-1)).toBe(shard === 1 ? 64 : 0);
      expect(worker.up(shard)).toBe(shard !== 1);
      expect([worker.slotsOwned(shard), worker.held(shard), worker.waiters(shard)]).toEqual([
        100 + shard,
        200 + shard,
        300 + shard,
      ]);
    }
  });

  it('is seen by a reader on the same memory', () => {
    const buffer = new SharedArrayBuffer(WorkerCounters.bytes(1));
    const writer = new WorkerCounters(buffer, ['s0']);
    const reader = new WorkerCounters(buffer, ['s0']);
    writer.countOp(Kind.get, 0, 3);
    expect(reader.ops(Kind.get, 0)).toBe(3);
  });

  it('rejects memory that is too small', () => {
    expect(() => new WorkerCounters(new SharedArrayBuffer(64), ['s0'])).toThrow(/bytes/);
  });
});
