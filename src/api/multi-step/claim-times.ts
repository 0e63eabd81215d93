/**
 * How long a claim is guaranteed when acquiring it took several steps. The two times in
 * an answer are converted to a point on this process's clock until which the claim is
 * certain to last. When the last step is done, the answer gets times counted from then:
 *
 *   until = receivedAt + waitedMs + expiresInMs
 *
 * This is never too late. The worker wrote the answer at receivedAt + waitedMs or later:
 * for an answer of another process, waitedMs may lack some time on the way, but never
 * has too much.
 */
import {
  type OpResponse,
  type ResponseBytes,
  CLAIM_EXPIRES_AT,
  CLAIM_WAITED_AT,
} from '../../protocol/binary/response.ts';

/** @param receivedAt when the answered op was received; for a wait, when the request was */
export function promisedUntil({ waitedMs, expiresInMs }: OpResponse, receivedAt: number): number {
  return receivedAt + waitedMs + expiresInMs;
}

/**
 * Writes the remaining times into the claim of the answer at `at`. False: the time has
 * passed, so the claim must not be reported.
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
