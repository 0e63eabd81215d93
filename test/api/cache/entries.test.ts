import { Buffer } from 'node:buffer';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { entryOf, revisionOf, sinceOf } from '../../../src/api/cache/entries.ts';

it('writes revision and time as digits of fixed width, and reads them back', async () => {
  const property = fc.property(
    fc.maxSafeNat(),
    fc.integer({ min: 0, max: 10 ** 13 - 1 }),
    (revision, since) => {
      const entry = entryOf(revision, since, Buffer.from('state'), 0, 5);
      expect(entry.toString()).toBe(
        `${String(revision).padStart(16, '0')}${String(since).padStart(13, '0')}state`,
      );
      expect([revisionOf(entry), sinceOf(entry)]).toEqual([revision, since]);
    },
  );
  await fc.assert(property, { numRuns: 2_000 });
});

it('finds no time in a value that another program wrote', () => {
  for (const text of ['', '1'.repeat(28), `${'1'.repeat(28)}x`]) expect(sinceOf(Buffer.from(text))).toBeNaN();
});
