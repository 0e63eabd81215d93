/** Sends one request over any of the three protocols. Requests and responses have the fields of the JSON socket. */
import { codeOfWire } from '../../../src/platform/errors.ts';
import { Kind, MODE_NAMES } from '../../../src/platform/op.ts';
import { writeRequest } from '../../../loadtest/frames/write-request.ts';
import {
  OpResponse,
  permitsOfEntry,
  readClaimEntry,
  readDelay,
  readResponse,
  ResponseBytes,
  Section,
} from '../../../src/protocol/binary/response.ts';
import { readForced } from '../../../src/protocol/binary/trailers.ts';
import { GrowingBytes } from '../../../src/protocol/bytes.ts';
import { decodeText, tokenText } from '../../../src/protocol/field-checks.ts';
import { SOCKET_OPS } from '../../../src/protocol/json/fields.ts';
import { opOf, type OpWords } from '../../lock/op-words.ts';
import { call } from './calls.ts';
import type { Rig } from './rig.ts';
import { Client } from './sockets.ts';

export const PROTOCOLS = ['http', 'json', 'binary'] as const;
export type Protocol = (typeof PROTOCOLS)[number];

export type Fields = Record<string, unknown>;

export interface ApiRequest extends Pick<
  OpWords,
  'ttlMs' | 'owner' | 'mode' | 'limit' | 'permits' | 'waitMs' | 'lockDelayMs' | 'fencingToken'
> {
  readonly op: string;
  readonly name?: string;
  readonly lockToken?: string;
  readonly newLockToken?: string;
  readonly sessionId?: string;
  readonly idempotencyKey?: string;
  readonly metadata?: object;
  readonly reason?: string;
}

/**
 * Resolves with the final response. A socket has one request, and closes after the response.
 *
 * @param beforeSending is called after a socket's handshake
 */
export async function send(
  rig: Rig,
  protocol: Protocol,
  request: ApiRequest,
  key?: string,
  beforeSending?: () => void,
): Promise<Fields> {
  const headers: Record<string, string> = key === undefined ? {} : { authorization: `Bearer ${key}` };
  if (protocol === 'http') {
    beforeSending?.();
    return overHttp(rig, request, headers);
  }
  const isJson = protocol === 'json';
  const client = await Client.open(rig.url, isJson ? 'holdfast.v1.json' : 'holdfast.v1.bin', headers);
  try {
    beforeSending?.();
    client.ws.send(isJson ? JSON.stringify({ id: 1, ...request }) : encode(request));
    for (;;) {
      const frame = await client.frame();
      const responses = isJson ? [JSON.parse(frame.toString()) as Fields] : decode(frame, request);
      const final = responses.find(({ status }) => Number(status) >= 200);
      if (final !== undefined) return final;
    }
  } finally {
    client.ws.close();
  }
}

async function overHttp(rig: Rig, request: ApiRequest, auth: Record<string, string>): Promise<Fields> {
  const { op, name = '', idempotencyKey, ...fields } = request;
  const { lockToken = '', sessionId, ...rest } = fields;
  const lock = `/v1/locks/${encodeURIComponent(name)}`;
  const session = { 'holdfast-session-id': sessionId };
  const token = { 'holdfast-lock-token': lockToken };
  const query = Object.entries(rest).map(
    ([field, value]) => `&${field}=${encodeURIComponent(value as string)}`,
  );
  const routes: Record<string, [method: string, path: string, body?: object | undefined, headers?: object]> =
    {
      acquire: [
        'POST',
        lock,
        fields,
        { ...(idempotencyKey && { 'idempotency-key': `"${idempotencyKey}"` }) },
      ],
      renew: ['PUT', lock, rest, token],
      downgrade: ['POST', `${lock}/downgrade`, {}, token],
      adopt: ['POST', `${lock}/adopt`, rest, token],
      release: ['DELETE', lock, undefined, token],
      force: ['DELETE', `${lock}?force=true${query.join('')}`],
      get: ['GET', lock],
      verify: ['POST', `${lock}/verify`, fields],
      'session.open': ['POST', '/v1/sessions', fields],
      'session.keepalive': ['PUT', '/v1/sessions', undefined, session],
      'session.get': ['GET', '/v1/sessions', undefined, session],
      'session.end': ['DELETE', '/v1/sessions', undefined, session],
    };
  const [method, path, body, headers] = routes[op];
  const reply = await call(rig, method, path, body, { ...auth, ...headers });
  return { ...reply.body, status: reply.status };
}

/** Follows docs/reference/protocol.md. The load tools have no encoder for this op. */
function encodeAdopt({ name = '', lockToken = '', newLockToken = '', ttlMs = 0, owner }: ApiRequest): Buffer {
  const request = Buffer.concat([
    Buffer.alloc(16),
    Buffer.from(name + lockToken + newLockToken + (owner ? `${owner}..` : '')),
  ]);
  request.writeUInt16LE(request.length, 0);
  request.set([21, owner ? 3 : 1], 2);
  if (owner) request.writeUInt16LE(Buffer.byteLength(owner), request.length - 2);
  request.writeUInt32LE(ttlMs, 8);
  request.writeUInt16LE(Buffer.byteLength(name), 12);
  request.set([lockToken.length, newLockToken.length], 14);
  return request;
}

function encode(request: ApiRequest): Buffer {
  if (request.op === 'adopt') return encodeAdopt(request);
  const { op, name = '', lockToken, sessionId, idempotencyKey = '', metadata, reason, ...numbers } = request;
  const kind = (Object.keys(Kind) as OpWords['kind'][]).find((one) => Kind[one] === SOCKET_OPS.get(op))!;
  const words = opOf({
    ...numbers,
    kind,
    name,
    metadata: reason ?? JSON.stringify(metadata) ?? '',
    flags: ['acquire', 'renew', 'downgrade'].includes(op) ? ['full'] : [],
    ...(lockToken !== undefined && { token: lockToken }),
    ...(sessionId !== undefined && { session: sessionId }),
  });
  // Only the marker of a session remains, so the server creates the id.
  if (op === 'session.open' && sessionId === undefined) words.keyLength = 1;
  const out = new GrowingBytes();
  writeRequest(out, words, Buffer.from(idempotencyKey));
  return Buffer.from(out.bytes.subarray(0, out.length));
}

function decode(frame: Buffer, request: ApiRequest): Fields[] {
  const source = new ResponseBytes(new Uint8Array(frame).buffer, frame.length);
  const responses: Fields[] = [];
  for (let at = 0; at < frame.length;) {
    const response = new OpResponse();
    at = readResponse(source, at, response);
    // JSON drops the fields that are undefined.
    responses.push(JSON.parse(JSON.stringify(fieldsOf(source, response, request))) as Fields);
  }
  return responses;
}

/** Follows docs/reference/protocol.md, and shares no code with the JSON renderer. */
function fieldsOf(source: ResponseBytes, response: OpResponse, { op }: ApiRequest): Fields {
  const { status, code, sections, fencingToken, ttlMs, expiresInMs, waitedMs, queueLength } = response;
  const isSession = op.startsWith('session.');
  const fields: Fields = { status, code: codeOfWire(code) };
  const add = (section: number, read: () => Fields): unknown =>
    sections & section && Object.assign(fields, read());
  const { tokenBytes, tokenAt, tokenLength, sessionBytes, sessionAt, sessionLength } = response;
  add(Section.claim, () => ({ fencingToken: fencingToken || undefined, ttlMs, expiresInMs, waitedMs }));
  if (op === 'session.keepalive') fields['forced'] = readForced(source, response);
  add(Section.token, () => ({
    [isSession ? 'sessionId' : 'lockToken']: tokenText(tokenBytes, tokenAt, tokenLength),
  }));
  add(Section.labels, () => ({
    ...(isSession ? { owner: labelsOf(response)['owner'] } : labelsOf(response)),
    limit: response.limit || undefined,
    sessionId: sessionLength === 0 ? undefined : tokenText(sessionBytes, sessionAt, sessionLength),
  }));
  add(Section.holder, () => ({ holder: { ...labelsOf(response), fencingToken, expiresInMs } }));
  add(Section.queue, () =>
    op === 'force' && code === 0
      ? { released: queueLength }
      : { queueLength, retryAfterMs: response.retryAfterMs || undefined },
  );
  add(Section.verdict, () =>
    response.current ? { current: true, fencingToken, expiresInMs } : { current: false },
  );
  add(Section.state, () => stateOf(source, response));
  const isDelayed = fields['code'] === 'lock_held' || fields['code'] === 'wait_timeout';
  add(Section.detail, () => (isDelayed ? { delayEndsInMs: response.retryAfterMs } : {}));
  return fields;
}

function labelsOf({ mode, permits, ownerBytes, ownerAt, ownerLength }: OpResponse): Fields {
  const owner = decodeText(ownerBytes, ownerAt, ownerLength) || undefined;
  return { mode: MODE_NAMES[mode], permits: permits === 1 ? undefined : permits, owner };
}

function stateOf(source: ResponseBytes, response: OpResponse): Fields {
  const { holderCount, queueLength, revision, limit, mode } = response;
  const state = {
    held: holderCount > 0,
    queueLength,
    revision,
    delayEndsInMs: readDelay(response) || undefined,
  };
  let at = response.entriesAt;
  const holders = Array.from({ length: holderCount }, (_, i) => {
    at = readClaimEntry(source, at, source.length, response);
    response.permits = permitsOfEntry(source, response, i);
    const { fencingToken, expiresInMs, metadataBytes, metadataAt, metadataLength } = response;
    const metadata =
      metadataLength === 0
        ? undefined
        : (JSON.parse(decodeText(metadataBytes, metadataAt, metadataLength)) as object);
    return { ...labelsOf(response), fencingToken, expiresInMs, metadata };
  });
  return {
    ...state,
    holders,
    ...(holderCount + queueLength > 0 && { mode: MODE_NAMES[mode], limit: limit || undefined }),
  };
}
