/**
 * A point in time that all processes of a machine agree on. It is reached as soon as either clock reaches it,
 * because the monotonic clock may pause while the machine sleeps, and the wall clock may be set back.
 */
export interface Moment {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

/**
 * `process.hrtime` counts from boot and is shared by processes; `performance.now` counts from process start.
 */
function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

export function momentIn(ms: number): Moment {
  return { monotonicMs: monotonicMs() + ms, wallMs: Date.now() + ms };
}

/** Negative once the moment has passed. */
export function msUntil(moment: Moment): number {
  return Math.min(moment.monotonicMs - monotonicMs(), moment.wallMs - Date.now());
}
