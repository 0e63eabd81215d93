import { expect, test } from 'vitest';
import { Op } from '../../../src/platform/op.ts';
import { readCheckedRequest, writeCheckedRequest } from '../../../src/protocol/binary/checked-request.ts';
import { type Query, queryOp, readQuery } from '../../../src/protocol/binary/queries.ts';
import { GrowingBytes } from '../../../src/protocol/bytes.ts';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

test.each<[Query, string]>([
  [
    {
      type: 'list',
      prefix: bytes('p'),
      owner: bytes('o'),
      cursor: { slot: 300, key: bytes('pk') },
      limit: 50,
    },
    '1f00060000000000320000002c0100000000000001000001000200706f706b',
  ],
  [{ type: 'activity', historyMs: 0 }, '1c000600000000000000000000000000000000000000010000000000'],
  [{ type: 'activity', historyMs: 4_096 }, '1c00060000000000000000000000000000000000000001000000000c'],
  [
    { type: 'relay', call: '{"a":"ü"}' },
    '270006000000000000000000000000000000000000000200000a0000007b2261223a22c3bc227d',
  ],
  [
    { type: 'top', prefix: bytes('p'), by: 'held', isHistory: true, limit: 300 },
    '2000060000000000000000000000000000000000010004000000007002012c01',
  ],
])('query %# has the bytes of version 0.7.0, and is read back', (query, released) => {
  const out = new GrowingBytes();
  writeCheckedRequest(out, queryOp(query));
  expect(Buffer.from(out.bytes.subarray(0, out.length)).toString('hex')).toBe(released);
  const op = new Op();
  expect(readCheckedRequest(out.bytes, out.view, 0, out.length, op)).toBe(out.length);
  expect(readQuery(op)).toEqual(query);
});
