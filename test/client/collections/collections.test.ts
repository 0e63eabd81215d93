/** Compares the client's collections with plain arrays. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Queue } from '../../../src/client/collections/heap.ts';
import { Multimap } from '../../../src/client/collections/multimap.ts';
import { TokenIndex } from '../../../src/client/collections/token-index.ts';

const steps = (values: number) =>
  fc.array(fc.tuple(fc.nat(values), fc.constantFrom(0, 1, 2, 3, Infinity), fc.nat(2)), { size: 'large' });

test('a queue yields its values by key, and then by age', async () => {
  await fc.assert(
    fc.property(steps(40), (changes) => {
      const queue = new Queue<number>();
      const model = new Map<number, number>();
      for (const [value, key, action] of changes) {
        for (const one of [queue, model]) void (action ? one.set(value, key) : one.delete(value));
      }
      const sorted = [...model].sort((a, b) => a[1] - b[1] || 0).map(([value]) => value);
      expect(Array.from({ length: queue.size }, () => queue.shift())).toEqual(sorted);
      expect(queue.firstKey).toBe(Infinity);
    }),
  );
});

test('a multimap has the values of each key in order, and no key without values', async () => {
  const values = [{ id: 0 }, { id: 1 }, { id: 2 }];
  await fc.assert(
    fc.property(steps(2), (changes) => {
      const index = new Multimap<number, object>();
      const model = new Map<string, [number, object]>();
      for (const [id, key, action] of changes) {
        index[action ? 'delete' : 'add'](key, values[id]);
        if (action) model.delete(`${key} ${id}`);
        else model.set(`${key} ${id}`, [key, values[id]]);
      }
      const pairs = [...model.values()];
      expect(new Set(index.keys())).toEqual(new Set(pairs.map(([key]) => key)));
      for (const key of index.keys()) {
        expect(index.get(key)).toEqual(pairs.filter(([one]) => one === key).map(([, value]) => value));
      }
    }),
  );
});

test('a token index finds its values, whether they are deleted before or after a lookup', async () => {
  await fc.assert(
    fc.property(steps(5), (changes) => {
      const model: { token: string; serial: number }[] = [];
      const index = new TokenIndex<(typeof model)[number]>();
      for (const [position, key, action] of changes) {
        const value = { token: String(key), serial: 0 };
        if (action > 0) model.push(Object.assign(value, { serial: index.add(value) }));
        else for (const deleted of model.splice(-position, 1)) index.delete(deleted);
        if (position > 0) continue;
        expect(index.get(value.token)).toEqual(model.filter(({ token }) => token === value.token));
      }
      expect([index.size, index.all().sort((a, b) => a.serial - b.serial)]).toEqual([model.length, model]);
    }),
  );
});
