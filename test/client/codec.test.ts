/** Tests the client's own codec against the server's. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { OpResponse } from '../../src/client/protocol/response.ts';
import { processOwner } from '../../src/client/process-owner.ts';
import { Writer } from '../../src/client/protocol/bytes.ts';
import { Call, PLAIN_PARAMS } from '../../src/client/transport/call.ts';
import { readResponses, writeCall } from '../../src/client/transport/codec.ts';
import { codeOf, isRetryable } from '../../src/client/errors.ts';
import {
  BUFFER_BYTES,
  FRAME_BYTES,
  METADATA_CHARACTERS_MAX,
  NAME_CHARACTERS_MAX,
  OWNER_CHARACTERS_MAX,
  TOKEN_CHARACTERS_MAX,
} from '../../src/client/limits.ts';
import * as Op from '../../src/client/protocol/ops.ts';
import { CODES, type ErrorCode } from '../../src/platform/errors.ts';
import { Op as ServerOp, OpFlag, SESSION_KEY } from '../../src/platform/op.ts';
import {
  OpResponse as ServerResponse,
  ResponseBytes,
  Section,
  writeResponse,
} from '../../src/protocol/binary/response.ts';
import { ANONYMOUS } from '../../src/protocol/caller.ts';
import { countRequests, parseRequest } from '../../src/protocol/binary/request.ts';

const name = fc.string({ unit: fc.constantFrom('a', '/', 'ß', '鎖', '🔒'), minLength: 1, maxLength: 90 });
const token = fc.string({ unit: fc.constantFrom('A', 'b', '9', '-', '_'), minLength: 22, maxLength: 35 });
const ttlMs = fc.integer({ min: 1_000, max: 86_400_000 });
const u32 = fc.integer({ min: 0, max: 2 ** 32 - 1 });
const integer = fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER });
const owner = fc.string({ unit: fc.constantFrom('m', 'é', '鎖'), maxLength: 80 });

const call = fc
  .record({
    op: fc.constantFrom(...Object.values(Op)),
    name,
    token,
    ttlMs,
    id: fc.integer({ min: 0, max: 2 ** 32 - 2 }),
    waitMs: fc.constantFrom(0, 1, 300_000),
    isPlain: fc.boolean(),
    params: fc.record({
      mode: fc.constantFrom(0, 1),
      limit: fc.constant(0),
      permits: fc.constant(0),
      lockDelayMs: fc.integer({ min: 0, max: 300_000 }),
      owner: fc.option(owner, { nil: undefined }),
      standby: fc.boolean(),
      metadata: fc.constantFrom('', '{"a":"ü"}'),
      sessionId: fc.constant(''),
      fencingToken: integer,
      reason: fc.constantFrom('maintenance', 'größe'),
    }),
  })
  .map(({ op, name, token, isPlain, params, ...rest }) =>
    Object.assign(new Call(op, name, token, 0), rest, {
      params:
        op === Op.adopt
          ? { ...PLAIN_PARAMS, oldToken: `old${token}`, owner: params.owner }
          : isPlain && op !== Op.force
            ? PLAIN_PARAMS
            : { ...PLAIN_PARAMS, ...params, standby: params.standby && op === Op.acquire },
    }),
  );

const textOf = (op: ServerOp, at: number, length: number) =>
  Buffer.from(op.bytes.slice(at, at + length)).toString();

function expectUnderstood(op: ServerOp, call: Call): void {
  const sentOwner = call.params.owner ?? processOwner().text;
  expect([op.kind, op.id]).toEqual([call.op, call.id]);
  if (call.op === Op.ping || call.op === Op.cancel) return;
  const isSession = call.op >= Op.sessionOpen && call.op <= Op.sessionEnd;
  const key = isSession ? String.fromCharCode(SESSION_KEY) + call.token : call.name;
  expect(textOf(op, op.keyAt, op.keyLength)).toBe(key);
  if (([Op.acquire, Op.renew, Op.adopt, Op.sessionOpen] as number[]).includes(call.op))
    expect(op.ttlMs).toBe(call.ttlMs);
  if (([Op.acquire, Op.renew, Op.downgrade, Op.release] as number[]).includes(call.op)) {
    expect(textOf(op, op.tokenAt, op.tokenLength)).toBe(call.token);
  }
  if (call.op === Op.acquire || call.op === Op.renew) {
    expect(op.flags & OpFlag.events).toBe(OpFlag.events);
    expect(textOf(op, op.metadataAt, op.metadataLength)).toBe(call.params.metadata);
  }
  if (call.op === Op.acquire) {
    const { mode, lockDelayMs } = call.params;
    expect([op.mode, op.waitMs, op.lockDelayMs]).toEqual([mode, call.waitMs, lockDelayMs]);
    expect(textOf(op, op.ownerAt, op.ownerLength)).toBe(sentOwner);
    expect(op.isStandby).toBe(call.params.standby);
  }
  if (call.op === Op.adopt) {
    const tokens = [textOf(op, op.tokenAt, op.tokenLength), textOf(op, op.ownerAt, op.ownerLength)];
    expect(tokens).toEqual([call.params.oldToken, call.token]);
    expect(textOf(op, op.metadataAt, op.metadataLength)).toBe(sentOwner);
  }
  if (call.op === Op.force) expect(textOf(op, op.metadataAt, op.metadataLength)).toBe(call.params.reason);
  if (call.op === Op.force) expect(op.argument).toBe(call.params.fencingToken);
}

test('the server decodes every request that the client encodes', async () => {
  await fc.assert(
    fc.property(fc.array(call, { minLength: 1, maxLength: 12 }), (calls) => {
      const out = new Writer();
      for (const one of calls) {
        // The service accepts only one token.
        if (one.op === Op.verify) one.params = PLAIN_PARAMS;
        writeCall(out, one);
      }
      expect(countRequests(out.view, out.length)).toBe(calls.length);
      const op = new ServerOp();
      let at = 0;
      for (const one of calls) {
        const next = at + out.view.getUint16(at, true);
        expect(parseRequest(out.bytes, out.view, at, op, ANONYMOUS)).toBe('');
        expectUnderstood(op, one);
        at = next;
      }
    }),
  );
});

test('the longest request fits into what is left of the buffer when a frame is full', () => {
  const out = new Writer();
  out.length = FRAME_BYTES - 1;
  const text = (characters: number) => '鎖'.repeat(characters);
  for (const op of [Op.acquire, Op.force]) {
    const longest = new Call(op, text(NAME_CHARACTERS_MAX), text(TOKEN_CHARACTERS_MAX), 0);
    longest.params = {
      ...PLAIN_PARAMS,
      owner: text(OWNER_CHARACTERS_MAX),
      metadata: text(METADATA_CHARACTERS_MAX),
      sessionId: text(TOKEN_CHARACTERS_MAX),
      reason: text(OWNER_CHARACTERS_MAX),
      firing: text(NAME_CHARACTERS_MAX),
    };
    writeCall(out, longest);
    expect(out.length).toBeLessThan(BUFFER_BYTES);
    out.length = FRAME_BYTES - 1;
  }
});

const serverResponse = fc.record({
  id: u32,
  status: fc.integer({ min: 100, max: 599 }),
  fencingToken: integer,
  ttlMs: u32,
  waitedMs: u32,
  expiresInMs: u32,
  queueLength: u32,
  retryAfterMs: u32,
  revision: integer,
  mode: fc.constantFrom(0, 1, 2),
  limit: fc.integer({ min: 1, max: 10_000 }),
  current: fc.boolean(),
  holderCount: fc.constantFrom(0, 1),
  sections: fc.constantFrom(
    0,
    Section.claim,
    Section.claim | Section.token,
    Section.claim | Section.labels,
    Section.holder | Section.queue,
    Section.token | Section.detail,
    Section.state,
    Section.verdict,
  ),
  code: fc.constantFrom(0, 6, 24),
});

const MODES = ['exclusive', 'shared', 'semaphore'];

function bytesOf(field: string, text: string): Record<string, unknown> {
  const bytes = Buffer.from(text);
  return { [`${field}Bytes`]: bytes, [`${field}At`]: 0, [`${field}Length`]: bytes.length };
}

function expectRead(got: OpResponse, sent: ServerResponse): void {
  const { status, sections, fencingToken, ttlMs, waitedMs, expiresInMs, queueLength, retryAfterMs } = sent;
  expect([got.status, got.code]).toEqual([status, codeOf(sent.code, status)]);
  if (sections & Section.claim) expect(got).toMatchObject({ fencingToken, ttlMs, waitedMs, expiresInMs });
  const mode = MODES[sent.mode];
  const holder = { fencingToken, expiresInMs, mode, owner: 'jürgen' };
  if (sections & Section.holder) expect(got).toMatchObject({ holder, queueLength, retryAfterMs });
  if (sections & Section.token) expect(got.token).toBe('a-token-of-22-chars..~');
  if (sections & Section.detail) expect(got.detail).toBe('größe/鎖');
  if (sections & Section.verdict) expect(got.verdict!.current).toBe(sent.current);
  if (sections & Section.state) {
    const holders = sent.holderCount === 0 ? [] : [{ ...holder, metadata: { for: 'ü' } }];
    expect(got.state).toMatchObject({
      held: holders.length > 0,
      holders,
      queueLength,
      revision: sent.revision,
    });
  }
}

test('the client decodes every response that the server encodes', async () => {
  await fc.assert(
    fc.property(fc.array(serverResponse, { minLength: 1, maxLength: 12 }), (fields) => {
      const out = new ResponseBytes();
      const strings = {
        ...bytesOf('token', 'a-token-of-22-chars..~'),
        ...bytesOf('owner', 'jürgen'),
        ...bytesOf('session', 'another-of-22-chars..~'),
        ...bytesOf('metadata', '{"for":"ü"}'),
        ...bytesOf('detail', 'größe/鎖'),
      };
      const sent = fields.map((one) => Object.assign(new ServerResponse(), one, strings));
      for (const one of sent) writeResponse(out, one);
      let next = 0;
      const response = new OpResponse();
      readResponses(out.bytes.subarray(0, out.length), response, (id) => {
        expect(id).toBe(sent[next].id);
        expectRead(response, sent[next++]);
      });
      expect(next).toBe(sent.length);
    }),
  );
});

test('malformed responses always throw a RangeError', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 1, maxLength: 60 }), (bytes) => {
      try {
        readResponses(bytes, new OpResponse(), () => {});
      } catch (error) {
        expect(error).toBeInstanceOf(RangeError);
      }
    }),
    { numRuns: 2_000 },
  );
});

test('every error code has the same number and retryability as in the server', () => {
  for (const [code, { wire, status, retryable }] of Object.entries(CODES)) {
    if (code === ('not_owner' satisfies ErrorCode)) continue;
    expect([codeOf(wire, status), isRetryable(code, status)]).toEqual([code, retryable]);
  }
  expect(codeOf(200, 503)).toBe('status_503');
  expect([isRetryable('status_503', 503), isRetryable('status_418', 418)]).toEqual([true, false]);
});
