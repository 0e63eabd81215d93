import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  BLOCK_BYTES,
  encodeHeader,
  LOG_BYTES,
  LogDamage,
  recoverEdits,
  writeFrame,
  writeEdit,
} from '../../../../src/storage/embedded/log/format.ts';

const MARK = { fileId: 7, salt: 42 };
const VALUE = Buffer.alloc(100, 1);
/** The frame's header, the edit's header, its key and its value. */
const USED_BYTES = 24 + 15 + 1 + VALUE.length;

/** Each frame has a block, and one put for each of its revisions. */
function logOf(frames: readonly (readonly number[])[], salt = MARK.salt): Buffer {
  const log = Buffer.concat([encodeHeader(MARK.fileId)], LOG_BYTES);
  for (const [i, revisions] of frames.entries()) {
    const puts = Buffer.alloc(BLOCK_BYTES);
    const pair = { key: Buffer.from('k'), value: VALUE };
    const end = revisions.reduce((at, revision) => writeEdit(puts, at, pair, revision), 0);
    writeFrame(log.subarray((i + 1) * BLOCK_BYTES), salt, puts.subarray(0, end));
  }
  return log;
}

const recovered = (log: Buffer | undefined): number[] =>
  recoverEdits(log, MARK, 10).map(({ revision }) => revision);

it('returns each revision once, although frames overlap', () => {
  expect(recovered(logOf([[11], [11, 12], [12, 13]]))).toEqual([11, 12, 13]);
});

it('never replays the frames of another salt, even if their revisions fit', () => {
  expect(recovered(logOf([[11], [12]], MARK.salt + 1))).toEqual([]);
});

it('ignores any changed byte in the last frame, and reports one in an earlier frame', async () => {
  const byte = fc.oneof(fc.nat(23), fc.nat(USED_BYTES - 1));
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 3 }), byte, fc.integer({ min: 1, max: 255 }), (block, at, bits) => {
      const log = logOf([[11], [12], [13]]);
      log[block * BLOCK_BYTES + at] ^= bits;
      if (block === 3) expect(recovered(log)).toEqual([11, 12]);
      else expect(() => recovered(log)).toThrow(`revision ${10 + block} is unreadable`);
    }),
  );
});

it('reports a damaged frame before a torn one', () => {
  const log = logOf([[11], [12]]);
  for (const block of [1, 2]) log[block * BLOCK_BYTES + USED_BYTES - 1]++;
  expect(() => recovered(log)).toThrow('revision 11 is unreadable');
});

it('passes over a torn frame whose commits a later one has too', () => {
  expect(recovered(logOf([[11], [12], [12, 13]]).fill(0, 2 * BLOCK_BYTES, 3 * BLOCK_BYTES))).toEqual([
    11, 12, 13,
  ]);
});

it.each([
  ['missing', undefined],
  ['truncated', logOf([[11]]).subarray(0, 8 * BLOCK_BYTES)],
  ['zeroed', Buffer.alloc(LOG_BYTES)],
  ["another shard's", Buffer.concat([encodeHeader(MARK.fileId + 1)], LOG_BYTES)],
])('reports a log that is %s', (_, log) => {
  expect(() => recovered(log)).toThrow(LogDamage);
});
