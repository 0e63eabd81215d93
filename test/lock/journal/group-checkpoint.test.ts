import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { CHUNK_BYTES_MIN, encodeCheckpoint } from '../../../src/lock/journal/checkpoint.ts';
import { JournalError } from '../../../src/lock/journal/codec.ts';
import { decodeGroup, encodeGroup } from '../../../src/lock/journal/group-checkpoint.ts';
import { claimed } from './effect-rig.ts';

const slotsOf = (numbers: number[]) =>
  numbers.map((n) => claimed({ name: 'n'.repeat(1 + (n % 200)), token: 't'.repeat(22) }, n + 1, n, n).slot);
const slots = fc.uniqueArray(fc.nat(0xffff), { maxLength: 40, size: 'max' }).map(slotsOf);
const seqs = fc.integer({ min: 1, max: 2 ** 40 });

it('holds the whole checkpoint of every slot within the size limit, or is not encoded', async () => {
  const outcomes = new Set<boolean>();
  await fc.assert(
    fc.property(seqs, slots, fc.nat(2_000), (seq, group, spare) => {
      const bytesMax = CHUNK_BYTES_MIN + spare;
      const chunks = new Map(group.map((slot) => [slot.number, encodeCheckpoint(slot, 65_536)[0]]));
      const bytes = encodeGroup(seq, group, bytesMax);
      outcomes.add(bytes === undefined);
      if (bytes === undefined) return;
      expect(bytes.length).toBeLessThanOrEqual(bytesMax);
      expect(decodeGroup(bytes)).toEqual({ seq, chunks });
    }),
    { numRuns: 50 },
  );
  expect(outcomes.size).toBe(2);
});

it('is rejected if it is cut short or any byte is damaged', () => {
  const bytes = encodeGroup(7, slotsOf([1, 65]), 65_536)!;
  for (const at of bytes.keys()) {
    expect(() => decodeGroup(bytes.subarray(0, at))).toThrow(JournalError);
    expect(() => decodeGroup(bytes.with(at, bytes[at] ^ 1))).toThrow(JournalError);
  }
});
