/** Encodes calls and decodes responses in holdfast.v1.json. */
import { MODE_NAMES } from '../../src/platform/op.ts';
import type { GrowingBytes } from '../../src/protocol/bytes.ts';
import { TEXT } from '../../src/protocol/masked-header.ts';
import { tokenText, type Call } from './call.ts';
import type { Codec, OnDone } from './web-socket.ts';

interface Message {
  readonly id?: number | null;
  readonly event?: string;
  readonly status?: number;
  readonly code?: string;
  readonly fencingToken?: number;
  readonly waitedMs?: number;
  readonly expiresInMs?: number;
}

/** Per UTF-16 code unit. */
const UTF8_BYTES_MAX = 3;
const OPEN = '['.charCodeAt(0);
const COMMA = ','.charCodeAt(0);
const CLOSE = ']'.charCodeAt(0);

/** The JSON fields of an acquire, shared with the HTTP transport. */
export function acquireFields(call: Call): Record<string, unknown> {
  const fields: Record<string, unknown> = { lockToken: tokenText(call.token!) };
  if (call.session === undefined) fields['ttlMs'] = call.ttlMs;
  else fields['sessionId'] = tokenText(call.session);
  if (call.owner !== '') fields['owner'] = call.owner;
  if (call.mode !== 0) fields['mode'] = MODE_NAMES[call.mode];
  if (call.limit !== 0) fields['limit'] = call.limit;
  if (call.waitMs !== 0) fields['waitMs'] = call.waitMs;
  return fields;
}

/** Copies the fields of a JSON response into the call. */
export function recordResponse(call: Call, status: number, response: Message): void {
  call.status = status;
  call.code = response.code ?? (status >= 400 ? `status ${status}` : '');
  call.fencingToken = response.fencingToken ?? 0;
  call.waitedMs = response.waitedMs ?? 0;
  call.expiresInMs = response.expiresInMs ?? 0;
}

export class JsonCodec implements Codec {
  readonly subprotocol = 'holdfast.v1.json';
  readonly opcode = TEXT;

  /** Always writes an array, even for one request, so that more requests can be appended. */
  write(payload: GrowingBytes, id: number, call: Call, isSentOnce: boolean): void {
    const isFirst = payload.length === 0;
    const text = JSON.stringify({ id, ...requestOf(call), sentOnce: isSentOnce || undefined });
    payload.ensure(UTF8_BYTES_MAX * text.length + 2);
    payload.bytes[payload.length++] = isFirst ? OPEN : COMMA;
    const bytes = Buffer.from(payload.bytes.buffer);
    payload.length += bytes.write(text, payload.length);
  }

  finish(payload: GrowingBytes): void {
    payload.ensure(1);
    payload.bytes[payload.length++] = CLOSE;
  }

  read(view: DataView, at: number, end: number, find: (id: number) => Call | undefined, done: OnDone): void {
    const text = Buffer.from(view.buffer, view.byteOffset + at, end - at).toString();
    const parsed = JSON.parse(text) as Message | Message[];
    for (const message of Array.isArray(parsed) ? parsed : [parsed]) {
      const id = message.id ?? -1;
      const call = find(id);
      if (call === undefined) continue;
      if (message.event === undefined) {
        recordResponse(call, message.status!, message);
        done(id, call);
      } else if (message.event === 'queued') {
        call.wasQueued = true;
      }
    }
  }
}

function requestOf(call: Call): Record<string, unknown> {
  const { kind, name } = call;
  switch (kind) {
    case 'acquire':
      return { op: kind, name, ...acquireFields(call) };
    case 'renew':
    case 'release':
      return { op: kind, name, lockToken: tokenText(call.token!) };
    case 'get':
      return { op: kind, name };
    case 'cached':
      return { op: 'get', name, consistency: 'cached' };
    case 'session.open':
      return { op: kind, sessionId: tokenText(call.session!), ttlMs: call.ttlMs };
    case 'session.keepalive':
    case 'session.end':
      return { op: kind, sessionId: tokenText(call.session!) };
  }
}
