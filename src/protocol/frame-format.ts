/** Takes a WebSocket frame apart into its requests, and builds frames from them. It is not for the hot path. */
import { isRenewal, Op, PING, SESSION_KEY } from '../platform/op.ts';
import { parseRequest } from './binary/request.ts';
import { ANONYMOUS } from './caller.ts';
import { type Fields, SOCKET_OPS } from './json/fields.ts';

export interface RequestBytes {
  /** 0 if it is unknown. */
  readonly kind: number;
  /** Equal for all requests of a socket that name the same lock or session, and empty if it names none. */
  readonly key: string;
  readonly bytes: Uint8Array;
}

export interface FrameFormat {
  /** Quick tests without parsing. */
  mayHavePing(frame: Uint8Array): boolean;
  mayHaveRenewal(frame: Uint8Array): boolean;
  /** Returns nothing for a malformed frame. */
  split(frame: Uint8Array): RequestBytes[];
  join(requests: readonly RequestBytes[]): Uint8Array;
}

const op = new Op();
const bufferOf = ({ buffer, byteOffset, length }: Uint8Array): Buffer =>
  Buffer.from(buffer, byteOffset, length);

const isPing = (kind: number): boolean => kind === PING;

function hasKind(frame: Uint8Array, matches: (kind: number) => boolean): boolean {
  for (let at = 0; at < frame.length; at += frame[at] | (frame[at + 1] << 8))
    if (matches(frame[at + 2])) return true;
  return false;
}

/** For frames that `countRequests` has accepted. */
export const BINARY_FRAMES: FrameFormat = {
  mayHavePing: (frame) => hasKind(frame, isPing),
  mayHaveRenewal: (frame) => hasKind(frame, isRenewal),
  split(frame) {
    // Parsing changes the bytes.
    const copy = Buffer.from(frame);
    const view = new DataView(copy.buffer, copy.byteOffset, copy.length);
    const requests: RequestBytes[] = [];
    for (let at = 0; at < frame.length;) {
      const bytes = frame.subarray(at, at + view.getUint16(at, true));
      parseRequest(copy, view, at, op, ANONYMOUS, undefined, true);
      const key = (op.bytes === copy ? copy : bufferOf(op.bytes)).toString(
        'latin1',
        op.keyAt,
        op.keyAt + op.keyLength,
      );
      requests.push({ kind: op.kind, key, bytes });
      at += bytes.length;
    }
    return requests;
  },
  join: (requests) => Buffer.concat(requests.map(({ bytes }) => bytes)),
};

const [QUOTE, BACKSLASH, COMMA, OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = Buffer.from('"\\,[]{}');
const PING_TEXT = Buffer.from('"ping"');
const RENEWAL_TEXTS = [...SOCKET_OPS].flatMap(([name, kind]) =>
  isRenewal(kind) ? Buffer.from(`"${name}"`) : [],
);

export const JSON_FRAMES: FrameFormat = {
  mayHavePing: (frame) => bufferOf(frame).includes(PING_TEXT),
  mayHaveRenewal: (frame) => RENEWAL_TEXTS.some((text) => bufferOf(frame).includes(text)),
  split(frame) {
    let value: unknown;
    try {
      value = JSON.parse(bufferOf(frame).toString());
    } catch {
      return [];
    }
    if (!Array.isArray(value)) return [describe(value, frame)];
    const elements = elementsOf(frame);
    return value.map((request, i) => describe(request, elements[i]));
  },
  join(requests) {
    const parts = requests.flatMap(({ bytes }, i) => [Uint8Array.of(i === 0 ? OPEN_ARRAY : COMMA), bytes]);
    return Buffer.concat([...parts, Uint8Array.of(CLOSE_ARRAY)]);
  },
};

function describe(request: unknown, bytes: Uint8Array): RequestBytes {
  const { op: name, name: lock, sessionId } = (request ?? {}) as Fields;
  const kind = name === 'ping' ? PING : (SOCKET_OPS.get(name as string) ?? 0);
  const session = typeof sessionId === 'string' ? String.fromCharCode(SESSION_KEY) + sessionId : '';
  return { kind, key: typeof lock === 'string' ? lock : session, bytes };
}

/** Returns the text of each element of a valid JSON array. */
function elementsOf(array: Uint8Array): Uint8Array[] {
  const elements: Uint8Array[] = [];
  let from = array.indexOf(OPEN_ARRAY) + 1;
  for (let at = from, depth = 0; depth >= 0; at++) {
    const byte = array[at];
    if (byte === QUOTE) for (at++; array[at] !== QUOTE; at++) at += Number(array[at] === BACKSLASH);
    else if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) depth++;
    else if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) depth--;
    if (depth > 0 || (depth === 0 && byte !== COMMA)) continue;
    elements.push(array.subarray(from, at));
    from = at + 1;
  }
  return elements;
}
