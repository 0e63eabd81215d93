/**
 * Encodes and decodes answers in the public binary format (docs/reference/protocol.md). Lanes
 * write them, binary sockets send them unchanged, and the JSON answers are rendered from
 * them.
 *
 * A request gets one final answer. Answers with a status below 200 are events: some come
 * before the final answer (queued, changed), others belong to no request (lost,
 * contended).
 *
 *   answer  := size:u32 id:u32 status:u16 code:u8 sections:u8 section*      little-endian
 *     1 claim   := fencingToken:u64 ttlMs:u32 waitedMs:u32 expiresInMs:u32
 *     2 token   := length:u8 bytes
 *     4 labels  := mode:u8 limit:u16 ownerLength:u16 owner sessionLength:u8 session
 *     8 holder  := expiresInMs:u32 fencingToken:u64 mode:u8 ownerLength:u16 owner
 *    16 queue   := queueLength:u32 retryAfterMs:u32
 *    32 state   := held:u8 mode:u8 limit:u16 queueLength:u32 revision:u64 holders:u16 place*
 *       place   := expiresInMs:u32 fencingToken:u64 mode:u8 ownerLength:u16 metadataLength:u16 owner metadata
 *    64 verdict := current:u8 fencingToken:u64 expiresInMs:u32
 *   128 detail  := length:u16 utf8          in an answer with a code
 *       delay   := 4:u32 delayLeftMs:u32    after a state, while a lock delay runs
 *       aged    := 8:u32 delayLeftMs:u32 ageMs:u32    after a state that is up to ageMs old
 *       waiting := length:u32 delayLeftMs:u32 text    after a state: more about it, as members of a JSON object
 *       page    := length:u32 bytes         in other answers without a code: page.ts, internal
 *
 * The sections are in this order; `sections` is the sum of the numbers of those present.
 */
import { LIMITS } from '../../platform/limits.ts';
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

/** Statuses of events. */
export const Event = {
  /** The request is waiting; queueLength: its place in the queue, 1 = next. */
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
  /** Somebody began to wait for the lock whose name is in `detail`. */
  contended: 105,
} as const;
/** From here on, a status is that of a final answer, with the same meaning as in HTTP. */
export const FINAL_STATUS_MIN = 200;

export const ANSWER_HEAD_BYTES = 12;

/**
 * Offsets from the start of an answer: fields that are read without parsing it, and
 * times that are filled in when it is sent.
 */
export const ANSWER_ID_AT = 4;
export const ANSWER_STATUS_AT = 8;
export const ANSWER_CODE_AT = 10;
export const CLAIM_WAITED_AT = 24;
export const CLAIM_EXPIRES_AT = 28;
/** In answers whose first section is `holder`, `state` (its first place) or `verdict`. */
export const HOLDER_EXPIRES_AT = 12;
export const STATE_HOLDER_EXPIRES_AT = 30;
export const VERDICT_EXPIRES_AT = 21;

/** In answers whose first section is `state`. */
export const STATE_REVISION_AT = 20;

/** Size of all sections together, without texts. */
const FIXED_BYTES = 120;
/** Size of a state section without its places, and of a place without its texts. */
export const STATE_HEAD_BYTES = 18;
export const PLACE_BYTES = 17;
/** Size of a `delay`. */
const DELAY_BYTES = 8;

export { GrowingBytes as AnswerBytes } from '../bytes.ts';

const EMPTY = new Uint8Array(0);

/**
 * The fields of one answer. One object is reused for many answers. Only the fields of
 * the sections in `sections` are valid. Texts are offsets and lengths in any buffer.
 *
 * `claim`, `holder`, `verdict` and each place of `state` share the fields fencingToken,
 * expiresInMs, mode and owner, because no answer has two of them.
 */
export class Answer {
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
  queueLength = 0;
  retryAfterMs = 0;
  revision = 0;
  current = false;
  /**
   * Number of holders in a state. writeAnswer writes at most one of them, addPlace adds
   * more, and readPlace reads them one at a time.
   */
  holderCount = 0;
  /** Offset of the first place, in the bytes that were written or read last. */
  placesAt = 0;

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

/** Appends the answer; returns the offset where it begins. */
export function writeAnswer(out: GrowingBytes, answer: Answer): number {
  const { sections } = answer;
  let texts = 0;
  if (sections & Section.token) texts += answer.tokenLength;
  if (sections & (Section.labels | Section.holder | Section.state)) texts += answer.ownerLength;
  if (sections & Section.labels) texts += answer.sessionLength;
  if (sections & Section.state) texts += answer.metadataLength;
  if (sections & Section.detail) texts += answer.detailLength;
  out.ensure(FIXED_BYTES + texts);
  const { view } = out;
  const start = writeHead(out, answer, sections);
  let at = start + ANSWER_HEAD_BYTES;
  if (sections & Section.claim) {
    writeU64(view, at, answer.fencingToken);
    view.setUint32(at + 8, answer.ttlMs, true);
    view.setUint32(at + 12, answer.waitedMs, true);
    view.setUint32(at + 16, answer.expiresInMs, true);
    at += 20;
  }
  if (sections & Section.token) {
    view.setUint8(at, answer.tokenLength);
    at = copyBytes(answer.tokenBytes, answer.tokenAt, answer.tokenLength, out.bytes, at + 1);
  }
  if (sections & Section.labels) at = writeLabels(out, at, answer);
  if (sections & Section.holder) at = writeHolder(out, at, answer);
  if (sections & Section.queue) {
    view.setUint32(at, answer.queueLength, true);
    view.setUint32(at + 4, answer.retryAfterMs, true);
    at += 8;
  }
  if (sections & Section.state) at = writeState(out, at, answer);
  if (sections & Section.verdict) {
    view.setUint8(at, answer.current ? 1 : 0);
    writeU64(view, at + 1, answer.fencingToken);
    view.setUint32(at + 9, answer.expiresInMs, true);
    at += 13;
  }
  if (sections & Section.detail) at = writeDetail(out, at, answer);
  view.setUint32(start, at - start, true);
  out.length = at;
  return start;
}

function writeHead({ view, length }: GrowingBytes, answer: Answer, sections: number): number {
  view.setUint32(length + ANSWER_ID_AT, answer.id, true);
  view.setUint16(length + ANSWER_STATUS_AT, answer.status, true);
  view.setUint8(length + 10, answer.code);
  view.setUint8(length + 11, sections);
  return length;
}

function writeLabels({ bytes, view }: GrowingBytes, start: number, answer: Answer): number {
  view.setUint8(start, answer.mode);
  view.setUint16(start + 1, answer.limit, true);
  view.setUint16(start + 3, answer.ownerLength, true);
  const at = copyBytes(answer.ownerBytes, answer.ownerAt, answer.ownerLength, bytes, start + 5);
  view.setUint8(at, answer.sessionLength);
  return copyBytes(answer.sessionBytes, answer.sessionAt, answer.sessionLength, bytes, at + 1);
}

function writeHolder({ bytes, view }: GrowingBytes, at: number, answer: Answer): number {
  view.setUint32(at, answer.expiresInMs, true);
  writeU64(view, at + 4, answer.fencingToken);
  view.setUint8(at + 12, answer.mode);
  view.setUint16(at + 13, answer.ownerLength, true);
  return copyBytes(answer.ownerBytes, answer.ownerAt, answer.ownerLength, bytes, at + 15);
}

/**
 * Begins an answer whose only section is the state of a lock with any number of holders.
 * Call addPlace for each of `answer.holderCount`, then endAnswer. Returns the offset of
 * the answer.
 */
export function beginStateAnswer(out: GrowingBytes, answer: Answer): number {
  out.ensure(ANSWER_HEAD_BYTES + STATE_HEAD_BYTES);
  const start = writeHead(out, answer, Section.state);
  out.length = writeStateHead(out, start + ANSWER_HEAD_BYTES, answer);
  answer.placesAt = out.length;
  return start;
}

/**
 * Appends one holder; returns the offset of its place. Leaves out its metadata once the
 * places exceed their size limit.
 */
export function addPlace(out: GrowingBytes, answer: Answer): number {
  out.ensure(PLACE_BYTES + answer.ownerLength + answer.metadataLength);
  const place = out.length;
  const isLong = place - answer.placesAt >= LIMITS.statePlacesBytesMax;
  out.length = writePlace(out, place, answer, isLong ? 0 : answer.metadataLength);
  return place;
}

/** Offset of `expiresInMs` in the place at `place`, which is filled in when the answer is sent. */
export function placeExpiresAt(place: number): number {
  return place;
}

/** Appends the remaining lock delay after the last place of the state that began at `start`. */
export function addDelay(out: GrowingBytes, start: number, delayLeftMs: number): void {
  out.ensure(DELAY_BYTES);
  const { view, length } = out;
  view.setUint8(start + 11, Section.state | Section.detail);
  view.setUint32(length, DELAY_BYTES - 4, true);
  view.setUint32(length + 4, delayLeftMs, true);
  out.length += DELAY_BYTES;
}

/** Reads the remaining lock delay from an answer with a state; 0 = none. */
export function readDelay({ sections, detailBytes, detailAt, detailLength }: Answer): number {
  if ((sections & Section.state) === 0 || (sections & Section.detail) === 0) return 0;
  return detailLength < 4
    ? 0
    : new DataView(detailBytes.buffer, detailBytes.byteOffset).getUint32(detailAt, true);
}

/** Appends the remaining lock delay, 0 = none, and `text` after the last place of the state that began at `start`. */
export function addWaiting(out: GrowingBytes, start: number, delayLeftMs: number, text: Uint8Array): void {
  out.ensure(DELAY_BYTES + text.length);
  addDelay(out, start, delayLeftMs);
  const { view, bytes, length } = out;
  view.setUint32(length - DELAY_BYTES, DELAY_BYTES - 4 + text.length, true);
  bytes.set(text, length);
  out.length += text.length;
}

/** Where the text of `addWaiting` begins in the detail of an answer with a state. */
export const WAITING_TEXT_AT = 4;
/** Details of states up to this size have no such text. */
export const WAITING_TEXT_FROM = 8;

/** Ends the answer that began at `start`; returns `start`. */
export function endAnswer(out: GrowingBytes, start: number): number {
  out.view.setUint32(start, out.length - start, true);
  return start;
}

/**
 * Writes a state section with at most one holder at `at`; returns its end. The caller
 * has reserved the space.
 */
export function writeState(out: GrowingBytes, at: number, answer: Answer): number {
  const place = writeStateHead(out, at, answer);
  return answer.holderCount === 0 ? place : writePlace(out, place, answer, answer.metadataLength);
}

export function writeStateHead({ view }: GrowingBytes, at: number, answer: Answer): number {
  view.setUint8(at, answer.holderCount > 0 ? 1 : 0);
  view.setUint8(at + 1, answer.mode);
  view.setUint16(at + 2, answer.limit, true);
  view.setUint32(at + 4, answer.queueLength, true);
  writeU64(view, at + 8, answer.revision);
  view.setUint16(at + 16, answer.holderCount, true);
  return at + STATE_HEAD_BYTES;
}

function writePlace(out: GrowingBytes, at: number, answer: Answer, metadataLength: number): number {
  const { bytes, view } = out;
  view.setUint32(at, answer.expiresInMs, true);
  writeU64(view, at + 4, answer.fencingToken);
  view.setUint8(at + 12, answer.mode);
  view.setUint16(at + 13, answer.ownerLength, true);
  view.setUint16(at + 15, metadataLength, true);
  const end = copyBytes(answer.ownerBytes, answer.ownerAt, answer.ownerLength, bytes, at + PLACE_BYTES);
  return copyBytes(answer.metadataBytes, answer.metadataAt, metadataLength, bytes, end);
}

function writeDetail({ bytes, view }: GrowingBytes, at: number, answer: Answer): number {
  const { detailAt, detailLength } = answer;
  let to = at + 4;
  if (answer.code === 0) {
    view.setUint32(at, detailLength, true);
  } else {
    view.setUint16(at, detailLength, true);
    to = at + 2;
  }
  bytes.set(answer.detailBytes.subarray(detailAt, detailAt + detailLength), to);
  return to + detailLength;
}

/**
 * Reads the answer at `at` into `answer`; returns the offset of the next one.
 *
 * @throws ProtocolError when the bytes are not exactly one answer of the size in its
 * head
 */
export function readAnswer(source: ByteSource, at: number, answer: Answer): number {
  const { view, bytes } = source;
  if (at + ANSWER_HEAD_BYTES > source.length) throw new ProtocolError(`answer at ${at}: incomplete head`);
  const size = view.getUint32(at, true);
  const end = at + size;
  if (size < ANSWER_HEAD_BYTES || end > source.length) {
    throw new ProtocolError(`answer at ${at}: size ${size} with ${source.length - at} bytes left`);
  }
  answer.id = view.getUint32(at + 4, true);
  answer.status = view.getUint16(at + 8, true);
  answer.code = view.getUint8(at + 10);
  const sections = view.getUint8(at + 11);
  answer.sections = sections;
  let next = at + ANSWER_HEAD_BYTES;
  if (sections & Section.claim) {
    const from = next;
    next = need(from, 20, end);
    answer.fencingToken = integerAt(view, from);
    answer.ttlMs = view.getUint32(from + 8, true);
    answer.waitedMs = view.getUint32(from + 12, true);
    answer.expiresInMs = view.getUint32(from + 16, true);
  }
  if (sections & Section.token) {
    answer.tokenBytes = bytes;
    answer.tokenAt = need(next, 1, end);
    answer.tokenLength = view.getUint8(next);
    next = need(answer.tokenAt, answer.tokenLength, end);
  }
  if (sections & Section.labels) next = readLabels(source, next, end, answer);
  if (sections & Section.holder) next = readHolder(source, next, end, answer);
  if (sections & Section.queue) {
    const from = next;
    next = need(from, 8, end);
    answer.queueLength = view.getUint32(from, true);
    answer.retryAfterMs = view.getUint32(from + 4, true);
  }
  if (sections & Section.state) next = readState(source, next, end, answer);
  if (sections & Section.verdict) {
    const from = next;
    next = need(from, 13, end);
    answer.current = flagAt(view, from);
    answer.fencingToken = integerAt(view, from + 1);
    answer.expiresInMs = view.getUint32(from + 9, true);
  }
  if (sections & Section.detail) next = readDetail(source, next, end, answer);
  if (next !== end) throw new ProtocolError(`answer at ${at}: ${end - next} bytes after its last section`);
  return end;
}

function readLabels({ bytes, view }: ByteSource, from: number, end: number, answer: Answer): number {
  answer.ownerBytes = bytes;
  answer.sessionBytes = bytes;
  answer.ownerAt = need(from, 5, end);
  answer.mode = modeAt(view, from);
  answer.limit = view.getUint16(from + 1, true);
  answer.ownerLength = view.getUint16(from + 3, true);
  const at = need(answer.ownerAt, answer.ownerLength, end);
  answer.sessionAt = need(at, 1, end);
  answer.sessionLength = view.getUint8(at);
  return need(answer.sessionAt, answer.sessionLength, end);
}

function readHolder({ bytes, view }: ByteSource, from: number, end: number, answer: Answer): number {
  answer.ownerBytes = bytes;
  answer.ownerAt = need(from, 15, end);
  answer.expiresInMs = view.getUint32(from, true);
  answer.fencingToken = integerAt(view, from + 4);
  answer.mode = modeAt(view, from + 12);
  answer.ownerLength = view.getUint16(from + 13, true);
  return need(answer.ownerAt, answer.ownerLength, end);
}

/**
 * Reads the fields and the first place of the state section at `from` into `answer`.
 * Returns the end of the section, which is at most `end`.
 */
export function readState(source: ByteSource, from: number, end: number, answer: Answer): number {
  const { view } = source;
  answer.placesAt = need(from, STATE_HEAD_BYTES, end);
  const held = flagAt(view, from);
  answer.mode = modeAt(view, from + 1);
  answer.limit = view.getUint16(from + 2, true);
  answer.queueLength = view.getUint32(from + 4, true);
  answer.revision = integerAt(view, from + 8);
  answer.holderCount = view.getUint16(from + 16, true);
  if (held !== answer.holderCount > 0)
    throw new ProtocolError(`state at ${from}: held does not match the number of holders`);
  let next = answer.placesAt;
  for (let i = 0; i < answer.holderCount; i++) next = readPlace(source, next, end, answer);
  if (answer.holderCount > 1) readPlace(source, answer.placesAt, end, answer);
  return next;
}

/** Reads one holder of a state; returns the offset of the next one. */
export function readPlace({ bytes, view }: ByteSource, from: number, end: number, answer: Answer): number {
  answer.ownerBytes = bytes;
  answer.metadataBytes = bytes;
  answer.ownerAt = need(from, PLACE_BYTES, end);
  answer.expiresInMs = view.getUint32(from, true);
  answer.fencingToken = integerAt(view, from + 4);
  answer.mode = modeAt(view, from + 12);
  answer.ownerLength = view.getUint16(from + 13, true);
  answer.metadataLength = view.getUint16(from + 15, true);
  answer.metadataAt = need(answer.ownerAt, answer.ownerLength, end);
  return need(answer.metadataAt, answer.metadataLength, end);
}

function readDetail({ bytes, view }: ByteSource, from: number, end: number, answer: Answer): number {
  const lengthBytes = answer.code === 0 ? 4 : 2;
  answer.detailBytes = bytes;
  answer.detailAt = need(from, lengthBytes, end);
  answer.detailLength = answer.code === 0 ? view.getUint32(from, true) : view.getUint16(from, true);
  return need(answer.detailAt, answer.detailLength, end);
}

function modeAt(view: DataView, at: number): number {
  const mode = view.getUint8(at);
  if (mode > 2) throw new ProtocolError(`invalid mode ${mode} at ${at}`);
  return mode;
}
