/**
 * Renders answers as JSON (docs/reference/api.md), from an answer in the binary format and the
 * stored part of the request. The text is built by hand: there are few fixed shapes, and
 * `JSON.stringify` of a new object for each answer takes three times as long.
 */
import { CODES, codeOfWire, type ErrorCode, type Problem } from '../../platform/errors.ts';
import { Kind, MODE_NAMES } from '../../platform/op.ts';
import {
  type Answer,
  readDelay,
  readPlace,
  Section,
  WAITING_TEXT_AT,
  WAITING_TEXT_FROM,
} from '../binary/response.ts';
import { readAge } from '../binary/aged-response.ts';
import type { ByteSource } from '../bytes.ts';
import type { JsonRequest } from './request.ts';
import { decodeText, tokenText } from '../field-checks.ts';

/** The default `detail` of each code: what happened, and what the client can do. */
const DETAILS: Readonly<Record<ErrorCode, string>> = {
  bad_request: 'The request is malformed; see errors for the fields.',
  unauthenticated: 'This service needs an API key in the header: Authorization: Bearer <key>.',
  forbidden: 'This API key does not allow this request.',
  not_found: 'There is no such path.',
  method_not_allowed: 'This path does not support this method.',
  lock_held: 'Somebody else holds the lock. Try again after retryAfterMs.',
  wait_timeout: 'The lock did not become free within waitMs. The request has left the queue.',
  mode_conflict: 'The lock is in use in another mode or with another limit.',
  session_bound: 'The claim lasts as long as its session. Renew the session instead.',
  cancelled: 'The wait was cancelled.',
  not_held: 'No claim on this lock has this token: it has expired, was released, or never existed.',
  session_ended: 'The session has ended together with its locks, or it never existed.',
  too_large: 'The request is too large.',
  unsupported_media_type: 'The body must be application/json in UTF-8.',
  idempotency_mismatch:
    'This token or Idempotency-Key belongs to a claim with another mode, limit or session, or of another client. ' +
    'Use a new one for each attempt.',
  rate_limited: 'Too many requests. Try again after retryAfterMs.',
  quota_exceeded: 'The quota is used up. Nothing was changed.',
  queue_full: 'The queue of this lock is full. Try again after retryAfterMs.',
  shard_unavailable: 'The shard of this lock does not answer. Nothing was changed; try again.',
  overloaded: 'Too many requests are waiting. Nothing was changed; try again later.',
  moving: 'The slot of this lock has no owner at the moment. Nothing was changed; try again.',
  draining: 'This process is shutting down. Nothing was changed; try another one.',
  outcome_unknown:
    'The shard did not answer in time, so the request may have taken effect. Repeat it with the same lockToken.',
  shards_refused: 'The shards can not be changed in this way now. Nothing was changed.',
  shards_changed: 'Somebody else has changed the shards. Look at them again before you change them.',
  internal: 'Unexpected error in Holdfast. The log has the details under this request id.',
  not_owner: 'Another process owns the slot of this lock.',
};

export function detailOf(code: ErrorCode): string {
  return DETAILS[code];
}

/** The common part of an error for a client; an op may add more fields. */
export interface Fault {
  readonly code: ErrorCode;
  readonly detail: string;
  readonly problems: readonly Problem[];
  /** 0 = none. */
  readonly retryAfterMs: number;
}

/** Renders the outcome of an op as members of a JSON object, without braces; '' for 204. */
export function renderOutcome(source: ByteSource, answer: Answer, request: JsonRequest): string {
  if (answer.code !== 0) return renderRefusal(answer, request);
  switch (request.kind) {
    case Kind.acquire:
    case Kind.renew:
      return renderClaim(answer, request);
    case Kind.get:
      return renderState(source, answer, request.quotedName);
    case Kind.verify:
      return renderVerdict(answer);
    case Kind.force:
      return `"released":${answer.queueLength}`;
    case Kind.sessionOpen:
    case Kind.sessionRenew:
    case Kind.sessionGet:
      return renderSession(answer, request);
    default:
      return '';
  }
}

function renderClaim(answer: Answer, request: JsonRequest): string {
  let text = `"name":${request.quotedName},"lockToken":"${request.lockToken}","fencingToken":${answer.fencingToken}`;
  text += `,"mode":"${MODE_NAMES[answer.mode]}"`;
  if (answer.limit !== 0) text += `,"limit":${answer.limit}`;
  if (answer.ownerLength !== 0)
    text += `,"owner":${quote(answer.ownerBytes, answer.ownerAt, answer.ownerLength)}`;
  if (answer.sessionLength !== 0) {
    text += `,"sessionId":"${tokenText(answer.sessionBytes, answer.sessionAt, answer.sessionLength)}"`;
  }
  return text + renderTimes(answer);
}

function renderSession(answer: Answer, request: JsonRequest): string {
  let text = `"sessionId":"${request.sessionId}"`;
  if (answer.sections & Section.labels && answer.ownerLength !== 0)
    text += `,"owner":${quote(answer.ownerBytes, answer.ownerAt, answer.ownerLength)}`;
  return text + renderTimes(answer);
}

function renderTimes({ ttlMs, expiresInMs, waitedMs }: Answer): string {
  return `,"ttlMs":${ttlMs},"expiresInMs":${expiresInMs},"waitedMs":${waitedMs}`;
}

/** Renders the error of an op: code, retryable, detail, and the fields of the op. */
function renderRefusal(answer: Answer, request: JsonRequest): string {
  const code = codeOfWire(answer.code) ?? 'internal';
  const hasDetail = answer.sections & Section.detail;
  const detail = hasDetail
    ? decodeText(answer.detailBytes, answer.detailAt, answer.detailLength)
    : detailOf(code);
  let text = renderFault({ code, detail, problems: [], retryAfterMs: 0 });
  if (answer.sections & Section.holder) text += `,"holder":{${renderHolder(answer)}}`;
  if (answer.sections & Section.queue) {
    if (WITH_QUEUE_LENGTH.has(code)) text += `,"queueLength":${answer.queueLength}`;
    if (answer.retryAfterMs !== 0) text += `,"retryAfterMs":${answer.retryAfterMs}`;
    if (hasDetail && MAY_BE_DELAYED.has(code)) text += `,"delayEndsInMs":${answer.retryAfterMs}`;
  }
  // For a session that was not renewed in all its slots: the time that is left.
  if (answer.sections & Section.claim) text += `,"expiresInMs":${answer.expiresInMs}`;
  return code === 'outcome_unknown' ? text + renderIds(request) : text;
}

/** Errors that have a detail of their own only while a lock delay runs, until `retryAfterMs` are over. */
const MAY_BE_DELAYED: ReadonlySet<ErrorCode> = new Set(['lock_held', 'wait_timeout']);

/** Errors that include the number of waiters. */
const WITH_QUEUE_LENGTH: ReadonlySet<ErrorCode> = new Set(['lock_held', 'wait_timeout', 'queue_full']);

/** Renders the error of an op that got no answer, with the ids that the client needs to repeat it. */
export function renderUnknown(request: JsonRequest): string {
  const code = 'outcome_unknown';
  return renderFault({ code, detail: detailOf(code), problems: [], retryAfterMs: 0 }) + renderIds(request);
}

function renderIds({ lockToken, sessionId }: JsonRequest): string {
  if (lockToken !== '') return `,"lockToken":"${lockToken}"`;
  return sessionId === '' ? '' : `,"sessionId":"${sessionId}"`;
}

/** Renders the members code, retryable and detail, and if present retryAfterMs and errors. */
export function renderFault(fault: Fault): string {
  const { code, detail, problems, retryAfterMs } = fault;
  let text = `"code":"${code}","retryable":${CODES[code].retryable},"detail":${JSON.stringify(detail)}`;
  if (retryAfterMs !== 0) text += `,"retryAfterMs":${retryAfterMs}`;
  if (problems.length > 0) text += `,"errors":${JSON.stringify(problems)}`;
  return text;
}

/** Renders a problem document (RFC 9457) that contains the members of an error. */
export function renderProblem(members: string, code: ErrorCode, requestId: string): string {
  const { title, status } = CODES[code];
  return `{"type":"urn:holdfast:error:${code}","title":"${title}","status":${status},${members},"requestId":"${requestId}"}`;
}

/** Renders the state of one lock, as GET returns it. */
export function renderState(source: ByteSource, answer: Answer, quotedName: string): string {
  const { holderCount, queueLength, revision } = answer;
  const delayMs = readDelay(answer);
  const age = readAge(answer);
  const held = holderCount > 0;
  let text = `"name":${quotedName},"held":${held}`;
  // While nobody holds the lock, the waiters determine its mode.
  if (held || queueLength > 0) text += `,"mode":"${MODE_NAMES[answer.mode]}"`;
  if (answer.limit !== 0) text += `,"limit":${answer.limit}`;
  text += ',"holders":[';
  let at = answer.placesAt;
  for (let i = 0; i < holderCount; i++) {
    at = readPlace(source, at, source.length, answer);
    text += `${i > 0 ? ',' : ''}{${renderHolder(answer)}`;
    if (answer.metadataLength !== 0) {
      text += `,"metadata":${decodeText(answer.metadataBytes, answer.metadataAt, answer.metadataLength)}`;
    }
    text += '}';
  }
  const delay = delayMs === 0 ? '' : `,"delayEndsInMs":${delayMs}`;
  const freshness = age === undefined ? '"source":"shard","ageMs":0' : `"source":"cache","ageMs":${age}`;
  return `${text}],"queueLength":${queueLength}${renderWaiting(answer)}${delay},"revision":${revision},${freshness}`;
}

/** Who waits, if the request wanted to know. */
function renderWaiting({ sections, detailBytes, detailAt, detailLength }: Answer): string {
  if ((sections & Section.state) === 0 || (sections & Section.detail) === 0) return '';
  if (detailLength <= WAITING_TEXT_FROM) return '';
  return `,${decodeText(detailBytes, detailAt + WAITING_TEXT_AT, detailLength - WAITING_TEXT_AT)}`;
}

function renderHolder(answer: Answer): string {
  const owner = quote(answer.ownerBytes, answer.ownerAt, answer.ownerLength);
  const mode = MODE_NAMES[answer.mode];
  return `"owner":${owner},"fencingToken":${answer.fencingToken},"mode":"${mode}","expiresInMs":${answer.expiresInMs}`;
}

function renderVerdict(answer: Answer): string {
  if (!answer.current) return '"current":false';
  return `"current":true,"fencingToken":${answer.fencingToken},"expiresInMs":${answer.expiresInMs}`;
}

function quote(bytes: Uint8Array, at: number, length: number): string {
  return length === 0 ? '""' : JSON.stringify(decodeText(bytes, at, length));
}
