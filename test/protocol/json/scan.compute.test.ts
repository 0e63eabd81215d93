/** The scan of ordinary JSON frames, compared with the general parser. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind, type Op, OpFlag } from '../../../src/platform/op.ts';
import { type Fields, FieldSource, SOCKET_OPS } from '../../../src/protocol/json/fields.ts';
import { OpBuilder } from '../../../src/protocol/json/request.ts';
import { scan } from '../../../src/protocol/json/scan.ts';
import { keepFrame, KeptRequest } from '../../../src/protocol/json/kept-request.ts';
import { SOMEBODY, TOKEN } from '../building.ts';

const name = fc.stringMatching(/^[ !#-[\]-~]{1,40}$/).filter((text) => !/^\.\.?$/.test(text));
/** As long as a UUID, but with one other character. */
const nearlyUuid = fc
  .tuple(fc.uuid(), fc.nat(35), fc.constantFrom('g', 'A', '-', '0'))
  .map(([uuid, at, other]) => uuid.slice(0, at) + other + uuid.slice(at + 1));
const token = fc.oneof(fc.uuid(), nearlyUuid, fc.stringMatching(/^[A-Za-z0-9._~-]{22,64}$/));
const id = fc.oneof(fc.nat(), fc.stringMatching(/^[a-z0-9]{1,20}$/));
const ttlMs = fc.integer({ min: 1_000, max: 86_400_000 });
const waitMs = fc.nat(LIMITS.waitMsMax);
const mode = fc.constantFrom('exclusive', 'shared');
const limit = fc.integer({ min: 1, max: LIMITS.holdersMax });
const optional = { requiredKeys: ['op', 'id', 'name'] as ('op' | 'id' | 'name')[] };
const ordinary = fc.oneof(
  fc.record(
    { op: fc.constant('acquire'), id, name, lockToken: token, ttlMs, owner: name, waitMs, mode },
    optional,
  ),
  fc.record({ op: fc.constant('acquire'), id, name, mode: fc.constant('semaphore'), limit }),
  fc.record({ op: fc.constant('release'), id, name, lockToken: token, sentOnce: fc.constant(true) }),
  fc.record({ op: fc.constant('release'), id, name, lockToken: token, early: fc.constant(true) }),
  fc.record({ op: fc.constant('release'), id, name, lockToken: token }),
  fc.record({ op: fc.constant('renew'), id, name, lockToken: token, ttlMs }),
  fc.record({ op: fc.constant('get'), id, name }),
);
/** Values that the general parser reads differently, or rejects. */
const odd = fc.constantFrom<unknown>(
  ...['', '.', '..', 'ü', 'a\\b', 'a"b', 'a\u007f', 'x'.repeat(600), 'x'.repeat(16), TOKEN.toUpperCase()],
  ...[0, -1, 1.5, 1e21, 999, 2 ** 53, null, true, [], {}, 'watch', 'ping', 'verify', 'acquire'],
  ...[false, 'exclusive', 'semaphore', LIMITS.waitMsMax + 1, LIMITS.holdersMax + 1],
);
const field = fc.constantFrom(
  ...'op id name lockToken ttlMs owner waitMs mode limit sentOnce early metadata x'.split(' '),
);
const any = fc.oneof(
  { weight: 3, arbitrary: ordinary },
  fc.tuple(ordinary, field, odd).map(([request, key, value]) => ({ ...request, [key]: value })),
  fc.tuple(ordinary, field).map(([request, key]) => ({ ...request, [key]: undefined })),
);
/** Replaces some characters of the frame with a fragment. */
const damage = fc.record({
  at: fc.nat(400),
  length: fc.nat(2),
  text: fc.constantFrom(
    '',
    ' ',
    ',',
    '"',
    '}',
    ']',
    '[',
    '{',
    ':',
    '0',
    '\\',
    '\n',
    ',"id":3',
    ' "op" : "get",',
  ),
});

const fieldsOf = (op: Op) => {
  const text = (at: number, length: number) =>
    Buffer.from(op.bytes.subarray(at, at + length)).toString('latin1');
  const { kind, flags, ttlMs, namespaceLength, isPlain } = op;
  return [
    ...[kind, flags & ~OpFlag.madeToken, ttlMs, namespaceLength, isPlain, op.metadataLength, op.argument],
    ...[text(op.keyAt, op.keyLength), text(op.ownerAt, op.ownerLength)],
    ...[op.waitMs, op.mode, op.limit],
    text(op.principalAt, op.principalLength),
    (flags & OpFlag.madeToken) === 0 ? text(op.tokenAt, op.tokenLength) : op.tokenLength,
  ];
};

/** The general parser's result for a request. */
function general(request: Fields): OpBuilder {
  const builder = new OpBuilder();
  const kind = SOCKET_OPS.get(request.op as string)!;
  builder.begin(kind, '', SOMEBODY);
  builder.fields(request, FieldSource.socketWithSentOnce, ['id', 'op', 'traceparent']);
  builder.end();
  if (kind === Kind.acquire && !('lockToken' in request)) builder.op.flags |= OpFlag.madeToken;
  return builder;
}

function compare(frame: string): boolean {
  if (!scan.read(Buffer.from(frame), true)) return false;
  const frameAt = keepFrame(Buffer.from(frame), scan.count);
  const value = JSON.parse(frame) as Fields | Fields[];
  const requests = Array.isArray(value) ? value : [value];
  expect([scan.isArray, scan.count]).toEqual([Array.isArray(value), requests.length]);
  const builder = new OpBuilder();
  for (const [i, request] of requests.entries()) {
    const expected = general(request as Fields);
    builder.scanned(scan, i, SOMEBODY);
    expect(expected.problems).toEqual([]);
    expect(scan.id(i)).toBe((request as Fields).id);
    expect(fieldsOf(builder.op)).toEqual(fieldsOf(expected.op));
    const kept = new KeptRequest(scan.id(i), scan.isArray, 0);
    kept.keepScanned(scan, i, frameAt, builder);
    const { kind, quotedName, lockToken, madeToken, sessionId } = kept;
    const wanted = { ...expected.request(), ...(madeToken && { lockToken: builder.lockToken }) };
    expect({ kind, quotedName, lockToken, madeToken, sessionId }).toEqual(wanted);
  }
  return true;
}

test('ordinary frames are scanned, with the same result as the general parser', async () => {
  const frames = fc.oneof(ordinary, fc.array(ordinary, { minLength: 1, maxLength: 9 }));
  await fc.assert(
    fc.property(frames, fc.constantFrom(undefined, 1), (frame, space) => {
      const text = JSON.stringify(frame, undefined, space).replaceAll('\n', '');
      expect(compare(text)).toBe(true);
    }),
    { numRuns: 500 },
  );
});

test('other frames are left to the general parser, or give the same result', async () => {
  const frames = fc.oneof(any, fc.array(any, { maxLength: 3 })).map((frame) => JSON.stringify(frame));
  await fc.assert(
    fc.property(frames, fc.option(damage), (frame, change) => {
      if (change === null) return void compare(frame);
      const { at, length, text } = change;
      compare(frame.slice(0, at % frame.length) + text + frame.slice((at % frame.length) + length));
    }),
    { numRuns: 10_000 },
  );
});

test('a truncated frame is never scanned or read past its end', async () => {
  const property = fc.property(ordinary, (request) => {
    const frame = Buffer.from(JSON.stringify(request));
    // The rest of the frame is in the buffer of the scan from now on.
    expect(scan.read(frame, true)).toBe(true);
    for (let end = frame.length - 1; end >= 0; end--)
      expect(scan.read(frame.subarray(0, end), true)).toBe(false);
  });
  await fc.assert(property, { numRuns: 100 });
});

test('a frame of the largest size is scanned, and none that ends within a token', () => {
  const request = JSON.stringify({ id: 1, op: 'release', name: 'a', lockToken: TOKEN });
  expect(compare(request.padStart(LIMITS.frameBytesMax))).toBe(true);
  expect(compare(request.slice(0, -TOKEN.length - 2).padStart(LIMITS.frameBytesMax))).toBe(false);
});

test('a string is scanned only if every byte is printable ASCII that needs no escape', () => {
  for (let byte = 0; byte < 256; byte++) {
    const character = String.fromCharCode(byte);
    for (let at = 0; at < 9; at++) {
      const owner = 'x'.repeat(at) + character + 'x'.repeat(8 - at);
      const frame = Buffer.from(`{"id":1,"op":"acquire","name":"a","owner":"${owner}"}`, 'latin1');
      expect(scan.read(frame), `byte ${byte} at ${at}`).toBe(/[ !#-[\]-~]/.test(character));
    }
  }
});

const BODY_KINDS = [Kind.acquire, Kind.renew, Kind.release, Kind.verify, Kind.sessionOpen];

/** Reads the body of an HTTP request in both ways. Returns false if it is left to the general parser. */
function compareBody(kind: number, body: string): boolean {
  if (!scan.readBody(Buffer.from(body), kind)) return false;
  const builders = [new OpBuilder(), new OpBuilder()];
  for (const builder of builders) builder.begin(kind, '', SOMEBODY);
  const [scanned, expected] = builders;
  scanned.scannedBody(scan);
  expected.fields(body === '' ? {} : (JSON.parse(body) as Fields), FieldSource.body, []);
  expect(expected.problems).toEqual([]);
  expect(fieldsOf(scanned.op)).toEqual(fieldsOf(expected.op));
  expect(scanned.request()).toEqual(expected.request());
  return true;
}

test('ordinary bodies are scanned, with the same result as the general parser', async () => {
  const fields = fc.record(
    { lockToken: token, ttlMs, owner: name, waitMs, mode },
    { requiredKeys: ['ttlMs'] },
  );
  await fc.assert(
    fc.property(fields, (body) => {
      expect(compareBody(Kind.acquire, JSON.stringify(body))).toBe(true);
      expect(compareBody(Kind.renew, JSON.stringify({ ttlMs: body.ttlMs }))).toBe(true);
    }),
    { numRuns: 300 },
  );
  for (const kind of BODY_KINDS) expect(compareBody(kind, '')).toBe(true);
});

test('other bodies are left to the general parser, or give the same result', async () => {
  const without = (...left: string[]) =>
    any.map((request: Fields) =>
      Object.fromEntries(Object.entries(request).filter(([key]) => !left.includes(key))),
    );
  const bodies = fc.oneof(without('op', 'id', 'name'), without('op', 'id'), without('op', 'name'));
  await fc.assert(
    fc.property(
      fc.constantFrom(...BODY_KINDS),
      fc.oneof(any, bodies),
      fc.option(damage),
      (kind, body, change) => {
        const text = JSON.stringify(body);
        if (change === null) return void compareBody(kind, text);
        const at = change.at % text.length;
        compareBody(kind, text.slice(0, at) + change.text + text.slice(at + change.length));
      },
    ),
    { numRuns: 5_000 },
  );
});
