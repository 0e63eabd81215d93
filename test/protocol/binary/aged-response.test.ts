import fc from 'fast-check';
import { expect, test } from 'vitest';
import { appendAged, readAge } from '../../../src/protocol/binary/aged-response.ts';
import {
  addDelay,
  addPlace,
  Answer,
  AnswerBytes,
  beginStateAnswer,
  endAnswer,
  Event,
  readAnswer,
  readDelay,
  readPlace,
} from '../../../src/protocol/binary/response.ts';
import { ProtocolError } from '../../../src/protocol/bytes.ts';

const LEAD = 7;

/** A state as a lane writes it, behind some other bytes. */
function stateOf(expiresInMs: readonly number[], delayMs: number, status = 200): AnswerBytes {
  const out = new AnswerBytes();
  out.length = LEAD;
  const answer = new Answer();
  answer.status = status;
  answer.revision = 31;
  answer.queueLength = 2;
  answer.holderCount = expiresInMs.length;
  answer.ownerBytes = Buffer.from('me');
  answer.ownerLength = 2;
  const start = beginStateAnswer(out, answer);
  for (const ms of expiresInMs) {
    answer.expiresInMs = ms;
    answer.fencingToken++;
    addPlace(out, answer);
  }
  if (delayMs > 0) addDelay(out, start, delayMs);
  endAnswer(out, start);
  return out;
}

test('a state is given on with its age and the times that are left', () => {
  const times = fc.array(fc.integer({ min: 1_000, max: 86_400_000 }), { maxLength: 4 });
  fc.assert(
    fc.property(times, fc.nat(2_000), fc.integer({ min: 1, max: 900 }), (expiresInMs, delayMs, ageMs) => {
      const out = new AnswerBytes();
      expect(appendAged(out, stateOf(expiresInMs, delayMs), LEAD, 5, ageMs)).toBe(true);
      const answer = new Answer();
      expect(readAnswer(out, 0, answer)).toBe(out.length);
      expect(answer).toMatchObject({ id: 5, status: 200, revision: 31, queueLength: 2 });
      expect([readAge(answer), readDelay(answer)]).toEqual([ageMs, Math.max(0, delayMs - ageMs)]);
      let at = answer.placesAt;
      const left = expiresInMs.map(() => {
        at = readPlace(out, at, out.length, answer);
        return [answer.fencingToken, answer.expiresInMs];
      });
      expect(left).toEqual(expiresInMs.map((ms, i) => [i + 1, ms - ageMs]));
    }),
  );
});

test('a state that was written for a watcher becomes a final answer', () => {
  const out = new AnswerBytes();
  const answer = new Answer();
  appendAged(out, stateOf([5_000], 0, Event.changed), LEAD, 1, 1);
  readAnswer(out, 0, answer);
  expect(answer.status).toBe(200);
});

test('nothing is given on once the time of a holder is over', () => {
  const out = new AnswerBytes();
  expect(appendAged(out, stateOf([5_000, 100], 0), LEAD, 1, 100)).toBe(false);
  expect(out.length).toBe(0);
});

test('bytes that are no answer are refused, and strong answers have no age', () => {
  const out = new AnswerBytes();
  const garbage = { bytes: new Uint8Array(64).fill(7), view: new DataView(new ArrayBuffer(64)), length: 64 };
  expect(() => appendAged(out, garbage, 0, 1, 1)).toThrow(ProtocolError);
  const answer = new Answer();
  readAnswer(stateOf([1_000], 700), LEAD, answer);
  expect(readAge(answer)).toBe(undefined);
});
