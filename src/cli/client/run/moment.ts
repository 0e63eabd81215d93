/**
 * A moment that several processes of a machine can agree on. It has come when
 * either clock says so: the monotonic one may stand still while the machine
 * sleeps, the wall clock may be set back.
 */
export interface Moment {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

/** `process.hrtime` counts from the start of the machine; `performance.now` from that of the process. */
function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

export function momentIn(ms: number): Moment {
  return { monotonicMs: monotonicMs() + ms, wallMs: Date.now() + ms };
}

/** Negative when it has passed. */
export function msUntil(moment: Moment): number {
  return Math.min(moment.monotonicMs - monotonicMs(), moment.wallMs - Date.now());
}
