import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { encodePrefixFilter, PrefixFilter } from '../../../src/protocol/binary/prefix-filter.ts';

const filterOf = (prefixes: Uint8Array[]) => new PrefixFilter(encodePrefixFilter(prefixes));

test('a key with one of the prefixes always matches, however many and however long they are', async () => {
  const prefix = fc.uint8Array({
    maxLength: LIMITS.namespaceBytesMax + 1 + LIMITS.nameBytesMax,
    size: 'max',
  });
  const prefixes = fc.array(prefix, { minLength: 1, maxLength: LIMITS.keyPrefixesMax + 4, size: 'max' });
  await fc.assert(
    fc.property(prefixes, fc.uint8Array(), (all, rest) => {
      const filter = filterOf(all);
      return all.every((one) => filter.mayMatch(Buffer.concat([one, rest])));
    }),
    { numRuns: 30 },
  );
});

test('the most prefixes that a key can have exclude the names between them', () => {
  const names = Array.from({ length: 2 * LIMITS.keyPrefixesMax }, (_, i) => Buffer.from(`team-${i}/`));
  const own = names.filter((_, i) => i % 2 === 0);
  const filter = filterOf(own);
  expect(names.filter((name) => filter.mayMatch(name))).toEqual(own);
});
