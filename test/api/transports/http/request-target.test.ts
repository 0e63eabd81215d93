import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Problem } from '../../../../src/platform/errors.ts';
import { isLiteral, percentDecode, readQuery } from '../../../../src/api/transports/http/request-target.ts';
import { OpBuilder } from '../../../../src/protocol/json/request.ts';
import { SOMEBODY } from '../../../protocol/building.ts';

test('decodes what encodeURIComponent encodes', async () => {
  await fc.assert(
    fc.property(fc.string({ unit: 'binary' }), (text) => {
      expect(percentDecode(encodeURIComponent(text), false)?.toString()).toBe(text);
    }),
  );
});

test('a literal name is the same lock as its bytes', async () => {
  const plain = fc.string({ unit: fc.constantFrom(...'a7-./~{}+ "%\\\u0001\u007fé'), maxLength: 9 });
  const longest = fc.constantFrom('x'.repeat(512), 'x'.repeat(513), '..');
  await fc.assert(
    fc.property(fc.oneof(plain, fc.string({ maxLength: 9 }), longest), (text) => {
      if (!isLiteral(text)) return;
      const [literal, bytes] = [new OpBuilder(), new OpBuilder()];
      for (const builder of [literal, bytes]) builder.begin(1, '', SOMEBODY);
      literal.nameText(text, 'path/name');
      bytes.nameBytes(percentDecode(text, false)!, 'path/name');
      const seen = ({ op, problems, quotedName }: OpBuilder): unknown => {
        const key = Buffer.from(op.bytes.subarray(op.keyAt, op.keyAt + op.keyLength)).toString();
        return { key, namespaceLength: op.namespaceLength, problems, quotedName };
      };
      expect(seen(literal)).toEqual(seen(bytes));
    }),
    { numRuns: 1_000 },
  );
  expect(['order-1', 'a/b', '{x}y'].map(isLiteral)).toEqual([true, true, true]);
});

test('any bytes can be named', async () => {
  await fc.assert(
    fc.property(fc.uint8Array(), (bytes) => {
      const encoded = [...bytes].map((byte) => `%${byte.toString(16).padStart(2, '0')}`).join('');
      expect(new Uint8Array(percentDecode(encoded, true) ?? [1])).toEqual(
        bytes.length === 0 ? new Uint8Array() : bytes,
      );
    }),
  );
});

test.each(['%', '%4', '%zz', '%4z', '%z4', '% 4', '%-1', 'é', 'Ã©', 'a\u007f'])(
  '%j is invalid percent-encoding',
  (text) => {
    expect(percentDecode(text, false)).toBeUndefined();
  },
);

test('a plus is a space in queries only', () => {
  expect(percentDecode('a+b%2B', true)?.toString()).toBe('a b+');
  expect(percentDecode('a+b%2B', false)?.toString()).toBe('a+b+');
});

test('queries', () => {
  const read = (query: string): [Record<string, string>, string[]] => {
    const problems: Problem[] = [];
    const found = readQuery(query, ['a', 'b'], problems);
    return [Object.fromEntries(found), problems.map(({ pointer }) => pointer)];
  };
  expect(read('')).toEqual([{}, []]);
  expect(read('a=1&b=x%3Dy=z')).toEqual([{ a: '1', b: 'x=y=z' }, []]);
  expect(read('a&&%62=%C3%A9')).toEqual([{ a: '', b: 'é' }, []]);
  expect(read('a=1&a=2')).toEqual([{ a: '1' }, ['query/a']]);
  expect(read('c=1')).toEqual([{}, ['query/c']]);
  expect(read('a=%ff')).toEqual([{}, ['query']]);
  expect(read('x&'.repeat(100_000))[1].length).toBeLessThan(20);
});
