/** UUIDs are parsed arithmetically, four characters at a time. A regular expression is the reference. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { packToken } from '../../src/protocol/field-checks.ts';

const CANONICAL = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

function isPackedRight(text: string): boolean {
  const bytes = Buffer.from(`x${text}`, 'latin1');
  const packed = bytes.subarray(1, 1 + packToken(bytes, 1, text.length));
  return CANONICAL.test(text)
    ? packed.toString('hex') === text.replaceAll('-', '')
    : packed.toString('latin1') === text;
}

test('only a canonical UUID is packed into sixteen bytes, for every byte at every position', async () => {
  const property = fc.property(fc.uuid(), (uuid) => {
    const strings = Array.from({ length: 256 * uuid.length }, (_, i) => {
      const at = i >> 8;
      return uuid.slice(0, at) + String.fromCharCode(i & 0xff) + uuid.slice(at + 1);
    });
    expect(strings.filter((text) => !isPackedRight(text))).toEqual([]);
  });
  await fc.assert(property, { numRuns: 10 });
});
