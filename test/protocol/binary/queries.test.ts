import { expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Op } from '../../../src/platform/op.ts';
import { readCheckedRequest, writeCheckedRequest } from '../../../src/protocol/binary/checked-request.ts';
import { type Query, queryOp, readQuery } from '../../../src/protocol/binary/queries.ts';
import {
  addSession,
  mayHaveSession,
  SESSION_FILTER_BYTES,
} from '../../../src/protocol/binary/session-filter.ts';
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

test('a filter of sessions crosses a link with the longest cursor, and excludes nearly all other sessions', () => {
  const sessionFilter = new Uint8Array(SESSION_FILTER_BYTES);
  const ids = Array.from({ length: 20_200 }, (_, i) => bytes(`session-${i}`));
  for (const id of ids.slice(0, 200)) addSession(sessionFilter, id, 0, id.length);
  const key = new Uint8Array(LIMITS.namespaceBytesMax + LIMITS.nameBytesMax + 2).fill(65);
  const fields = { prefix: bytes('p'), owner: bytes('o'), cursor: { slot: 3, key }, limit: 5 };
  const query: Query = { type: 'list', ...fields, withSessions: true, sessionFilter };
  const out = new GrowingBytes();
  writeCheckedRequest(out, queryOp(query));
  const op = new Op();
  expect(readCheckedRequest(out.bytes, out.view, 0, out.length, op)).toBe(out.length);
  expect(readQuery(op)).toEqual(query);
  const passed = ids.filter((id) => mayHaveSession(sessionFilter, id, 0, id.length));
  expect(passed.slice(0, 200)).toEqual(ids.slice(0, 200));
  expect(passed.length - 200).toBeLessThan(20_000 / 100);
});
