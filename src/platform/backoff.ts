/** Exponential backoff: the delay doubles with each consecutive failure, up to a maximum. */

/** Returns the delay before a retry. `failures` counts the earlier failures, so 0 gives `firstMs`. */
export function backoffMs(failures: number, firstMs: number, maxMs: number): number {
  return Math.min(maxMs, firstMs * 2 ** failures);
}

/** Returns the next delay, for callers that keep their last delay instead of a count. It is at least `firstMs`. */
export function nextBackoffMs(lastMs: number, maxMs: number, firstMs = 0): number {
  return Math.max(firstMs, backoffMs(1, lastMs, maxMs));
}
