/** The one way in which tests and benchmarks poll for a condition in real time. */
import { setTimeout as sleep } from 'node:timers/promises';

/** A passing test never waits this long, so the limit is generous enough for a slow and busy machine. */
const PATIENCE_MS = 30_000;

interface Patience {
  readonly timeout?: number;
  /** By default, a tenth of the time waited so far, from 2 to 50 ms. */
  readonly interval?: number;
  /** An error of `check` ends the wait. */
  readonly failFast?: boolean;
}

/**
 * Calls `check` until it neither throws nor returns false, and resolves with its result. So `check` is a
 * boolean condition, or makes assertions. After the timeout, rejects with the last failure.
 */
export async function until<T>(
  check: () => T | Promise<T>,
  { timeout = PATIENCE_MS, interval, failFast = false }: Patience = {},
): Promise<Exclude<T, false>> {
  const startedAt = performance.now();
  for (;;) {
    // Read before the check, so that a pause of this process is followed by one more check.
    const waitedMs = performance.now() - startedAt;
    try {
      const result = await check();
      if (result !== false) return result as Exclude<T, false>;
    } catch (error) {
      if (failFast || waitedMs >= timeout) throw error;
    }
    if (waitedMs >= timeout) throw new Error(`still false after ${timeout} ms: ${String(check)}`);
    await sleep(interval ?? Math.min(50, Math.max(2, waitedMs / 10)));
  }
}
