/**
 * Encodes and decodes responses in the public binary format (docs/reference/protocol.md). Workers write
 * them, binary sockets send them unchanged, and JSON responses are rendered from them.
 *
 * A request gets exactly one final response. Responses with a status below 200 are events: some precede
 * the final response (queued, changed, released), others belong to no request (lost, contended).
 *
 *   response := size:u32 id:u32 status:u16 code:u8 sections:u8 section* permits?      little-endian
 *     1 claim   := fencingToken:u64 ttlMs:u32 waitedMs:u32 expiresInMs:u32
 *     2 token   := length:u8 bytes
 *     4 labels  := mode:u8 limit:u16 ownerLength:u16 owner sessionLength:u8 session
 *     8 holder  := expiresInMs:u32 fencingToken:u64 mode:u8 ownerLength:u16 owner
 *    16 queue   := queueLength:u32 retryAfterMs:u32
 *    32 state   := held:u8 mode:u8 limit:u16 queueLength:u32 revision:u64 holders:u16 entry*
 *       entry   := expiresInMs:u32 fencingToken:u64 mode:u8 ownerLength:u16 metadataLength:u16 owner metadata
 *    64 verdict := current:u8 fencingToken:u64 expiresInMs:u32
 *   128 detail  := length:u16 utf8          in a response with a code
 *       delay   := 4:u32 delayLeftMs:u32    after a state, while a lock delay runs
 *       aged    := 8:u32 delayLeftMs:u32 ageMs:u32    after a state that is up to ageMs old
 *       waiting := length:u32 delayLeftMs:u32 json    after a state: its waiters, as JSON members
 *       page    := length:u32 bytes         in other responses without a code: page.ts, internal
 *   permits  := value:u16*                  one for `labels`, for `holder`, or for each entry of `state`
 *
 * The sections are in this order; `sections` is the sum of the numbers of those present. `permits` is
 * present only if a value is not 1. It comes last and has no bit, so clients that don't know it skip it.
 */
import { LIMITS } from '../../platform/limits.ts';
import { Mode } from '../../platform/op.ts';
import {
  copyBytes,
  flagAt,
  type GrowingBytes,
  integerAt,
  need,
  ProtocolError,
  writeU64,
  type ByteSource,
} from '../bytes.ts';

export const Section = {
  claim: 1,
  token: 2,
  labels: 4,
  holder: 8,
  queue: 16,
  state: 32,
  verdict: 64,
  detail: 128,
} as const;

/** The sections of the responses that may have a trailer: to a ping, and to the renewal of a session or its stubs. */
const HAVE_TRAILERS: readonly number[] = [
  Section.token | Section.detail,
  Section.token | Section.queue | Section.detail,
  Section.claim,
  Section.claim | Section.queue,
  Section.queue | Section.detail,
];

/** Statuses of events. */
export const Event = {
  /** The request is waiting. `queueLength` is its position in the queue, where 1 is next. */
  queued: 100,
  /** The watched lock changed; the state is what a get would return now. */
  changed: 101,
  /**
   * The claim with the token in `token` is lost; `detail` is the name of its lock. This
   * event and the next three belong to no request.
   */
  expired: 102,
  forced: 103,
  sessionEnded: 104,
  /** A client began to wait for the lock whose name is in `detail`. */
  contended: 105,
  /** The client should move to a process with fewer sockets than `queueLength`. It belongs to no request. */
  move: 106,
  /** For direct routing: `detail` has the slots of this process, as JSON. */
  routes: 107,
  /** An early release has been decided, but not committed. It has the id of that request. */
  released: 108,
} as const;
/** The lowest status of a final response. Final statuses mean the same as in HTTP. */
export const FINAL_STATUS_MIN = 200;
/** The success of a release that has had the event `released`. A client's socket sends it as 204, without hurry. */
export const CONFIRMED_STATUS = 299;

export const RESPONSE_HEAD_BYTES = 12;

/**
 * Offsets, from the start of a response, of the fields that are read without parsing it and of the
 * times that are filled in when it is sent.
 */
export const RESPONSE_ID_AT = 4;
export const RESPONSE_STATUS_AT = 8;
export const RESPONSE_CODE_AT = 10;
export const CLAIM_WAITED_AT = 24;
export const CLAIM_EXPIRES_AT = 28;
/** Offsets of `expiresInMs` when the first section is `holder`, `state` (first entry) or `verdict`. */
export const HOLDER_EXPIRES_AT = 12;
export const STATE_HOLDER_EXPIRES_AT = 30;
export const VERDICT_EXPIRES_AT = 21;

/** Offset of the revision when the first section is `state`. */
export const STATE_REVISION_AT = 20;

/** Size of all sections together, without strings. */
const FIXED_BYTES = 122;
/** Size of a state section without its entries, and of an entry without its strings. */
export const STATE_HEAD_BYTES = 18;
export const CLAIM_ENTRY_BYTES = 17;
/** Size of a `delay`. */
const DELAY_BYTES = 8;
/** Size of one value of `permits`. */
export const PERMITS_BYTES = 2;

export { GrowingBytes as ResponseBytes } from '../bytes.ts';

const EMPTY = new Uint8Array(0);

/**
 * The fields of one response. The object is reused, and only the fields of the sections listed in
 * `sections` are valid. Each string is a buffer, an offset and a length.
 *
 * `claim`, `holder`, `verdict` and the entries of `state` share the fields fencingToken, expiresInMs,
 * mode and owner, because no response has two of these sections.
 */
export class OpResponse {
  id = 0;
  /** The HTTP status. */
  status = 0;
  /** Number of the error code (errors.ts); 0 = none. */
  code = 0;
  sections = 0;

  fencingToken = 0;
  ttlMs = 0;
  waitedMs = 0;
  expiresInMs = 0;
  mode = 0;
  limit = 0;
  /** The permits of the claim in `labels` or `holder`, or of the first holder in `state`. */
  permits = 1;
  /** Offset of `permits` in the buffer that was last read; 0 = every claim has one permit. */
  permitsAt = 0;
  /** Offset of the trailer (trailers.ts) in the buffer that was last read; 0 = none. */
  trailerAt = 0;
  queueLength = 0;
  retryAfterMs = 0;
  revision = 0;
  current = false;
  /**
   * Number of holders in a state. writeResponse writes at most one of them, addClaimEntry adds
   * more, and readClaimEntry reads them one at a time.
   */
  holderCount = 0;
  /** Offset of the first entry in the buffer that was last written or read. */
  entriesAt = 0;

  tokenBytes: Uint8Array = EMPTY;
  tokenAt = 0;
  tokenLength = 0;
  ownerBytes: Uint8Array = EMPTY;
  ownerAt = 0;
  ownerLength = 0;
  sessionBytes: Uint8Array = EMPTY;
  sessionAt = 0;
  sessionLength = 0;
  metadataBytes: Uint8Array = EMPTY;
  metadataAt = 0;
  metadataLength = 0;
  /** The detail of an error, or a page of a listing. */
  detailBytes: Uint8Array = EMPTY;
  detailAt = 0;
  detailLength = 0;
}

/** Appends the response; returns the offset where it begins. */
export function writeResponse(out: GrowingBytes, response: OpResponse): number {
  const { sections } = response;
  let strings = 0;
  if (sections & Section.token) strings += response.tokenLength;
  if (sections & (Section.labels | Section.holder | Section.state)) strings += response.ownerLength;
  if (sections & Section.labels) strings += response.sessionLength;
  if (sections & Section.state) strings += response.metadataLength;
  if (sections & Section.detail) strings += response.detailLength;
  out.ensure(FIXED_BYTES + strings);
  const { view } = out;
  const start = writeHead(out, response, sections);
  let at = start + RESPONSE_HEAD_BYTES;
  if (sections & Section.claim) {
    writeU64(view, at, response.fencingToken);
    view.setUint32(at + 8, response.ttlMs, true);
    view.setUint32(at + 12, response.waitedMs, true);
    view.setUint32(at + 16, response.expiresInMs, true);
    at += 20;
  }
  if (sections & Section.token) {
    view.setUint8(at, response.tokenLength);
    at = copyBytes(response.tokenBytes, response.tokenAt, response.tokenLength, out.bytes, at + 1);
  }
  if (sections & Section.labels) at = writeLabels(out, at, response);
  if (sections & Section.holder) at = writeHolder(out, at, response);
  if (sections & Section.queue) {
    view.setUint32(at, response.queueLength, true);
    view.setUint32(at + 4, response.retryAfterMs, true);
    at += 8;
  }
  if (sections & Section.state) at = writeState(out, at, response);
  if (sections & Section.verdict) {
    view.setUint8(at, response.current ? 1 : 0);
    writeU64(view, at + 1, response.fencingToken);
    view.setUint32(at + 9, response.expiresInMs, true);
    at += 13;
  }
  if (sections & Section.detail) at = writeDetail(out, at, response);
  if (response.permits > 1 && semaphoreClaims(response) > 0) {
    view.setUint16(at, response.permits, true);
    at += PERMITS_BYTES;
  }
  view.setUint32(start, at - start, true);
  out.length = at;
  return start;
}

/** The number of values in the response's `permits`, if it has them. */
function semaphoreClaims({ mode, sections, holderCount }: OpResponse): number {
  if (mode !== Mode.semaphore) return 0;
  if (sections & Section.state) return holderCount;
  return sections & (Section.labels | Section.holder) ? 1 : 0;
}

/** Appends the permits of one holder of a state. Call it for all holders or none, after the last section. */
export function addPermits(out: GrowingBytes, permits: number): void {
  out.ensure(PERMITS_BYTES);
  out.view.setUint16(out.length, permits, true);
  out.length += PERMITS_BYTES;
}

/** The permits of the `index`th holder of the state that was last read from `source`. */
export function permitsOfEntry({ view }: ByteSource, { permitsAt }: OpResponse, index: number): number {
  return permitsAt === 0 ? 1 : view.getUint16(permitsAt + index * PERMITS_BYTES, true);
}

function writeHead({ view, length }: GrowingBytes, response: OpResponse, sections: number): number {
  view.setUint32(length + RESPONSE_ID_AT, response.id, true);
  view.setUint16(length + RESPONSE_STATUS_AT, response.status, true);
  view.setUint8(length + 10, response.code);
  view.setUint8(length + 11, sections);
  return length;
}

function writeLabels({ bytes, view }: GrowingBytes, start: number, response: OpResponse): number {
  view.setUint8(start, response.mode);
  view.setUint16(start + 1, response.limit, true);
  view.setUint16(start + 3, response.ownerLength, true);
  const at = copyBytes(response.ownerBytes, response.ownerAt, response.ownerLength, bytes, start + 5);
  view.setUint8(at, response.sessionLength);
  return copyBytes(response.sessionBytes, response.sessionAt, response.sessionLength, bytes, at + 1);
}

function writeHolder({ bytes, view }: GrowingBytes, at: number, response: OpResponse): number {
  view.setUint32(at, response.expiresInMs, true);
  writeU64(view, at + 4, response.fencingToken);
  view.setUint8(at + 12, response.mode);
  view.setUint16(at + 13, response.ownerLength, true);
  return copyBytes(response.ownerBytes, response.ownerAt, response.ownerLength, bytes, at + 15);
}

/**
 * Begins a response whose only section is the state of a lock with any number of holders. Call
 * addClaimEntry `response.holderCount` times, then endResponse. Returns the offset of the response.
 */
export function beginStateResponse(out: GrowingBytes, response: OpResponse): number {
  out.ensure(RESPONSE_HEAD_BYTES + STATE_HEAD_BYTES);
  const start = writeHead(out, response, Section.state);
  out.length = writeStateHead(out, start + RESPONSE_HEAD_BYTES, response);
  response.entriesAt = out.length;
  return start;
}

/**
 * Appends one holder and returns the offset of its entry. Omits the metadata once the entries exceed
 * their size limit.
 */
export function addClaimEntry(out: GrowingBytes, response: OpResponse): number {
  out.ensure(CLAIM_ENTRY_BYTES + response.ownerLength + response.metadataLength);
  const entry = out.length;
  const isLong = entry - response.entriesAt >= LIMITS.stateEntriesBytesMax;
  out.length = writeEntry(out, entry, response, isLong ? 0 : response.metadataLength);
  return entry;
}

/** Offset of an entry's `expiresInMs`, which is filled in when the response is sent. */
export function entryExpiresAt(entry: number): number {
  return entry;
}

/** Appends the remaining lock delay after the last entry of the state that began at `start`. */
export function addDelay(out: GrowingBytes, start: number, delayLeftMs: number): void {
  out.ensure(DELAY_BYTES);
  const { view, length } = out;
  view.setUint8(start + 11, Section.state | Section.detail);
  view.setUint32(length, DELAY_BYTES - 4, true);
  view.setUint32(length + 4, delayLeftMs, true);
  out.length += DELAY_BYTES;
}

/** Reads the remaining lock delay from a response with a state; 0 = none. */
export function readDelay({ sections, detailBytes, detailAt, detailLength }: OpResponse): number {
  if ((sections & Section.state) === 0 || (sections & Section.detail) === 0) return 0;
  return detailLength < 4
    ? 0
    : new DataView(detailBytes.buffer, detailBytes.byteOffset).getUint32(detailAt, true);
}

/**
 * Appends the remaining lock delay (0 if none) and the JSON members in `text` after the last entry of
 * the state that began at `start`.
 */
export function addWaiting(out: GrowingBytes, start: number, delayLeftMs: number, text: Uint8Array): void {
  out.ensure(DELAY_BYTES + text.length);
  addDelay(out, start, delayLeftMs);
  const { view, bytes, length } = out;
  view.setUint32(length - DELAY_BYTES, DELAY_BYTES - 4 + text.length, true);
  bytes.set(text, length);
  out.length += text.length;
}

/** Offset of the JSON that `addWaiting` writes, within the detail of a state response. */
export const WAITERS_JSON_AT = 4;
/** A state's detail contains that JSON only if it is longer than this many bytes. */
export const WAITERS_JSON_FROM = 8;

/** Ends the response that began at `start`; returns `start`. */
export function endResponse(out: GrowingBytes, start: number): number {
  out.view.setUint32(start, out.length - start, true);
  return start;
}

/**
 * Writes a state section with at most one holder at `at`; returns its end. The caller
 * has reserved the space.
 */
export function writeState(out: GrowingBytes, at: number, response: OpResponse): number {
  const entry = writeStateHead(out, at, response);
  return response.holderCount === 0 ? entry : writeEntry(out, entry, response, response.metadataLength);
}

export function writeStateHead({ view }: GrowingBytes, at: number, response: OpResponse): number {
  view.setUint8(at, response.holderCount > 0 ? 1 : 0);
  view.setUint8(at + 1, response.mode);
  view.setUint16(at + 2, response.limit, true);
  view.setUint32(at + 4, response.queueLength, true);
  writeU64(view, at + 8, response.revision);
  view.setUint16(at + 16, response.holderCount, true);
  return at + STATE_HEAD_BYTES;
}

function writeEntry(out: GrowingBytes, at: number, response: OpResponse, metadataLength: number): number {
  const { bytes, view } = out;
  view.setUint32(at, response.expiresInMs, true);
  writeU64(view, at + 4, response.fencingToken);
  view.setUint8(at + 12, response.mode);
  view.setUint16(at + 13, response.ownerLength, true);
  view.setUint16(at + 15, metadataLength, true);
  const end = copyBytes(
    response.ownerBytes,
    response.ownerAt,
    response.ownerLength,
    bytes,
    at + CLAIM_ENTRY_BYTES,
  );
  return copyBytes(response.metadataBytes, response.metadataAt, metadataLength, bytes, end);
}

function writeDetail({ bytes, view }: GrowingBytes, at: number, response: OpResponse): number {
  const { detailAt, detailLength } = response;
  let to = at + 4;
  if (response.code === 0) {
    view.setUint32(at, detailLength, true);
  } else {
    view.setUint16(at, detailLength, true);
    to = at + 2;
  }
  bytes.set(response.detailBytes.subarray(detailAt, detailAt + detailLength), to);
  return to + detailLength;
}

/**
 * Reads the response at `at` into `response`; returns the offset of the next one.
 *
 * @throws ProtocolError when the bytes are not exactly one response of the size in its
 * head
 */
export function readResponse(source: ByteSource, at: number, response: OpResponse): number {
  const { view, bytes } = source;
  if (at + RESPONSE_HEAD_BYTES > source.length) throw new ProtocolError(`response at ${at}: incomplete head`);
  const size = view.getUint32(at, true);
  const end = at + size;
  if (size < RESPONSE_HEAD_BYTES || end > source.length) {
    throw new ProtocolError(`response at ${at}: size ${size} with ${source.length - at} bytes left`);
  }
  response.id = view.getUint32(at + 4, true);
  response.status = view.getUint16(at + 8, true);
  response.code = view.getUint8(at + 10);
  const sections = view.getUint8(at + 11);
  response.sections = sections;
  let next = at + RESPONSE_HEAD_BYTES;
  if (sections & Section.claim) {
    const from = next;
    next = need(from, 20, end);
    response.fencingToken = integerAt(view, from);
    response.ttlMs = view.getUint32(from + 8, true);
    response.waitedMs = view.getUint32(from + 12, true);
    response.expiresInMs = view.getUint32(from + 16, true);
  }
  if (sections & Section.token) {
    response.tokenBytes = bytes;
    response.tokenAt = need(next, 1, end);
    response.tokenLength = view.getUint8(next);
    next = need(response.tokenAt, response.tokenLength, end);
  }
  // Sessions are rendered with an optional owner, so none may remain from an earlier response.
  response.ownerLength = 0;
  if (sections & Section.labels) next = readLabels(source, next, end, response);
  if (sections & Section.holder) next = readHolder(source, next, end, response);
  if (sections & Section.queue) {
    const from = next;
    next = need(from, 8, end);
    response.queueLength = view.getUint32(from, true);
    response.retryAfterMs = view.getUint32(from + 4, true);
  }
  if (sections & Section.state) next = readState(source, next, end, response);
  if (sections & Section.verdict) {
    const from = next;
    next = need(from, 13, end);
    response.current = flagAt(view, from);
    response.fencingToken = integerAt(view, from + 1);
    response.expiresInMs = view.getUint32(from + 9, true);
  }
  if (sections & Section.detail) next = readDetail(source, next, end, response);
  response.permits = 1;
  response.permitsAt = 0;
  response.trailerAt = 0;
  if (next === end) return end;
  if (HAVE_TRAILERS.includes(sections) && (end - next) % 8 === (sections & Section.token ? 0 : 2)) {
    response.trailerAt = next;
    return end;
  }
  if (end - next !== semaphoreClaims(response) * PERMITS_BYTES)
    throw new ProtocolError(`response at ${at}: ${end - next} bytes after its last section`);
  response.permits = view.getUint16(next, true);
  response.permitsAt = next;
  return end;
}

function readLabels({ bytes, view }: ByteSource, from: number, end: number, response: OpResponse): number {
  response.ownerBytes = bytes;
  response.sessionBytes = bytes;
  response.ownerAt = need(from, 5, end);
  response.mode = modeAt(view, from);
  response.limit = view.getUint16(from + 1, true);
  response.ownerLength = view.getUint16(from + 3, true);
  const at = need(response.ownerAt, response.ownerLength, end);
  response.sessionAt = need(at, 1, end);
  response.sessionLength = view.getUint8(at);
  return need(response.sessionAt, response.sessionLength, end);
}

function readHolder({ bytes, view }: ByteSource, from: number, end: number, response: OpResponse): number {
  response.ownerBytes = bytes;
  response.ownerAt = need(from, 15, end);
  response.expiresInMs = view.getUint32(from, true);
  response.fencingToken = integerAt(view, from + 4);
  response.mode = modeAt(view, from + 12);
  response.ownerLength = view.getUint16(from + 13, true);
  return need(response.ownerAt, response.ownerLength, end);
}

/**
 * Reads the fields and the first entry of the state section at `from` into `response`. Returns the end
 * of the section, which is at most `end`.
 */
export function readState(source: ByteSource, from: number, end: number, response: OpResponse): number {
  const { view } = source;
  response.entriesAt = need(from, STATE_HEAD_BYTES, end);
  const held = flagAt(view, from);
  response.mode = modeAt(view, from + 1);
  response.limit = view.getUint16(from + 2, true);
  response.queueLength = view.getUint32(from + 4, true);
  response.revision = integerAt(view, from + 8);
  response.holderCount = view.getUint16(from + 16, true);
  if (held !== response.holderCount > 0)
    throw new ProtocolError(`state at ${from}: held does not match the number of holders`);
  let next = response.entriesAt;
  for (let i = 0; i < response.holderCount; i++) next = readClaimEntry(source, next, end, response);
  if (response.holderCount > 1) readClaimEntry(source, response.entriesAt, end, response);
  return next;
}

/** Reads one holder of a state; returns the offset of the next one. */
export function readClaimEntry(
  { bytes, view }: ByteSource,
  from: number,
  end: number,
  response: OpResponse,
): number {
  response.ownerBytes = bytes;
  response.metadataBytes = bytes;
  response.ownerAt = need(from, CLAIM_ENTRY_BYTES, end);
  response.expiresInMs = view.getUint32(from, true);
  response.fencingToken = integerAt(view, from + 4);
  response.mode = modeAt(view, from + 12);
  response.ownerLength = view.getUint16(from + 13, true);
  response.metadataLength = view.getUint16(from + 15, true);
  response.metadataAt = need(response.ownerAt, response.ownerLength, end);
  return need(response.metadataAt, response.metadataLength, end);
}

function readDetail({ bytes, view }: ByteSource, from: number, end: number, response: OpResponse): number {
  const lengthBytes = response.code === 0 ? 4 : 2;
  response.detailBytes = bytes;
  response.detailAt = need(from, lengthBytes, end);
  response.detailLength = response.code === 0 ? view.getUint32(from, true) : view.getUint16(from, true);
  return need(response.detailAt, response.detailLength, end);
}

function modeAt(view: DataView, at: number): number {
  const mode = view.getUint8(at);
  if (mode > 2) throw new ProtocolError(`invalid mode ${mode} at ${at}`);
  return mode;
}
