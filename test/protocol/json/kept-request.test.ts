/** Compares frequent responses that are written as bytes with those that are rendered as strings. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { Kind } from '../../../src/platform/op.ts';
import { OpResponse, ResponseBytes } from '../../../src/protocol/binary/response.ts';
import { renderOutcome } from '../../../src/protocol/json/response.ts';
import { FREQUENT_BYTES_MAX, KeptRequest } from '../../../src/protocol/json/kept-request.ts';
import { TextWriter } from '../../../src/platform/text-writer.ts';
import { PACKED, TOKEN } from '../building.ts';

const text = (maxLength: number) => fc.string({ unit: 'grapheme', maxLength });
/** Around each power of ten, where the number of digits changes. */
const edge = fc.tuple(fc.nat(15), fc.constantFrom(-1, 0, 1)).map(([power, more]) => 10 ** power + more);
const number = fc.oneof(edge, fc.maxSafeNat(), fc.nat(), fc.constant(Number.MAX_SAFE_INTEGER));
const request = fc.record({
  kind: fc.constantFrom<number>(Kind.acquire, Kind.renew, Kind.release),
  quotedName: text(40).map((name) => JSON.stringify(name)),
  lockToken: fc.uuid(),
  madeToken: fc.boolean(),
  sessionId: fc.constant(''),
});
const fields = fc.record({
  status: fc.constantFrom(200, 201, 204),
  fencingToken: number,
  ttlMs: number,
  expiresInMs: number,
  waitedMs: number,
  mode: fc.nat(2),
  limit: fc.nat(3),
  permits: fc.constantFrom(1, 2, 300),
  sessionLength: fc.constantFrom(0, PACKED.length),
});

function responseOf(more: Partial<OpResponse>, owner: string): OpResponse {
  const ownerBytes = Buffer.from(owner);
  return Object.assign(new OpResponse(), more, {
    ownerBytes,
    ownerLength: ownerBytes.length,
    sessionBytes: PACKED,
  });
}

function written(kept: KeptRequest, response: OpResponse): string {
  const out = new TextWriter(FREQUENT_BYTES_MAX);
  kept.writeFrequent(out, response);
  return Buffer.from(out.part(0)).toString();
}

test('a frequent response is identical to the rendered one', async () => {
  const id = fc.oneof(number, text(8));
  const property = fc.property(id, request, fields, text(8), (clientId, asked, more, owner) => {
    const kept = new KeptRequest(clientId, false, 0);
    kept.keep(asked);
    const response = responseOf(more, owner);
    const members = renderOutcome(new ResponseBytes(), response, asked);
    const head = `{"id":${JSON.stringify(clientId)},"status":${response.status}`;
    expect(kept.isFrequent(response)).toBe(true);
    expect(written(kept, response)).toBe(`${head}${members && ','}${members}}`);
  });
  await fc.assert(property, { numRuns: 2_000 });
});

test('the longest response fits the buffer', () => {
  const [id, name, owner] = [
    '\u0001'.repeat(64),
    '"'.repeat(LIMITS.nameBytesMax),
    '"'.repeat(LIMITS.ownerBytesMax),
  ];
  const lockToken = 't'.repeat(LIMITS.tokenBytesMax);
  const kept = new KeptRequest(id, false, 0);
  kept.keep({
    kind: Kind.acquire,
    quotedName: JSON.stringify(name),
    lockToken,
    madeToken: false,
    sessionId: '',
  });
  const response = responseOf({ status: 201, sessionLength: PACKED.length }, owner);
  expect(JSON.parse(written(kept, response))).toMatchObject({ id, name, owner, lockToken, sessionId: TOKEN });
});

test('a request keeps its name and token however many requests follow', () => {
  const requests = Array.from({ length: 10_000 }, (_, i) => {
    const kept = new KeptRequest(i, false, 0);
    kept.keep({
      kind: Kind.renew,
      quotedName: `"ü${i}"`,
      lockToken: `${TOKEN}${i}`,
      madeToken: false,
      sessionId: '',
    });
    return kept;
  });
  const changed = requests.filter(
    (one, i) => one.quotedName !== `"ü${i}"` || one.lockToken !== `${TOKEN}${i}`,
  );
  expect(changed).toEqual([]);
});
