import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import {
  addClaimEntry,
  OpResponse,
  RESPONSE_HEAD_BYTES,
  RESPONSE_ID_AT,
  RESPONSE_STATUS_AT,
  ResponseBytes,
  beginStateResponse,
  CLAIM_EXPIRES_AT,
  CLAIM_WAITED_AT,
  endResponse,
  Event,
  FINAL_STATUS_MIN,
  HOLDER_EXPIRES_AT,
  entryExpiresAt,
  readResponse,
  readClaimEntry,
  Section,
  STATE_HOLDER_EXPIRES_AT,
  VERDICT_EXPIRES_AT,
  writeResponse,
} from '../../../src/protocol/binary/response.ts';
import { ProtocolError } from '../../../src/protocol/bytes.ts';
import { addSessionSlot, readSessionSlots } from '../../../src/protocol/binary/session-slots.ts';

const u32 = fc.integer({ min: 0, max: 0xffff_ffff });
const token = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER });
const text = (maxLength: number) => fc.uint8Array({ maxLength });

/** Sections that can be combined: those that share fields cannot. */
const sections = fc.constantFrom(
  0,
  Section.claim,
  Section.claim | Section.token,
  Section.claim | Section.labels,
  Section.claim | Section.token | Section.labels,
  Section.holder | Section.queue,
  Section.queue,
  Section.queue | Section.detail,
  Section.token,
  Section.state,
  Section.verdict,
  Section.detail,
  Section.claim | Section.detail,
  Section.claim | Section.token | Section.labels | Section.detail,
  Section.claim | Section.queue,
  Section.token | Section.detail,
  Section.holder | Section.detail,
);

const anyResponse = fc
  .record({
    sections,
    id: u32,
    status: fc.integer({ min: 0, max: 999 }),
    code: fc.integer({ min: 0, max: 255 }),
    fencingToken: token,
    revision: token,
    ttlMs: u32,
    waitedMs: u32,
    expiresInMs: u32,
    queueLength: u32,
    retryAfterMs: u32,
    limit: fc.integer({ min: 0, max: 65_535 }),
    mode: fc.integer({ min: 0, max: 2 }),
    current: fc.boolean(),
    holderCount: fc.integer({ min: 0, max: 1 }),
    token: text(255),
    owner: text(700),
    session: text(255),
    metadata: text(1_200),
    detail: text(2_000),
  })
  .map(({ token, owner, session, metadata, detail, ...fields }) => {
    const response = Object.assign(new OpResponse(), fields);
    const at = 3;
    const padded = (bytes: Uint8Array) => Uint8Array.from([9, 9, 9, ...bytes, 9]);
    return Object.assign(response, {
      tokenBytes: padded(token),
      tokenAt: at,
      tokenLength: token.length,
      ownerBytes: padded(owner),
      ownerAt: at,
      ownerLength: owner.length,
      sessionBytes: padded(session),
      sessionAt: at,
      sessionLength: session.length,
      metadataBytes: padded(metadata),
      metadataAt: at,
      metadataLength: metadata.length,
      detailBytes: padded(detail),
      detailAt: at,
      detailLength: detail.length,
    });
  });

/** The content of a response, independent of the buffers of its strings. */
function meaning(response: OpResponse): object {
  const { sections } = response;
  const bytes = (all: Uint8Array, at: number, length: number) =>
    Buffer.from(all.slice(at, at + length)).toString('hex');
  const owner = () => bytes(response.ownerBytes, response.ownerAt, response.ownerLength);
  const { id, status, code, fencingToken, expiresInMs, mode, limit, queueLength } = response;
  return {
    id,
    status,
    code,
    sections,
    ...(sections & Section.claim && {
      claim: [fencingToken, response.ttlMs, response.waitedMs, expiresInMs],
    }),
    ...(sections & Section.token && {
      token: bytes(response.tokenBytes, response.tokenAt, response.tokenLength),
    }),
    ...(sections & Section.labels && {
      labels: [
        mode,
        limit,
        owner(),
        bytes(response.sessionBytes, response.sessionAt, response.sessionLength),
      ],
    }),
    ...(sections & Section.holder && { holder: [expiresInMs, fencingToken, mode, owner()] }),
    ...(sections & Section.queue && { queue: [queueLength, response.retryAfterMs] }),
    ...(sections & Section.state && {
      state: [mode, limit, queueLength, response.revision, response.holderCount],
      ...(response.holderCount > 0 && {
        entry: [
          expiresInMs,
          fencingToken,
          owner(),
          bytes(response.metadataBytes, response.metadataAt, response.metadataLength),
        ],
      }),
    }),
    ...(sections & Section.verdict && { verdict: [response.current, fencingToken, expiresInMs] }),
    ...(sections & Section.detail && {
      detail: bytes(response.detailBytes, response.detailAt, response.detailLength),
    }),
  };
}

test('consecutive responses survive a round trip', async () => {
  await fc.assert(
    fc.property(fc.array(anyResponse, { maxLength: 8 }), (responses) => {
      const out = new ResponseBytes(new ArrayBuffer(16));
      const starts = responses.map((response) => writeResponse(out, response));
      const read = new OpResponse();
      let at = 0;
      for (const [i, response] of responses.entries()) {
        expect(at).toBe(starts[i]);
        at = readResponse(out, at, read);
        expect(meaning(read)).toEqual(meaning(response));
      }
      expect(at).toBe(out.length);
    }),
  );
});

test('a truncated response, or one with trailing bytes, is rejected', async () => {
  await fc.assert(
    fc.property(anyResponse, fc.nat(), (response, cut) => {
      const out = new ResponseBytes();
      writeResponse(out, response);
      const { length } = out;
      out.length = cut % length;
      expect(() => readResponse(out, 0, new OpResponse())).toThrow(ProtocolError);
      out.length = length;
      // The same bytes with a size that is one too small or too large.
      out.view.setUint32(0, length - 1, true);
      expect(() => readResponse(out, 0, new OpResponse())).toThrow(ProtocolError);
      out.ensure(1);
      out.length = length + 1;
      out.view.setUint32(0, length + 1, true);
      expect(() => readResponse(out, 0, new OpResponse())).toThrow(ProtocolError);
    }),
  );
});

test('arbitrary bytes are a response or a ProtocolError, never anything else', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 12, maxLength: 200 }), fc.boolean(), (bytes, sized) => {
      const buffer = new ArrayBuffer(bytes.length);
      new Uint8Array(buffer).set(bytes);
      const source = new ResponseBytes(buffer, bytes.length);
      if (sized) source.view.setUint32(0, bytes.length, true);
      const response = new OpResponse();
      try {
        expect(readResponse(source, 0, response)).toBeLessThanOrEqual(bytes.length);
        expect(response.fencingToken).toBeLessThanOrEqual(Number.MAX_SAFE_INTEGER);
        expect(response.ownerAt + response.ownerLength).toBeLessThanOrEqual(bytes.length);
      } catch (error) {
        expect(error).toBeInstanceOf(ProtocolError);
      }
    }),
    { numRuns: 2_000 },
  );
});

test('the times are at the offsets where they are patched', () => {
  const response = new OpResponse();
  const patched = (sections: number, at: number): OpResponse => {
    const out = new ResponseBytes();
    writeResponse(out, Object.assign(response, { sections, expiresInMs: 1, waitedMs: 2, holderCount: 1 }));
    out.view.setUint32(at, 77, true);
    const read = new OpResponse();
    readResponse(out, 0, read);
    return read;
  };
  expect(patched(Section.claim | Section.token | Section.labels, CLAIM_EXPIRES_AT)).toMatchObject({
    expiresInMs: 77,
    waitedMs: 2,
  });
  expect(patched(Section.claim, CLAIM_WAITED_AT)).toMatchObject({ expiresInMs: 1, waitedMs: 77 });
  expect(patched(Section.holder | Section.queue, HOLDER_EXPIRES_AT).expiresInMs).toBe(77);
  expect(patched(Section.state, STATE_HOLDER_EXPIRES_AT).expiresInMs).toBe(77);
  expect(patched(Section.verdict, VERDICT_EXPIRES_AT).expiresInMs).toBe(77);
});

test('a lock that is held has a holder, a free one has none', () => {
  for (const holderCount of [0, 1]) {
    const out = new ResponseBytes();
    writeResponse(out, Object.assign(new OpResponse(), { sections: Section.state, holderCount }));
    out.bytes[RESPONSE_HEAD_BYTES] ^= 1;
    expect(() => readResponse(out, 0, new OpResponse())).toThrow(ProtocolError);
  }
});

const holder = fc.record({
  expiresInMs: u32,
  fencingToken: token,
  owner: text(256),
  metadata: text(1_024),
});

function setHolder(response: OpResponse, { expiresInMs, fencingToken, owner, metadata }: HolderOf): void {
  Object.assign(response, { expiresInMs, fencingToken, ownerBytes: owner, ownerLength: owner.length });
  Object.assign(response, { metadataBytes: metadata, metadataLength: metadata.length });
}
type HolderOf = typeof holder extends fc.Arbitrary<infer T> ? T : never;

/** Appends a state with these holders. Returns the offsets of their entries. */
function writeHolders(out: ResponseBytes, response: OpResponse, holders: readonly HolderOf[]): number[] {
  response.holderCount = holders.length;
  const start = beginStateResponse(out, response);
  const entries = holders.map((one) => {
    setHolder(response, one);
    return addClaimEntry(out, response);
  });
  expect(endResponse(out, start)).toBe(start);
  return entries;
}

test('a state of any number of holders is read as it was written, one by one, between other responses', async () => {
  await fc.assert(
    fc.property(fc.array(holder, { maxLength: 20 }), fc.integer({ min: 0, max: 2 }), (holders, mode) => {
      const out = new ResponseBytes(new ArrayBuffer(16));
      const response = Object.assign(new OpResponse(), {
        status: 200,
        mode,
        limit: 20,
        queueLength: 7,
        revision: 9,
      });
      writeResponse(out, response);
      const start = out.length;
      const entries = writeHolders(out, Object.assign(response, { id: 5, status: Event.changed }), holders);
      writeResponse(out, Object.assign(response, { id: 6, sections: 0 }));
      for (const entry of entries) out.view.setUint32(entryExpiresAt(entry), 77, true);
      const read = new OpResponse();
      const next = readResponse(out, start, read);
      expect(read).toMatchObject({
        id: 5,
        status: 101,
        code: 0,
        mode,
        limit: 20,
        queueLength: 7,
        revision: 9,
      });
      expect([read.holderCount, read.entriesAt]).toEqual([holders.length, start + 30]);
      let at = read.entriesAt;
      for (const one of holders) {
        at = readClaimEntry(out, at, next, read);
        expect(read).toMatchObject({ expiresInMs: 77, fencingToken: one.fencingToken, mode });
        expect(read.ownerBytes.slice(read.ownerAt, read.ownerAt + read.ownerLength)).toEqual(one.owner);
        expect(read.metadataLength).toBe(one.metadata.length);
      }
      expect(at).toBe(next);
      readResponse(out, next, read);
      expect(read.id).toBe(6);
    }),
  );
});

test('both ways of writing a single holder give the same bytes', async () => {
  await fc.assert(
    fc.property(anyResponse, (given) => {
      const state = Object.assign(given, { sections: Section.state });
      const [whole, stepwise] = [new ResponseBytes(), new ResponseBytes()];
      writeResponse(whole, state);
      const start = beginStateResponse(stepwise, state);
      if (state.holderCount > 0) addClaimEntry(stepwise, state);
      endResponse(stepwise, start);
      expect(stepwise.bytes.slice(0, stepwise.length)).toEqual(whole.bytes.slice(0, whole.length));
    }),
  );
});

test('ten thousand holders fit, the last of them without metadata', () => {
  const out = new ResponseBytes();
  const one = {
    expiresInMs: 1,
    fencingToken: 2,
    owner: new Uint8Array(256),
    metadata: new Uint8Array(1_024),
  };
  writeHolders(
    out,
    new OpResponse(),
    Array.from({ length: LIMITS.holdersMax }, () => one),
  );
  const response = new OpResponse();
  const end = readResponse(out, 0, response);
  const lengths: number[] = [];
  for (let at = response.entriesAt; at < end; at = readClaimEntry(out, at, end, response)) {
    readClaimEntry(out, at, end, response);
    lengths.push(response.metadataLength);
  }
  const told = lengths.indexOf(0);
  expect(told).toBe(Math.ceil(LIMITS.stateEntriesBytesMax / (17 + 256 + 1_024)));
  expect(lengths.slice(told).every((length) => length === 0)).toBe(true);
  expect(lengths.length).toBe(LIMITS.holdersMax);
});

test('interim responses can be recognized without parsing them', () => {
  const out = new ResponseBytes();
  for (const status of [...Object.values(Event), 200, 201, 409]) {
    const start = writeResponse(out, Object.assign(new OpResponse(), { id: status * 7, status }));
    expect(out.view.getUint16(start + RESPONSE_STATUS_AT, true) < FINAL_STATUS_MIN).toBe(status < 200);
    expect(out.view.getUint32(start + RESPONSE_ID_AT, true)).toBe(status * 7);
  }
});

test('the slots of a session travel in the detail', async () => {
  const slot = fc.record({ slot: fc.integer({ min: 0, max: 65_535 }), state: fc.constantFrom(0, 1) });
  await fc.assert(
    fc.property(fc.array(slot, { maxLength: 50 }), (slots) => {
      const detail = new ResponseBytes(new ArrayBuffer(1));
      for (const one of slots) addSessionSlot(detail, one.slot, one.state);
      const out = new ResponseBytes();
      const sections = Section.claim | Section.detail;
      const { bytes, length } = detail;
      writeResponse(
        out,
        Object.assign(new OpResponse(), { sections, detailBytes: bytes, detailLength: length }),
      );
      const read = new OpResponse();
      readResponse(out, 0, read);
      expect(readSessionSlots(read)).toEqual(slots);
      if (slots.length === 0) return;
      read.detailLength--;
      expect(() => readSessionSlots(read)).toThrow(ProtocolError);
      read.detailLength++;
      out.bytes[read.detailAt + 2] = 2;
      expect(() => readSessionSlots(read)).toThrow(ProtocolError);
    }),
  );
});
