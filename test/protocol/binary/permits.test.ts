/** The `permits` at the end of a response. */
import { expect, test } from 'vitest';
import { Mode } from '../../../src/platform/op.ts';
import { appendAged } from '../../../src/protocol/binary/aged-response.ts';
import {
  addClaimEntry,
  addPermits,
  beginStateResponse,
  endResponse,
  OpResponse,
  permitsOfEntry,
  readResponse,
  ResponseBytes,
  Section,
  writeResponse,
} from '../../../src/protocol/binary/response.ts';
import { ProtocolError } from '../../../src/protocol/bytes.ts';

function semaphore(fields: Partial<OpResponse>): OpResponse {
  return Object.assign(
    new OpResponse(),
    { status: 200, mode: Mode.semaphore, limit: 9, expiresInMs: 5_000 },
    fields,
  );
}

function stateWith(holderCount: number, permits: readonly number[]): ResponseBytes {
  const out = new ResponseBytes();
  const response = semaphore({ holderCount });
  beginStateResponse(out, response);
  for (let i = 0; i < holderCount; i++) addClaimEntry(out, response);
  for (const value of permits) addPermits(out, value);
  endResponse(out, 0);
  return out;
}

test.each([Section.claim | Section.labels, Section.holder | Section.queue, Section.state])(
  'permits change only the size of a response with the sections %i, and follow them',
  (sections) => {
    const [plain, weighted] = [1, 300].map((permits) => {
      const out = new ResponseBytes();
      writeResponse(out, semaphore({ sections, holderCount: 1, permits }));
      const read = semaphore({ permits: 7 });
      readResponse(out, 0, read);
      expect(read.permits).toBe(permits);
      return [...out.bytes.subarray(4, out.length)];
    });
    expect(weighted).toEqual([...plain, 44, 1]);
  },
);

test('a cached state keeps the permits of each holder', () => {
  const out = new ResponseBytes();
  expect(appendAged(out, stateWith(3, [2, 1, 4]), 0, 1, 10)).toBe(true);
  const read = new OpResponse();
  readResponse(out, 0, read);
  expect([0, 1, 2].map((index) => permitsOfEntry(out, read, index))).toEqual([2, 1, 4]);
});

test('a state with permits for only some holders is malformed', () => {
  expect(() => readResponse(stateWith(3, [2, 1]), 0, new OpResponse())).toThrow(ProtocolError);
});
