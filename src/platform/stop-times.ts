/** Divides the stop timeout among the steps of a stop. A step that ends sooner leaves its time to the next. */

/** For ending the terms, flushing the audit trail and closing the links. */
const CLOSING_MS = 5_000;

/** When each step must have ended, in ms after the signal. */
export interface StopTimes {
  readonly dismissalMs: number;
  /** The handover of the slots, and the requests that are still open after it. */
  readonly handoverMs: number;
}

export function stopTimes(stopTimeoutMs: number): StopTimes {
  const quarterMs = stopTimeoutMs / 4;
  return { dismissalMs: quarterMs, handoverMs: stopTimeoutMs - Math.min(CLOSING_MS, quarterMs) };
}
