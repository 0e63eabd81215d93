/**
 * Real time without the pauses of this process: a turn of the event loop counts for TURN_MS_MAX at most.
 * A front, its worker and its clients share the test's thread. So on this clock, even a timeout of 100 ms
 * leaves them enough turns on a slow machine.
 */
import { type Clock, sleep as sleepOn, systemClock } from '../../../src/platform/clock.ts';

const TURN_MS_MAX = 5;

let turnedAt = systemClock.now();
/** The time of this clock at `turnedAt`. */
let base = turnedAt;
/** The latest time that was returned. */
let latest = base;

/**
 * The system clock jumps back while another test file in this process uses fake timers. This clock must not:
 * a worker ignores timers at negative times.
 */
function timeAt(real: number): number {
  latest = Math.max(latest, base + Math.min(real - turnedAt, TURN_MS_MAX));
  return latest;
}

function turn(): void {
  const real = systemClock.now();
  base = timeAt(real);
  turnedAt = real;
}

let turns: NodeJS.Timeout | undefined;

export const turnClock: Clock = {
  now() {
    turns ??= setInterval(turn, TURN_MS_MAX / 2).unref();
    return timeAt(systemClock.now());
  },
  wallMs: systemClock.wallMs,
  after(delayMs, run) {
    const dueAt = turnClock.now() + delayMs;
    const fire = (): void => {
      const leftMs = dueAt - turnClock.now();
      if (leftMs > 0) timer = systemClock.after(leftMs, fire);
      else run();
    };
    let timer = systemClock.after(delayMs, fire);
    return { cancel: () => timer.cancel() };
  },
};

/** Blocks this thread. Unlike other pauses, this one counts in full. */
export function stall(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
  base += ms;
}

export const sleep = (ms: number): Promise<void> => sleepOn(turnClock, ms);
