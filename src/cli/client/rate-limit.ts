/** A command that reads many pages can exceed the rate limit by itself, and must not fail halfway for that. */
import { setTimeout as pause } from 'node:timers/promises';
import { HoldfastError } from '../../client/index.ts';

const RETRY_MS = 100;
/** Longer than this, it is other callers of the principal who use up the limit. */
const RETRY_FOR_MS = 10_000;

/** Retries `read` while it is rejected with `rate_limited`. */
export async function withinRateLimit<T>(read: () => Promise<T>): Promise<T> {
  for (const end = performance.now() + RETRY_FOR_MS; ; await pause(RETRY_MS)) {
    try {
      return await read();
    } catch (error) {
      if (!(error instanceof HoldfastError) || error.code !== 'rate_limited' || performance.now() > end)
        throw error;
    }
  }
}
