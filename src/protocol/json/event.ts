/**
 * Renders events as JSON messages (docs/reference/protocol.md), from responses with a status below
 * FINAL_STATUS_MIN.
 */
import { type OpResponse, Event, Section } from '../binary/response.ts';
import type { ByteSource } from '../bytes.ts';
import { renderState } from './response.ts';
import { decodeText, tokenText } from '../field-checks.ts';

/** Renders that a request is waiting. `quotedId` is its id as JSON: digits, or a string with quotes. */
export function renderQueued(response: OpResponse, quotedId: string): string {
  return `{"event":"queued","id":${quotedId},"position":${response.queueLength}}`;
}

/** Renders the event that a watched lock changed. `response` must have just been read from `source`. */
export function renderChanged(source: ByteSource, response: OpResponse, quotedName: string): string {
  return `{"event":"changed",${renderState(source, response, quotedName)}}`;
}

/**
 * Renders an event that belongs to no request: a claim was lost or is contended. Returns '' for other
 * statuses.
 */
export function renderPush(response: OpResponse): string {
  const { status } = response;
  if ((response.sections & Section.detail) === 0) return '';
  const name = JSON.stringify(decodeText(response.detailBytes, response.detailAt, response.detailLength));
  if (status === Event.contended) return `{"event":"contended","name":${name}}`;
  const reason = LOST_REASONS.get(status);
  if (reason === undefined || (response.sections & Section.token) === 0) return '';
  const lockToken = tokenText(response.tokenBytes, response.tokenAt, response.tokenLength);
  return `{"event":"lost","name":${name},"lockToken":"${lockToken}","reason":"${reason}"}`;
}

const LOST_REASONS: ReadonlyMap<number, string> = new Map([
  [Event.expired, 'expired'],
  [Event.forced, 'forced'],
  [Event.sessionEnded, 'session_ended'],
]);
