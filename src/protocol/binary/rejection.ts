/** Writes an error response that the front produces without involving a worker. */
import { CODES, type ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { OpResponse, Section, writeResponse } from './response.ts';
import type { GrowingBytes } from '../bytes.ts';

const response = new OpResponse();
const encoder = new TextEncoder();
const NO_BYTES = new Uint8Array(0);
/** The last detail. Thousands of requests in a row can be rejected for one reason. */
let encoded = { detail: '', bytes: NO_BYTES };

/**
 * Appends a response with the error `code`.
 *
 * @param token the lock token that the server generated, if the client needs it to retry
 * @param detail explains the error; if empty, the code's default message applies
 */
export function writeRejection(
  out: GrowingBytes,
  id: number,
  code: ErrorCode,
  token: Uint8Array = NO_BYTES,
  detail = '',
  retryAfterMs: number = LIMITS.retryAfterMs,
): void {
  const facts = CODES[code];
  response.id = id;
  response.status = facts.status;
  response.code = facts.wire;
  response.sections = 0;
  if (token.length > 0) {
    response.sections |= Section.token;
    response.tokenBytes = token;
    response.tokenAt = 0;
    response.tokenLength = token.length;
  }
  if (facts.retryable && code !== 'outcome_unknown') {
    response.sections |= Section.queue;
    response.queueLength = 0;
    response.retryAfterMs = retryAfterMs;
  }
  if (detail !== '') {
    response.sections |= Section.detail;
    if (detail !== encoded.detail) encoded = { detail, bytes: encoder.encode(detail) };
    response.detailBytes = encoded.bytes;
    response.detailAt = 0;
    response.detailLength = response.detailBytes.length;
  }
  writeResponse(out, response);
}
