import { setImmediate as turn } from 'node:timers/promises';
import * as fc from 'fast-check';
import { beforeEach, expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind } from '../../../src/platform/op.ts';
import { ALL, FOREIGN, ids, opOf, Rig, SLOTS, termOf, TIMEOUT_MS } from './rig.ts';

let rig: Rig;

beforeEach(() => {
  rig = new Rig();
});

test('an op goes to the worker that owns its slot', async () => {
  rig.own(0, ALL.subarray(0, 2_048));
  rig.own(2, ALL.subarray(2_048), 's1');
  for (let id = 0; id < 200; id++) rig.submit(`lock-${id}`, id);
  await turn();
  expect(rig.sent.length).toBe(200);
  expect(new Set(rig.sent.map(({ worker }) => worker))).toEqual(new Set([0, 2]));
  for (const { worker, slot } of rig.sent) expect(worker).toBe(slot < 2_048 ? 0 : 2);
});

test('names with the same tag share a slot', async () => {
  rig.own(0, ALL);
  for (const [id, name] of ['{order-7}', '{order-7}/stock', 'a{order-7}b', 'order-7'].entries())
    rig.submit(name, id);
  await turn();
  const [a, b, c, d] = rig.sent.map(({ slot }) => slot);
  expect([b, c]).toEqual([a, a]);
  expect(d).toBe(a);
});

test('ops wait while their slot has no owner, and are sent in order when it has one', async () => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 0, max: 9 }), { maxLength: 200 }), async (names) => {
      rig.lose(0, ALL);
      rig.sent.length = 0;
      for (const [id, name] of names.entries()) rig.submit(`lock-${name}`, id);
      await turn();
      expect(rig.sent).toEqual([]);
      rig.own(0, ALL);
      rig.submit('lock-0', names.length);
      await turn();
      expect(rig.sent.length).toBe(names.length + 1);
      for (const name of new Set(names)) {
        const ids = rig.sent.filter(({ key }) => key === `lock-${name}`).map(({ id }) => id);
        expect(ids).toEqual([...ids].sort((a, b) => a - b));
      }
    }),
    { numRuns: 30 },
  );
  expect(rig.rejected).toEqual([]);
});

test('an op that waited for its whole timeout is rejected with `moving`, newer ones stay', async () => {
  rig.submit('old', 1, 0);
  rig.submit('old', 2, 500);
  rig.routing.sweep(TIMEOUT_MS);
  expect(rig.rejected).toEqual([]);
  rig.routing.sweep(TIMEOUT_MS + 1);
  expect(rig.rejected).toEqual([{ connection: 5, id: 1, code: 'moving' }]);
  rig.own(1, ALL);
  await turn();
  expect(rig.sent.map(({ worker, id }) => [worker, id])).toEqual([[1, 2]]);
});

test('an op that found no owner gets `shard_unavailable` if its shard is down', () => {
  const codes = (): string[] => rig.rejected.splice(0).map(({ code }) => code);
  const wait = (): string[] => {
    rig.submit('a', 1, 0);
    rig.routing.sweep(TIMEOUT_MS + 1);
    return codes();
  };
  rig.routing.shardDown('s1', true);
  expect(wait()).toEqual(['shard_unavailable']);
  rig.own(0, ALL, 's0');
  rig.lose(0, ALL, 's0');
  expect(wait()).toEqual(['moving']);
  rig.own(0, ALL, 's1');
  rig.lose(0, ALL, 's1');
  expect(wait()).toEqual(['shard_unavailable']);
  rig.routing.shardDown('s1', false);
  expect(wait()).toEqual(['moving']);
});

test('ops over the limit of waiting ops are rejected with `overloaded` at once', () => {
  for (let id = 0; id < LIMITS.waitingOpsMax + 2; id++) rig.submit('a', id);
  expect(rig.rejected).toEqual([
    { connection: 5, id: LIMITS.waitingOpsMax, code: 'overloaded' },
    { connection: 5, id: LIMITS.waitingOpsMax + 1, code: 'overloaded' },
  ]);
});

test('a slot stays with its new worker when the previous worker announces its loss late', async () => {
  rig.own(0, ALL);
  rig.own(1, ALL);
  rig.submit('a', 1);
  await turn();
  expect(rig.sent).toEqual([]);
  rig.lose(0, ALL);
  expect(rig.routing.ownedCount).toBe(SLOTS);
  rig.submit('a', 2);
  await turn();
  expect(rig.sent.map(({ worker, id }) => [worker, id])).toEqual([
    [1, 1],
    [1, 2],
  ]);
  rig.lose(1, ALL);
  expect(rig.routing.ownedCount).toBe(0);
});

test('ops that a worker sends back are routed again, unless they are too old', async () => {
  rig.clock.advance(TIMEOUT_MS);
  rig.bounce(
    Object.assign(opOf('abc', 0, 0), { slot: 17 }),
    Object.assign(opOf('abc', 1, 900), { slot: 17 }),
  );
  expect(rig.rejected).toEqual([{ connection: 5, id: 0, code: 'moving' }]);
  rig.own(2, ALL);
  await turn();
  expect(rig.sent).toEqual([{ worker: 2, id: 1, slot: 17, key: 'abc' }]);
});

test('new ops of a slot wait until the worker that lost it has sent back all older ones, which go first', async () => {
  rig.own(0, ALL);
  const slot = rig.submit('a', 1);
  await turn();
  rig.terms(termOf(FOREIGN, 'other'));
  rig.give(slot, FOREIGN);
  const lost = rig.lose(0, Uint16Array.of(slot), 's0', false);
  rig.submit('a', 3);
  rig.own(1, Uint16Array.of(slot));
  rig.submit('a', 4);
  rig.bounce(Object.assign(opOf('a', 1), { slot }));
  rig.bounce(Object.assign(opOf('a', 2), { slot }));
  await turn();
  rig.settle(0, lost - 1);
  rig.settle(1, lost + 9);
  await turn();
  expect(ids(rig.sent)).toEqual([1]);
  rig.settle(0, lost);
  rig.submit('a', 5);
  await turn();
  expect(rig.sent.slice(1).map(({ worker, id }) => [worker, id])).toEqual(
    [1, 2, 3, 4, 5].map((id) => [1, id]),
  );
  expect(rig.forwarded).toEqual([]);
});

test('a slot that ops wait for is reported after a delay, and again when no op waits any more', () => {
  const told: number[][] = [];
  rig.routing.onWantedSlots((slots) => told.push([...slots]));
  const slot = rig.submit('a', 1);
  expect([...rig.routing.wanted()]).toEqual([slot]);
  rig.own(0, Uint16Array.of(slot));
  rig.clock.advance(1_000);
  expect(told).toEqual([]);
  const other = rig.submit('b', 2);
  rig.submit('b', 3);
  rig.clock.advance(1_000);
  rig.submit('b', 4);
  rig.clock.advance(1_000);
  expect(told).toEqual([[other]]);
  rig.own(0, Uint16Array.of(other));
  rig.clock.advance(1_000);
  expect(told).toEqual([[other], []]);
});

test('a slot is reported as renewing once a renewal waits for it, also behind other ops', () => {
  const told: number[][] = [];
  rig.routing.onRenewingSlots((slots) => told.push([...slots]));
  rig.submit('a', 1);
  const slot = rig.submit('b', 2);
  rig.clock.advance(1_000);
  rig.routing.submit(Object.assign(opOf('b', 3, 0), { kind: Kind.renew }));
  rig.clock.advance(1_000);
  rig.own(0, Uint16Array.of(slot));
  rig.clock.advance(1_000);
  expect(told).toEqual([[slot], []]);
});

test('shares() counts the slots of each worker and each term', () => {
  rig.own(0, ALL.subarray(0, 10));
  rig.own(2, ALL.subarray(10, 15), 's1');
  rig.terms(termOf(FOREIGN, 'other'));
  rig.give(9, FOREIGN);
  rig.give(20, FOREIGN);
  rig.give(21, 'a term that is not known yet');
  const shares = rig.routing
    .shares()
    .map(({ shard, worker, here, slots, term }) => [shard, worker, here, slots, term?.id]);
  expect(shares).toEqual([
    [0, 0, true, 10, undefined],
    [0, 0, false, 1, FOREIGN],
    [1, 2, true, 5, undefined],
  ]);
});
