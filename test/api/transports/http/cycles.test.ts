import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { findCycles } from '../../../../src/api/transports/http/handlers/cycles.ts';

const LONG = 5_000;

function lock(name: string, holders: readonly string[], waiters: readonly string[]) {
  return {
    name,
    holders: holders.map((owner) => ({ owner, heldMs: LONG })),
    waiters: waiters.map((owner) => ({ owner, waitedMs: LONG })),
  };
}

test('two readers that both want to write block each other', () => {
  expect(findCycles([lock('x', ['a', 'b'], ['a', 'b'])])).toEqual([
    { owners: ['a', 'b'], locks: ['x', 'x'] },
  ]);
});

test('two replicas that take turns with a busy lock are no cycle', () => {
  const holders = ['a', 'b'].map((owner) => ({ owner, heldMs: 1_000 }));
  expect(findCycles([{ ...lock('mail', [], ['a', 'b']), holders }])).toEqual([]);
});

test('a semaphore counts only if it has a single permit, however long its claims last', () => {
  expect(findCycles([{ ...lock('mail', ['a', 'b'], ['a', 'b']), limit: 2 }])).toEqual([]);
  const other = lock('x', ['b'], ['a']);
  expect(findCycles([other, { ...lock('pool', ['a'], ['b']), limit: 2 }])).toEqual([]);
  expect(findCycles([other, { ...lock('pool', ['a'], ['b']), limit: 1 }])).toHaveLength(1);
});

test('a ring of 20,000 owners is one cycle', () => {
  const size = 20_000;
  const ring = Array.from({ length: size }, (_, i) => lock(`l${i}`, [`o${(i + 1) % size}`], [`o${i}`]));
  expect(findCycles(ring).map(({ owners }) => owners.length)).toEqual([size]);
});

test('every reported cycle exists, and every group of owners that block each other has one', async () => {
  const owner = fc.constantFrom('', 'a', 'b', 'c', 'd', 'e');
  const waiter = fc.record({
    owner,
    waitedMs: fc.constantFrom(undefined, LONG - 1, LONG, LONG, LONG),
    standby: fc.constantFrom(true, undefined, undefined, undefined),
  });
  const claims = fc.record({
    holders: fc.array(fc.record({ owner, heldMs: fc.constantFrom(LONG - 1, LONG, LONG, LONG) }), {
      maxLength: 2,
    }),
    waiters: fc.array(waiter, { maxLength: 3 }),
  });
  let found = 0;
  const property = fc.property(fc.array(claims, { maxLength: 8, size: 'max' }), (drawn) => {
    const locks = drawn.map((one, i) => ({ name: String(i), ...one }));
    const edges = locks.flatMap(({ name, holders, waiters }) =>
      waiters
        .filter((one) => one.waitedMs === LONG && !one.standby)
        .flatMap((one) =>
          holders.filter(({ heldMs }) => heldMs === LONG).map((holder) => [one.owner, name, holder.owner]),
        )
        .filter(([from, , to]) => from !== to && from !== '' && to !== ''),
    );
    const reached = (start: string): Set<string> => {
      const all = new Set(edges.filter(([from]) => from === start).map(([, , to]) => to));
      for (const one of all) for (const [from, , to] of edges) if (from === one) all.add(to);
      return all;
    };
    const cycles = findCycles(locks);
    for (const { owners, locks: names } of cycles) {
      expect(new Set(owners).size).toBe(owners.length);
      for (const [i, from] of owners.entries())
        expect(edges).toContainEqual([from, names[i], owners[(i + 1) % owners.length]]);
    }
    for (const one of 'abcde')
      if (reached(one).has(one))
        expect(cycles.some(({ owners: [first] }) => reached(one).has(first) && reached(first).has(one))).toBe(
          true,
        );
    found += cycles.length;
  });
  await fc.assert(property, { seed: 1, numRuns: 3_000 });
  expect(found).toBeGreaterThan(50);
});
