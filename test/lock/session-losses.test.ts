import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { mayHaveExpired, SessionLosses } from '../../src/lock/session-state/session-losses.ts';

const fingerprints = (length: number) =>
  fc.array(fc.noBias(fc.integer({ min: 0, max: 2 ** 52 - 1 })), { minLength: length, maxLength: length });

it('rules out most sessions without a search, but none that a slot has stored', async () => {
  await fc.assert(
    fc.property(fingerprints(100), fingerprints(100), (stored, others) => {
      const losses = new SessionLosses();
      for (const fingerprint of stored.flatMap((one) => [one, one + 1])) losses.addExpired(fingerprint);
      expect(losses.expired.filter((fingerprint) => !mayHaveExpired(fingerprint))).toEqual([]);
      expect(others.filter(mayHaveExpired).length).toBeLessThan(others.length / 2);
    }),
  );
});
