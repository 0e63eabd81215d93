/**
 * Computes how long a client may trust that it holds a lock:
 *
 *   send time + waitedMs + expiresInMs − margin
 *
 * The service starts the TTL at some moment between the request and its response. The
 * client counts from the request, so it never stops later than the service.
 */
import { JUMP_MS, MARGIN_MS, MARGIN_RATE } from '../limits.ts';

export function deadlineOf(sentAt: number, waitedMs: number, expiresInMs: number): number {
  const promisedMs = waitedMs + expiresInMs;
  return Math.floor(sentAt + promisedMs * (1 - MARGIN_RATE)) - MARGIN_MS;
}

/**
 * Combines two clocks into one. The monotonic clock may stop while the machine sleeps.
 * Then the wall clock has advanced further, and the difference counts as passed time. If
 * the wall clock is set back, nothing changes. If it is set forward, locks end early,
 * but never late.
 *
 * Returns whole milliseconds, because the engine stores them in less memory than
 * fractions. They are rounded down, like deadlines. So a time is before a deadline here
 * exactly when it is before it on the real clock.
 */
export function clockOf(monotonic: () => number, wall: () => number): () => number {
  let apart = wall() - monotonic();
  let sleptMs = 0;
  return () => {
    const now = monotonic();
    const jumpMs = wall() - now - apart;
    if (jumpMs > JUMP_MS || jumpMs < -JUMP_MS) {
      apart += jumpMs;
      if (jumpMs > 0) sleptMs += jumpMs;
    }
    return Math.floor(now + sleptMs);
  };
}
