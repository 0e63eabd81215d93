/** Writes an error that the front answers itself, without asking a lane. */
import { CODES, type ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { Answer, Section, writeAnswer } from './response.ts';
import type { GrowingBytes } from '../bytes.ts';

const answer = new Answer();
const encoder = new TextEncoder();
const NO_BYTES = new Uint8Array(0);

/**
 * Appends an answer with the error `code`.
 *
 * @param token the lock token that the server generated, if the client needs it to
 * repeat the request
 * @param detail more than the code says; empty: the text of the code
 */
export function writeRefusal(
  out: GrowingBytes,
  id: number,
  code: ErrorCode,
  token: Uint8Array = NO_BYTES,
  detail = '',
  retryAfterMs: number = LIMITS.retryAfterMs,
): void {
  const facts = CODES[code];
  answer.id = id;
  answer.status = facts.status;
  answer.code = facts.wire;
  answer.sections = 0;
  if (token.length > 0) {
    answer.sections |= Section.token;
    answer.tokenBytes = token;
    answer.tokenAt = 0;
    answer.tokenLength = token.length;
  }
  if (facts.retryable && code !== 'outcome_unknown') {
    answer.sections |= Section.queue;
    answer.queueLength = 0;
    answer.retryAfterMs = retryAfterMs;
  }
  if (detail !== '') {
    answer.sections |= Section.detail;
    answer.detailBytes = encoder.encode(detail);
    answer.detailAt = 0;
    answer.detailLength = answer.detailBytes.length;
  }
  writeAnswer(out, answer);
}
