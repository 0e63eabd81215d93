/**
 * Computes how long a claim is guaranteed when acquiring it took several steps. The two durations in a
 * response are converted to a deadline on this process's clock, until which the claim is certain to last.
 * When the last step is done, the durations are recomputed from that deadline:
 *
 *   until = receivedAt + waitedMs + expiresInMs
 *
 * The deadline is never too late, because the worker wrote the response at receivedAt + waitedMs or later. In
 * a response from another process, waitedMs may omit some transit time, but is never too large.
 */
import {
  type OpResponse,
  type ResponseBytes,
  CLAIM_EXPIRES_AT,
  CLAIM_WAITED_AT,
} from '../../protocol/binary/response.ts';

/** @param receivedAt when the op was received; for a wait, when the client's request was received */
export function promisedUntil({ waitedMs, expiresInMs }: OpResponse, receivedAt: number): number {
  return receivedAt + waitedMs + expiresInMs;
}

/**
 * Writes the remaining times into the claim of the response at `at`. Returns false if the deadline has
 * passed, in which case the claim must not be reported.
 */
export function writeTimes(
  { view }: ResponseBytes,
  at: number,
  until: number,
  receivedAt: number,
  now: number,
): boolean {
  const expiresInMs = Math.floor(until - now);
  if (expiresInMs <= 0) return false;
  view.setUint32(at + CLAIM_WAITED_AT, Math.max(0, Math.floor(now - receivedAt)), true);
  view.setUint32(at + CLAIM_EXPIRES_AT, expiresInMs, true);
  return true;
}
