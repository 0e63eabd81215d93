import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { ResponseRuns, NO_RUN } from '../../../src/protocol/binary/response-runs.ts';

const RUN_BYTES_MAX = 3;

it('gives each connection its own responses, in order and in bounded runs', async () => {
  const response = fc.record({ connection: fc.nat(1), source: fc.nat(1) });
  const runs = new ResponseRuns(RUN_BYTES_MAX);
  const property = fc.property(fc.array(response, { maxLength: 1_500, size: 'max' }), (responses) => {
    // Each response is one byte, at the offset of its index.
    const added = responses.map((one, at) => ({ ...one, at }));
    runs.clear();
    for (const { connection, source, at } of added) runs.add(connection, at, at + 1, source);
    for (const connection of [0, 1]) {
      const found: typeof added = [];
      for (let run = runs.firstOf.get(connection) ?? NO_RUN; run !== NO_RUN; run = runs.next[run]) {
        expect(runs.end[run] - runs.start[run]).toBeLessThanOrEqual(RUN_BYTES_MAX);
        for (let at = runs.start[run]; at < runs.end[run]; at++)
          found.push({ connection, source: runs.source[run], at });
      }
      expect(found).toEqual(added.filter((one) => one.connection === connection));
    }
  });
  await fc.assert(property, { numRuns: 20 });
});
