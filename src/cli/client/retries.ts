/** Retries for the commands' HTTP requests, which the client library does not send. */
import { setTimeout as pause } from 'node:timers/promises';
import { HoldfastError } from '../../client/index.ts';

const RETRY_MS = 500;
const RATE_LIMITED_RETRY_MS = 100;
/** Longer than this, it is other callers of the principal who use up the limit. */
const RATE_LIMITED_FOR_MS = 10_000;

/** A command that reads many pages can exceed the rate limit by itself, and must not fail halfway for that. */
export function withinRateLimit<T>(read: () => Promise<T>): Promise<T> {
  return retryIf(({ code }) => code === 'rate_limited', read, RATE_LIMITED_FOR_MS, RATE_LIMITED_RETRY_MS);
}

/** Retries every retryable error, such as those of a restart or failover. */
export function retrying<T>(call: () => Promise<T>, forMs: number): Promise<T> {
  return retryIf(({ retryable }) => retryable, call, forMs, RETRY_MS);
}

async function retryIf<T>(
  mayRetry: (error: HoldfastError) => boolean,
  call: () => Promise<T>,
  forMs: number,
  pauseMs: number,
): Promise<T> {
  for (const end = performance.now() + forMs; ; await pause(pauseMs)) {
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof HoldfastError) || !mayRetry(error) || performance.now() > end) throw error;
    }
  }
}
