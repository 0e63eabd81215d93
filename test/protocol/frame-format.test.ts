import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Kind, PING } from '../../src/platform/op.ts';
import { BINARY_FRAMES, type FrameFormat, JSON_FRAMES } from '../../src/protocol/frame-format.ts';
import { frameOf } from '../api/rig/sockets.ts';

const TOKEN = '00112233-4455-4677-8899-aabbccddeeff';
const parse = (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString()) as unknown[];

/** Assigns the requests to the parts 0 and 1 in turns. */
function split(format: FrameFormat, frame: Uint8Array | string) {
  const found: { kind: number; key: number }[] = [];
  format.split(Buffer.from(frame), (kind, key) => (found.push({ kind, key: key() }) - 1) % 2);
  return found;
}

test('a JSON array is split into its elements, whatever they contain', async () => {
  const element = fc.oneof(fc.jsonValue(), fc.string({ unit: fc.constantFrom(...'"\\,[]{} ä') }));
  await fc.assert(
    fc.property(fc.array(element, { minLength: 2 }), fc.nat(2), (values, indent) => {
      const frame = Buffer.from(` ${JSON.stringify(values, undefined, indent)} `);
      expect(split(JSON_FRAMES, frame)).toHaveLength(values.length);
      for (const part of [0, 1])
        expect(parse(JSON_FRAMES.join(part))).toEqual(parse(frame).filter((_, i) => i % 2 === part));
    }),
  );
});

test('a binary frame is split into its requests, whatever they contain', async () => {
  const bytes = fc.uint8Array({ minLength: 8, maxLength: 60, size: 'max' });
  const request = fc.tuple(bytes, fc.nat(21), fc.nat(3)).map(([one, kind, flags]) => {
    return Buffer.from([one.length, 0, kind, flags, ...one.subarray(4)]);
  });
  await fc.assert(
    fc.property(fc.array(request, { minLength: 2 }), (requests) => {
      split(BINARY_FRAMES, Buffer.concat(requests));
      for (const part of [0, 1]) {
        const expected = Buffer.concat(requests.filter((_, i) => i % 2 === part));
        expect(Buffer.from(BINARY_FRAMES.join(part))).toEqual(expected);
      }
    }),
  );
});

test('a JSON request has the same key however it is written, and malformed JSON is one request', () => {
  const [{ key }] = split(JSON_FRAMES, `{"id":1,"op":"renew","name":"a","lockToken":"${TOKEN}"}`);
  const text = `[{"op":"acquire","name":"a","sessionId":"s"},{"op":"renew","name":"\\u0061","lockToken":"${TOKEN}"},{"op":"ping"}]`;
  expect(split(JSON_FRAMES, text)).toMatchObject([
    { kind: Kind.acquire, key },
    { kind: Kind.renew, key },
    { kind: PING },
  ]);
  expect(split(JSON_FRAMES, text.slice(1))).toMatchObject([{ kind: 0 }]);
});

test('the binary requests for one lock have one key', () => {
  const requests = [
    {},
    { waitMs: 5 },
    { idempotencyKey: 'once' },
    ...[Kind.get, Kind.watch, Kind.force].map((kind) => ({ kind })),
    ...[Kind.renew, Kind.release, Kind.verify, Kind.downgrade].map((kind) => ({ kind, token: TOKEN })),
  ];
  const keys = ['order-1', 'order-2'].flatMap((name) => {
    const found = split(BINARY_FRAMES, frameOf(...requests.map((one) => ({ ...one, name }))));
    return [...new Set(found.map(({ key }) => key))];
  });
  expect([keys.length, new Set(keys).size]).toEqual([2, 2]);
});
