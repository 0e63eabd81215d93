/**
 * The clock and timers of Holdfast. All threads of a process share one monotonic
 * clock. The simulation replaces it with its own.
 */
// The global `process` is a getter, which each reading of the clock would call.
import process from 'node:process';

export interface Timer {
  cancel(): void;
}

export interface Clock {
  /**
   * Milliseconds (with fractions) on the monotonic clock. Comparable
   * between the threads of one process, but not between processes.
   */
  now(): number;
  /** Wall-clock time in milliseconds since 1970. It may jump, so it is only for display and logs. */
  wallMs(): number;
  /** Calls `run` once, at the earliest `delayMs` from now. */
  after(delayMs: number, run: () => void): Timer;
}

/** Uses `process.hrtime` because `performance.now` starts at a different time in each worker thread. */
export const systemClock: Clock = {
  now() {
    const [seconds, nanos] = process.hrtime();
    return seconds * 1000 + nanos / 1e6;
  },
  wallMs: () => Date.now(),
  after(delayMs, run) {
    const timer = setTimeout(run, delayMs);
    return { cancel: () => clearTimeout(timer) };
  },
};

/** One reading of both clocks. */
export function momentOf(clock: Pick<Clock, 'now' | 'wallMs'>): { now: number; wallMs: number } {
  return { now: clock.now(), wallMs: clock.wallMs() };
}

/** Resolves once `delayMs` have passed on `clock`. */
export function sleep(clock: Clock, delayMs: number): Promise<void> {
  return new Promise((resolve) => clock.after(delayMs, resolve));
}

/**
 * Settles like `work`, or after `ms` with what `late` returns or throws. The work itself goes on, and no timer is
 * left behind.
 */
export function within<Result, Late = undefined>(
  ms: number,
  work: Promise<Result>,
  late?: () => Late | Promise<Late>,
  clock: Clock = systemClock,
): Promise<Result | Late> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(
      ms,
      () => void new Promise<Late>((settle) => settle(late?.() as Late)).then(resolve, reject),
    );
    void work.then(resolve, reject).finally(() => timer.cancel());
  });
}
