/** Finds the requests of a WebSocket frame without executing them, and builds frames from some of them. */
import { copyWords, partialWord, viewOf } from '../platform/byte-ranges.ts';
import { LIMITS } from '../platform/limits.ts';
import { Kind, Op, PING } from '../platform/op.ts';
import { readOptions } from './binary/options.ts';
import { parseRequest, REQUEST_LAYOUT } from './binary/request.ts';
import { ANONYMOUS } from './caller.ts';
import { type Fields, SOCKET_OPS } from './json/fields.ts';
import { scan, ScannedText } from './json/scan.ts';

/**
 * Returns the part, a small number, to which a request belongs.
 *
 * @param kind 0 if it is unknown
 * @param key computes a hash that is equal for all requests of a socket that name the same lock or session
 */
export type Sort = (kind: number, key: () => number, position: number) => number;

export interface FrameFormat {
  /** Calls `sort` for each request, in order. A malformed frame counts as one request. */
  split(frame: Uint8Array, sort: Sort): void;
  /** Builds a frame from one part of the frame that was split last, which had several. Valid until the next call. */
  join(part: number): Uint8Array;
}

/** The last frame, and the part of each of its requests. */
const source = Buffer.alloc(LIMITS.frameBytesMax);
const view = new DataView(source.buffer);
let length = 0;
const parts = new Uint8Array(LIMITS.frameBytesMax / 8);
const target = new Uint8Array(LIMITS.frameBytesMax);
const targetView = new DataView(target.buffer);
const op = new Op();
const { FIXED_BYTES, Flag, OPTIONAL_LENGTHS_BYTES } = REQUEST_LAYOUT;

/** Has 30 bits, so that V8 stores it without an allocation. */
function hashOf(bytes: DataView, from: number, end: number): number {
  let hash = 0;
  for (let at = from; at < end; at += 4) {
    const word = at + 4 <= end ? bytes.getInt32(at, true) : partialWord(bytes, at, end);
    hash = Math.imul(hash ^ word, 0x9e3779b1);
    hash = Math.imul(hash ^ (hash >>> 15), 0x85ebca6b);
  }
  return hash >>> 2;
}

/** For frames that `countRequests` has accepted. */
export const BINARY_FRAMES: FrameFormat = {
  split(frame, sort) {
    source.set(frame);
    length = frame.length;
    let at = 0;
    const key = (): number => binaryKey(source[at + 2], at, at + view.getUint16(at, true));
    for (let i = 0; at < length; at += view.getUint16(at, true), i++) parts[i] = sort(source[at + 2], key, i);
  },
  join(part) {
    let to = 0;
    for (let at = 0, size = 0, i = 0; at < length; at += size) {
      size = view.getUint16(at, true);
      if (parts[i++] === part) to = copyWords(view, at, size, targetView, to);
    }
    return target.subarray(0, to);
  },
};

function binaryKey(kind: number, at: number, end: number): number {
  if (kind >= Kind.acquire && kind <= Kind.get) {
    let nameAt = at + FIXED_BYTES[kind];
    if (source[at + 3] & Flag.optional) nameAt = readOptions(view, nameAt, end, op) + OPTIONAL_LENGTHS_BYTES;
    if (nameAt < at + FIXED_BYTES[kind] || nameAt > end) return 0;
    const nameLength = view.getUint16(at + (kind <= Kind.renew ? 12 : 8), true);
    return hashOf(view, nameAt, Math.min(end, nameAt + nameLength));
  }
  // Parsing changes the bytes, so it gets a copy.
  copyWords(view, at, end - at, targetView, 0);
  // The key of a malformed request can lie anywhere.
  parseRequest(target, targetView, 0, op, ANONYMOUS, undefined, true);
  return hashOf(
    viewOf(op.bytes),
    op.keyAt,
    Math.min(op.bytes.length, op.keyAt + Math.min(op.keyLength, end - at)),
  );
}

const [QUOTE, BACKSLASH, COMMA, OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = Buffer.from('"\\,[]{}');
const { name: NAME } = ScannedText;
const JSON_KINDS = new Map<unknown, number>([...SOCKET_OPS, ['ping', PING], ['cancel', Kind.cancel]]);
const encoder = new TextEncoder();

export const JSON_FRAMES: FrameFormat = {
  split(frame, sort) {
    source.set(frame);
    length = frame.length;
    if (scan.read(frame, true)) {
      let i = 0;
      const key = (): number => hashOf(view, scan.from(i, NAME), scan.to(i, NAME));
      for (; i < scan.count; i++) parts[i] = sort(scan.kind(i), key, i);
      return;
    }
    for (const [i, request] of parseJson().entries()) {
      const { op: name, name: lock, sessionId } = (request ?? {}) as Fields;
      parts[i] = sort(JSON_KINDS.get(name) ?? 0, () => hashOfString(lock ?? sessionId), i);
    }
  },
  join(part) {
    let to = 0;
    // Each element is copied with the bracket or comma before it.
    let from = source.indexOf(OPEN_ARRAY);
    for (let at = from + 1, depth = 0, i = 0; depth >= 0; at++) {
      const byte = source[at];
      if (byte === QUOTE) for (at++; source[at] !== QUOTE; at++) at += Number(source[at] === BACKSLASH);
      else if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) depth++;
      else if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) depth--;
      if (depth > 0 || (depth === 0 && byte !== COMMA)) continue;
      if (parts[i++] === part) to = copyWords(view, from, at - from, targetView, to);
      from = at;
    }
    target[0] = OPEN_ARRAY;
    target[to] = CLOSE_ARRAY;
    return target.subarray(0, to + 1);
  },
};

function parseJson(): unknown[] {
  try {
    const value: unknown = JSON.parse(source.toString('utf8', 0, length));
    return Array.isArray(value) && value.length > 0 && value.length <= LIMITS.frameRequestsMax
      ? value
      : [value];
  } catch {
    return [null];
  }
}

function hashOfString(value: unknown): number {
  return typeof value === 'string' ? hashOf(targetView, 0, encoder.encodeInto(value, target).written) : 0;
}
