import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ClaimTable } from '../../../src/lock/table/claim-table.ts';
import { Listeners } from '../../../src/lock/table/listeners.ts';
import type { Listener } from '../../../src/lock/waiter.ts';
import { encoder, fields, read, source } from './table-rig.ts';

test('the listener table behaves like a Map under random additions and removals', async () => {
  const row = fc.integer({ min: 1, max: 40 }).map((n) => n * 9);
  const step = fc.tuple(row, fc.integer({ min: 0, max: 3 }), fc.integer({ min: 1, max: 0xffff_ffff }));
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 300 }), (steps) => {
      const table = new Listeners();
      const model = new Map<number, { peer: number; origin: number }>();
      for (const [at, peer, origin] of steps) {
        if (peer === 0) {
          table.delete(at);
          model.delete(at);
        } else {
          table.set(at, peer, origin);
          model.set(at, { peer, origin });
        }
      }
      for (let at = 9; at <= 360; at += 9) expect(table.get(at)).toEqual(model.get(at));
    }),
    { numRuns: 200 },
  );
});

test('half a million listeners are found in less than quadratic time', () => {
  const table = new Listeners();
  const rows = Array.from({ length: 500_000 }, (_, i) => 15 * i + 1);
  for (const row of rows) table.set(row, 1, row);
  expect(rows.filter((row) => table.get(row)?.origin !== row)).toEqual([]);
});

test('a row keeps its listener and its metadata, in whichever order they come and go', async () => {
  const listener = fc.record({ peer: fc.nat(1), origin: fc.constantFrom(0, 1, 0xffff_ffff) });
  const step = fc.oneof(listener, fc.constantFrom('', '{}', '{"a":1}'), fc.constantFrom(undefined, null));
  const property = fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
    const claims = new ClaimTable();
    let row = claims.insert(source(fields('k')), 1, 1_000);
    let expected: { listener?: Listener | undefined; metadata: string } = { metadata: '' };
    for (const one of steps) {
      if (one === null) {
        claims.remove(row);
        expect(claims.arena.listeners.get(row)).toBeUndefined();
        row = claims.insert(source(fields('k')), 1, 1_000);
        expected = { metadata: '' };
      } else if (typeof one === 'string') {
        claims.setMetadata(row, encoder.encode(one), 0, one.length);
        expected.metadata = one;
      } else {
        if (one === undefined) claims.dropListener(row);
        else claims.setListener(row, one.peer, one.origin);
        expected.listener = one;
      }
      expect({ listener: claims.listener(row), metadata: read(claims, row).metadata }).toEqual(expected);
    }
  });
  await fc.assert(property, { numRuns: 500 });
});
