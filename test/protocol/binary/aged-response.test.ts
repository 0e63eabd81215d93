import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { appendAged, readAge } from '../../../src/protocol/binary/aged-response.ts';
import {
  addDelay,
  addClaimEntry,
  OpResponse,
  ResponseBytes,
  beginStateResponse,
  endResponse,
  Event,
  readResponse,
  readDelay,
  readClaimEntry,
} from '../../../src/protocol/binary/response.ts';
import { ProtocolError } from '../../../src/protocol/bytes.ts';

const LEAD = 7;

/** A state as a worker writes it, preceded by other bytes. */
function stateOf(expiresInMs: readonly number[], delayMs: number, status = 200): ResponseBytes {
  const out = new ResponseBytes();
  out.length = LEAD;
  const response = new OpResponse();
  response.status = status;
  response.revision = 31;
  response.queueLength = 2;
  response.holderCount = expiresInMs.length;
  response.ownerBytes = Buffer.from('me');
  response.ownerLength = 2;
  const start = beginStateResponse(out, response);
  for (const ms of expiresInMs) {
    response.expiresInMs = ms;
    response.fencingToken++;
    addClaimEntry(out, response);
  }
  if (delayMs > 0) addDelay(out, start, delayMs);
  endResponse(out, start);
  return out;
}

test('a state is relayed with its age and its remaining times', async () => {
  const times = fc.array(fc.integer({ min: 1_000, max: 86_400_000 }), { maxLength: 4 });
  await fc.assert(
    fc.property(times, fc.nat(2_000), fc.integer({ min: 1, max: 900 }), (expiresInMs, delayMs, ageMs) => {
      const out = new ResponseBytes();
      expect(appendAged(out, stateOf(expiresInMs, delayMs), LEAD, 5, ageMs)).toBe(true);
      const response = new OpResponse();
      expect(readResponse(out, 0, response)).toBe(out.length);
      expect(response).toMatchObject({ id: 5, status: 200, revision: 31, queueLength: 2 });
      expect([readAge(response), readDelay(response)]).toEqual([ageMs, Math.max(0, delayMs - ageMs)]);
      let at = response.entriesAt;
      const left = expiresInMs.map(() => {
        at = readClaimEntry(out, at, out.length, response);
        return [response.fencingToken, response.expiresInMs];
      });
      expect(left).toEqual(expiresInMs.map((ms, i) => [i + 1, ms - ageMs]));
    }),
  );
});

test('a state that was written for a watcher becomes a final response', () => {
  const out = new ResponseBytes();
  const response = new OpResponse();
  appendAged(out, stateOf([5_000], 0, Event.changed), LEAD, 1, 1);
  readResponse(out, 0, response);
  expect(response.status).toBe(200);
});

test('nothing is relayed once a holder’s time has run out', () => {
  const out = new ResponseBytes();
  expect(appendAged(out, stateOf([5_000, 100], 0), LEAD, 1, 100)).toBe(false);
  expect(out.length).toBe(0);
});

test('malformed responses are rejected, and strong reads have no age', () => {
  const out = new ResponseBytes();
  const garbage = { bytes: new Uint8Array(64).fill(7), view: new DataView(new ArrayBuffer(64)), length: 64 };
  expect(() => appendAged(out, garbage, 0, 1, 1)).toThrow(ProtocolError);
  const response = new OpResponse();
  readResponse(stateOf([1_000], 700), LEAD, response);
  expect(readAge(response)).toBe(undefined);
});
