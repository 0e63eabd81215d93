import { expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { journalKey, journalPrefix } from '../../../src/storage/slots/records.ts';
import { alone } from '../attached-clients-rig.ts';

const STEP = LIMITS.sweepStepEntries;

it.each([0, 1, STEP, STEP + 1, 3 * STEP, 3 * STEP + 7])(
  'deletes dead journals of %i entries in small transactions, oldest entries first',
  async (entries) => {
    const { rig } = await alone();
    const terms = ['complete', 'truncated', 'unmarked'];
    const journal = (term: string, first: number) =>
      Array.from({ length: entries }, (_, i) => journalKey(term, first + i));
    const keys = [
      journalKey('complete', 0),
      ...journal('complete', 1),
      journalKey('truncated', 0),
      ...journal('truncated', 900),
      ...journal('unmarked', 900),
    ];
    for (const put of keys)
      rig.store.txn({ compares: [], changes: [{ put, value: Uint8Array.of(1) }] }, 'test');
    const written = rig.store.log.length;
    await rig.run(LIMITS.sweepEveryMs + 2_000);
    const isDead = (key: string) => terms.some((term) => key.startsWith(journalPrefix(term)));
    const deleted = rig.store.log
      .slice(written)
      .map(({ changes }) => changes.map(({ key }) => key).filter(isDead));
    expect(deleted.flat()).toEqual(keys);
    expect(Math.max(...deleted.map(({ length }) => length))).toBeLessThanOrEqual(STEP);
  },
);
