import { expect, it } from 'vitest';
import { readSignedHeads, signHeads } from '../../src/audit/signed-heads.ts';

const HEAD = { number: 7, ordinal: 2, unfinished: false, hash: 'a'.repeat(22) };

it('detects signed heads that were modified, or signed by another cluster', () => {
  const heads = new Map([[3, { ...HEAD, shard: 's0' }]]);
  const text = signHeads({ cluster: 'c', secret: 's' }, heads, 0);
  const { key, ...read } = readSignedHeads(text);
  const { number, ordinal: place, hash } = HEAD;
  expect(read).toEqual({
    cluster: 'c',
    time: '1970-01-01T00:00:00.000Z',
    heads: new Map([[3, { number, place, hash }]]),
  });
  const otherKey = readSignedHeads(signHeads({ cluster: 'c', secret: 't' }, heads, 0)).key;
  expect(otherKey).not.toBe(key);
  for (const [from, to] of [
    ['[3,7,2,', '[3,6,2,'],
    ['[3,7,2,', '[3,7,1,'],
    ['"cluster":"c"', '"cluster":"d"'],
    [`"key":"${key}"`, `"key":"${otherKey}"`],
    [',"signature":"', ',"signatur":"'],
  ])
    expect(() => readSignedHeads(text.replace(from, to)), to).toThrow(new Error('the signature is wrong'));
});
