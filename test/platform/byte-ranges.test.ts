import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { copyWords, equalWords, skipWordsWithout, viewOf } from '../../src/platform/byte-ranges.ts';

const offset = fc.nat(9);

it('copies exactly the bytes of a range, and notices a difference in any of them', async () => {
  const property = fc.property(
    fc.uint8Array({ maxLength: 70, size: 'max' }),
    offset,
    offset,
    (text, at, toAt) => {
      // The ranges are in the middle of their buffers.
      const from = viewOf(Uint8Array.of(9, ...new Uint8Array(at), ...text).subarray(1));
      const bytes = new Uint8Array(toAt + text.length + 4).fill(7);
      const expected = bytes.slice();
      expected.set(text, toAt);
      const to = viewOf(bytes);
      expect(copyWords(from, at, text.length, to, toAt)).toBe(toAt + text.length);
      expect(bytes).toEqual(expected);
      for (let i = 0; i < bytes.length; i++) {
        bytes[i] ^= 0x80;
        expect(equalWords(from, at, to, toAt, text.length)).toBe(i < toAt || i >= toAt + text.length);
        bytes[i] ^= 0x80;
      }
    },
  );
  await fc.assert(property);
});

it.each(['010000000000f07f', 'ffffffffffffffff', '0000000000000080', '0100000000000000'])(
  'copies %s, which is no ordinary floating-point number',
  (word) => {
    const text = Buffer.from(`6162636465666768${word}69`, 'hex');
    const copy = Buffer.alloc(text.length);
    copyWords(viewOf(text), 0, text.length, viewOf(copy), 0);
    expect(copy).toEqual(text);
  },
);

it('skips to the first word that contains the byte, or to the trailing bytes', async () => {
  // The likely false positives are neighbouring values, bytes that cause a borrow, and bytes that differ in
  // the top bit.
  const text = fc.array(fc.constantFrom(0x7b, 0x7a, 0x7c, 0xfb, 0, 0x80, 0xff, 0x61), { maxLength: 24 });
  const property = fc.property(text, offset, (bytes, at) => {
    const view = viewOf(Uint8Array.of(...new Uint8Array(at).fill(0x7b), ...bytes, 0x7b));
    const found = bytes.includes(0x7b) ? bytes.indexOf(0x7b) : bytes.length;
    expect(skipWordsWithout(0x7b, view, at, at + bytes.length)).toBe(at + (found & ~3));
  });
  await fc.assert(property, { numRuns: 1_000 });
});

it('creates no view while two buffers alternate, and never returns the view of another buffer', () => {
  const buffers = [1, 2, 3].map((byte) => Uint8Array.of(byte));
  const views = [viewOf(buffers[0]), viewOf(buffers[1])];
  for (const i of [0, 1, 1, 0]) expect(viewOf(buffers[i])).toBe(views[i]);
  for (const i of [2, 1, 0, 1, 2, 0]) expect(viewOf(buffers[i]).getUint8(0)).toBe(i + 1);
});
