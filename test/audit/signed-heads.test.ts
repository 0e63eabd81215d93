import { expect, it } from 'vitest';
import { readSignedHeads, signHeads } from '../../src/audit/signed-heads.ts';

const HEAD = { number: 7, place: 0, unfinished: false, hash: 'a'.repeat(22) };

it('detects signed heads that were modified, or signed by another cluster', () => {
  const heads = new Map([[3, { ...HEAD, shard: 's0' }]]);
  const text = signHeads({ cluster: 'c', secret: 's' }, heads, 0);
  const { key, ...read } = readSignedHeads(text);
  const { number, place, hash } = HEAD;
  expect(read).toEqual({
    cluster: 'c',
    time: '1970-01-01T00:00:00.000Z',
    heads: new Map([[3, { number, place, hash }]]),
  });
  expect(readSignedHeads(signHeads({ cluster: 'c', secret: 't' }, heads, 0)).key).not.toBe(key);
  for (const [from, to] of [
    ['[3,7,', '[3,6,'],
    ['"cluster":"c"', '"cluster":"d"'],
    [`"key":"${key}"`, `"key":"${'A'.repeat(43)}"`],
    [',"signature":"', ',"signatur":"'],
  ])
    expect(() => readSignedHeads(text.replace(from, to)), from).toThrow();
});
