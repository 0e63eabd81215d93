import fc from 'fast-check';
import { expect, it } from 'vitest';
import { copyWords, equalWords, viewOf } from '../src/words.ts';

const offset = fc.nat(9);

it('copies exactly the bytes of a range, and notices a difference in any of them', () => {
  const property = fc.property(
    fc.uint8Array({ maxLength: 70, size: 'max' }),
    offset,
    offset,
    (text, at, toAt) => {
      // In the middle of their buffer.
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
  fc.assert(property, { seed: 1 });
});
