/** Ops whose TTLs are not recorded yet: what they wait for, and which ops wait behind them. */
import { setImmediate as turn } from 'node:timers/promises';
import * as fc from 'fast-check';
import { beforeEach, expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind, type Op } from '../../../src/platform/op.ts';
import { ALL, FOREIGN, ids, opOf, Rig, termOf } from './rig.ts';

const SHORT_MS = LIMITS.ttlUnrecordedMs;
const HOUR_MS = 3_600_000;

let rig: Rig;
/** The TTLs that a worker was requested to record. */
let requested: number[];

beforeEach(() => {
  rig = new Rig();
  requested = [];
  rig.routing.recordTtlsWith((ttlMs) => void requested.push(ttlMs));
});

function acquire(key: string, id: number, ttlMs: number, more: Partial<Op> = {}): number {
  const op = Object.assign(opOf(key, id), { kind: Kind.acquire, ttlMs, ...more });
  rig.routing.submit(op);
  return op.slot;
}

test('an op with a long TTL waits until the TTL is recorded, and so do later ops for its slot', async () => {
  rig.own(0, ALL);
  acquire('a', 1, SHORT_MS);
  acquire('a', 2, SHORT_MS + 1);
  acquire('a', 3, SHORT_MS);
  rig.submit('a', 4);
  acquire('b', 5, SHORT_MS);
  await turn();
  expect([ids(rig.sent), requested]).toEqual([[1, 5], [SHORT_MS + 1]]);
  rig.routing.ttlRecorded(5 * SHORT_MS);
  acquire('a', 6, 5 * SHORT_MS);
  await turn();
  expect(ids(rig.sent)).toEqual([1, 5, 2, 3, 4, 6]);
  expect([requested.length, rig.rejected]).toEqual([1, []]);
});

test("the op is rejected if its TTL can't be recorded, and the other ops continue", async () => {
  rig.own(0, ALL);
  acquire('a', 1, HOUR_MS);
  acquire('a', 2, 0);
  acquire('b', 3, 2 * SHORT_MS);
  rig.routing.ttlRecorded(0);
  await turn();
  expect(ids(rig.sent)).toEqual([2]);
  expect(rig.rejected.map(({ id, code }) => [id, code])).toEqual([
    [1, 'shard_unavailable'],
    [3, 'shard_unavailable'],
  ]);
  acquire('a', 4, HOUR_MS);
  expect(requested).toEqual([HOUR_MS, HOUR_MS]);
});

test('a longer TTL is recorded after the one in progress', async () => {
  rig.own(0, ALL);
  acquire('a', 1, 2 * SHORT_MS);
  acquire('b', 2, HOUR_MS);
  rig.routing.ttlRecorded(5 * SHORT_MS);
  await turn();
  expect([ids(rig.sent), requested]).toEqual([[1], [2 * SHORT_MS, HOUR_MS]]);
  rig.routing.ttlRecorded(2 * HOUR_MS);
  await turn();
  expect(ids(rig.sent)).toEqual([1, 2]);
});

test('an op for another process waits as well', () => {
  rig.terms(termOf(FOREIGN, 'other'));
  const slot = acquire('a', 1, HOUR_MS);
  rig.give(slot, FOREIGN);
  expect([rig.forwarded, requested]).toEqual([[], [HOUR_MS]]);
  rig.routing.ttlRecorded(2 * HOUR_MS);
  expect(ids(rig.forwarded)).toEqual([1]);
});

test('the TTL of an op without an owner is not recorded yet, because no worker may be available', () => {
  acquire('a', 1, HOUR_MS);
  expect(requested).toEqual([]);
  rig.own(0, ALL);
  expect(requested).toEqual([HOUR_MS]);
});

test('a lock delay extends any TTL, so it needs a record', async () => {
  rig.own(0, ALL);
  acquire('a', 1, 0, { lockDelayMs: 1 });
  expect(requested).toEqual([2 * SHORT_MS]);
  rig.routing.ttlRecorded(2 * SHORT_MS);
  acquire('b', 2, SHORT_MS, { lockDelayMs: LIMITS.lockDelayMsMax });
  await turn();
  expect([ids(rig.sent), requested.length]).toEqual([[1, 2], 1]);
});

test('ops on one lock keep their order, and none passes before its TTL is recorded', async () => {
  const ttl = fc.constantFrom(0, 1_000, SHORT_MS, SHORT_MS + 1, HOUR_MS, LIMITS.ttlMsMax);
  const step = fc.oneof(
    { weight: 5, arbitrary: fc.record({ name: fc.integer({ min: 0, max: 3 }), ttlMs: ttl }) },
    { weight: 1, arbitrary: fc.boolean() },
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), async (steps) => {
      rig = new Rig();
      requested = [];
      const ttls: number[] = [];
      let notedMs: number = SHORT_MS;
      rig.routing.recordTtlsWith((ttlMs) => void requested.push(ttlMs));
      rig.own(0, ALL);
      const respond = async (isDone: boolean): Promise<void> => {
        const ttlMs = requested.pop();
        if (ttlMs === undefined) return;
        if (isDone) notedMs = Math.max(notedMs, ttlMs);
        rig.routing.ttlRecorded(isDone ? ttlMs : 0);
      };
      const check = async (): Promise<void> => {
        await turn();
        for (const { id } of rig.sent) expect(ttls[id]).toBeLessThanOrEqual(notedMs);
      };
      for (const next of steps) {
        if (typeof next === 'boolean') await respond(next);
        else acquire(`lock-${next.name}`, ttls.push(next.ttlMs) - 1, next.ttlMs);
        await check();
      }
      while (requested.length > 0) await respond(true);
      await check();
      expect(rig.sent.length + rig.rejected.length).toBe(ttls.length);
      for (const { key } of rig.sent) {
        const of = ids(rig.sent.filter((one) => one.key === key));
        expect(of).toEqual([...of].sort((a, b) => a - b));
      }
    }),
    { numRuns: 200 },
  );
});
