/**
 * Renders responses as JSON (docs/reference/api.md), from a binary response and the kept part of the
 * request. The JSON is concatenated by hand: there are only a few shapes, and calling `JSON.stringify`
 * on a new object per response takes three times as long.
 */
import { CODES, codeOfWire, type ErrorCode, type Problem } from '../../platform/errors.ts';
import { Kind, MODE_NAMES } from '../../platform/op.ts';
import {
  type OpResponse,
  permitsOfEntry,
  readDelay,
  readClaimEntry,
  Section,
  WAITERS_JSON_AT,
  WAITERS_JSON_FROM,
} from '../binary/response.ts';
import { readAge } from '../binary/aged-response.ts';
import { readForced } from '../binary/trailers.ts';
import type { ByteSource } from '../bytes.ts';
import { claim, holder, session, stateHolder, verified } from '../claim-fields.ts';
import { ERROR_DETAILS } from '../error-details.ts';
import { claimWriter } from './claim-writer.ts';
import type { JsonRequest } from './request.ts';
import { decodeText } from '../field-checks.ts';

const renderClaim = claimWriter(claim);
const renderHolder = claimWriter(holder);
const renderStateHolder = claimWriter(stateHolder);
const renderSession = claimWriter(session);
const renderVerified = claimWriter(verified);

export function detailOf(code: ErrorCode): string {
  return ERROR_DETAILS[code];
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
export function renderOutcome(source: ByteSource, response: OpResponse, request: JsonRequest): string {
  if (response.code !== 0) return renderRejection(response, request);
  switch (request.kind) {
    case Kind.acquire:
    case Kind.renew:
    case Kind.downgrade:
    case Kind.adopt:
      return renderClaim(response, request);
    case Kind.get:
      return renderState(source, response, request.quotedName);
    case Kind.verify:
      return response.current ? `"current":true,${renderVerified(response)}` : '"current":false';
    case Kind.jobGet:
      return `"name":${request.quotedName},${decodeText(response.detailBytes, response.detailAt, response.detailLength)}`;
    case Kind.force:
      return `"released":${response.queueLength}`;
    case Kind.sessionRenew: {
      const forced = readForced(source, response);
      return renderSession(response, request) + (forced === undefined ? '' : `,"forced":[${forced.join()}]`);
    }
    case Kind.sessionOpen:
    case Kind.sessionGet:
      return renderSession(response, request);
    default:
      return '';
  }
}

/** Renders the error of an op: code, retryable, detail, and the fields of the op. */
function renderRejection(response: OpResponse, request: JsonRequest): string {
  const code = codeOfWire(response.code) ?? 'internal';
  const hasDetail = response.sections & Section.detail;
  const detail = hasDetail
    ? decodeText(response.detailBytes, response.detailAt, response.detailLength)
    : detailOf(code);
  let text = renderFault({ code, detail, problems: [], retryAfterMs: 0 });
  if (response.sections & Section.holder) text += `,"holder":{${renderHolder(response)}}`;
  if (response.sections & Section.queue) {
    if (WITH_QUEUE_LENGTH.has(code)) text += `,"queueLength":${response.queueLength}`;
    if (response.retryAfterMs !== 0) text += `,"retryAfterMs":${response.retryAfterMs}`;
    if (hasDetail && MAY_BE_DELAYED.has(code)) text += `,"delayEndsInMs":${response.retryAfterMs}`;
  }
  // A session that was not renewed in all of its slots reports its remaining time.
  if (response.sections & Section.claim) text += `,"expiresInMs":${response.expiresInMs}`;
  return code === 'outcome_unknown' ? text + renderIds(request) : text;
}

/** These errors carry a detail only during a lock delay, which ends after `retryAfterMs`. */
const MAY_BE_DELAYED: ReadonlySet<ErrorCode> = new Set(['lock_held', 'wait_timeout']);

/** Errors that include the number of waiters. */
const WITH_QUEUE_LENGTH: ReadonlySet<ErrorCode> = new Set(['lock_held', 'wait_timeout', 'queue_full']);

/** Renders the error for an op that got no response, with the ids that the client needs to retry it. */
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
export function renderState(source: ByteSource, response: OpResponse, quotedName: string): string {
  const { holderCount, queueLength, revision } = response;
  const delayMs = readDelay(response);
  const age = readAge(response);
  const held = holderCount > 0;
  let text = `"name":${quotedName},"held":${held}`;
  // While nobody holds the lock, the waiters determine its mode.
  if (held || queueLength > 0) text += `,"mode":"${MODE_NAMES[response.mode]}"`;
  if (response.limit !== 0) text += `,"limit":${response.limit}`;
  text += ',"holders":[';
  let at = response.entriesAt;
  for (let i = 0; i < holderCount; i++) {
    at = readClaimEntry(source, at, source.length, response);
    response.permits = permitsOfEntry(source, response, i);
    text += `${i > 0 ? ',' : ''}{${renderStateHolder(response)}}`;
  }
  const delay = delayMs === 0 ? '' : `,"delayEndsInMs":${delayMs}`;
  const freshness = age === undefined ? '"source":"shard","ageMs":0' : `"source":"cache","ageMs":${age}`;
  return `${text}],"queueLength":${queueLength}${renderWaiting(response)}${delay},"revision":${revision},${freshness}`;
}

/** Renders the waiters, if the request asked for them. */
function renderWaiting({ sections, detailBytes, detailAt, detailLength }: OpResponse): string {
  if ((sections & Section.state) === 0 || (sections & Section.detail) === 0) return '';
  if (detailLength <= WAITERS_JSON_FROM) return '';
  return `,${decodeText(detailBytes, detailAt + WAITERS_JSON_AT, detailLength - WAITERS_JSON_AT)}`;
}
