import fc from 'fast-check';
import { expect, test } from 'vitest';
import { Kind, PING } from '../../src/platform/op.ts';
import { BINARY_FRAMES, JSON_FRAMES } from '../../src/protocol/frame-format.ts';
import { frameOf } from '../api/rig/sockets.ts';

const TOKEN = '00112233-4455-4677-8899-aabbccddeeff';
const parse = (bytes: Uint8Array): unknown => JSON.parse(Buffer.from(bytes).toString());

test('a JSON array is split into the text of its elements, whatever they contain', () => {
  const element = fc.oneof(fc.jsonValue(), fc.string({ unit: fc.constantFrom(...'"\\,[]{} ä') }));
  fc.assert(
    fc.property(fc.array(element, { minLength: 1 }), fc.nat(2), (values, indent) => {
      const frame = Buffer.from(` ${JSON.stringify(values, undefined, indent)} `);
      const requests = JSON_FRAMES.split(frame);
      expect(requests.map(({ bytes }) => parse(bytes))).toEqual(parse(frame));
      expect(parse(JSON_FRAMES.join(requests))).toEqual(parse(frame));
      expect(JSON_FRAMES.join(requests).length).toBeLessThanOrEqual(frame.length);
    }),
  );
});

test('a JSON request has the same key however its name is escaped, and malformed JSON has no requests', () => {
  const text = '[{"op":"acquire","name":"a","sessionId":"s"},{"op":"renew","name":"\\u0061"},{"op":"ping"}]';
  expect(JSON_FRAMES.split(Buffer.from(text))).toMatchObject([
    { kind: Kind.acquire, key: 'a' },
    { kind: Kind.renew, key: 'a' },
    { kind: PING, key: '' },
  ]);
  expect(JSON_FRAMES.split(Buffer.from(text.slice(1)))).toEqual([]);
});

test('a binary frame is split without being changed', () => {
  const frame = frameOf(
    { name: 'a', waitMs: 5 },
    { kind: Kind.renew, name: 'a', token: TOKEN },
    { kind: PING },
  );
  const before = Buffer.from(frame);
  const requests = BINARY_FRAMES.split(frame);
  expect(requests).toMatchObject([
    { kind: Kind.acquire, key: 'a' },
    { kind: Kind.renew, key: 'a' },
    { kind: PING, key: '' },
  ]);
  expect(BINARY_FRAMES.join(requests)).toEqual(before);
  expect([frame, frame.subarray(0, -8)].map((one) => BINARY_FRAMES.mayHavePing(one))).toEqual([true, false]);
});

test('a frame is searched for renewals only if it may have one', () => {
  const binary = [Kind.renew, Kind.sessionRenew, Kind.release].map((kind) =>
    BINARY_FRAMES.mayHaveRenewal(frameOf({ name: 'a' }, { kind, name: 'a', token: TOKEN })),
  );
  const json = ['renew', 'session.keepalive', 'release'].map((op) =>
    JSON_FRAMES.mayHaveRenewal(Buffer.from(JSON.stringify([{ op: 'get' }, { op }]))),
  );
  expect(binary).toEqual([true, true, false]);
  expect(json).toEqual(binary);
});
