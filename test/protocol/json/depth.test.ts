import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { isNestedDeeperThan } from '../../../src/protocol/json/depth.ts';

function depthOf(value: unknown): number {
  return typeof value === 'object' && value !== null
    ? 1 + Math.max(0, ...Object.values(value).map(depthOf))
    : 0;
}

test('agrees with the parsed value, whatever its strings contain', async () => {
  const tricky = fc.string({ unit: fc.constantFrom('[', ']', '{', '}', '"', '\\', 'é') });
  const values = fc.oneof(fc.jsonValue(), fc.anything({ key: tricky, values: [tricky] }));
  await fc.assert(
    fc.property(values, fc.nat(4), (value, depthMax) => {
      expect(isNestedDeeperThan(Buffer.from(JSON.stringify(value)), depthMax)).toBe(
        depthOf(value) > depthMax,
      );
    }),
    { numRuns: 2_000 },
  );
});
