import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ConnectionTable } from '../../../src/api/connections/connection-table.ts';

test('behaves like a Map whose keys are never reused', async () => {
  const steps = fc.array(fc.option(fc.nat(40), { freq: 2 }), { minLength: 60 });
  const property = fc.property(steps, (deletions) => {
    const table = new ConnectionTable<number>();
    const model = new Map<number, number>();
    const numbers: number[] = [];
    for (const [value, deleted] of deletions.entries()) {
      if (deleted === null) {
        numbers.push(table.add(value));
        model.set(numbers.at(-1)!, value);
      } else {
        table.delete(deleted);
        model.delete(deleted);
      }
    }
    expect(new Set(numbers).size).toBe(numbers.length);
    expect(numbers.map((number) => table.get(number))).toEqual(numbers.map((number) => model.get(number)));
    expect([...table.values()].sort((a, b) => a - b)).toEqual([...model.values()]);
    expect(table.size).toBe(model.size);
  });
  await fc.assert(property);
});

test('skips 0 and the numbers in use when the counter wraps around', () => {
  const table = new ConnectionTable<string>();
  const oldest = table.add('oldest');
  table['lastNumber'] = 2 ** 32 - 2;
  const numbers = ['a', 'b', 'c'].map((value) => table.add(value));
  expect(numbers).toEqual([2 ** 32 - 1, 1, 3]);
  expect([oldest, ...numbers].map((number) => table.get(number))).toEqual(['oldest', 'a', 'b', 'c']);
});
