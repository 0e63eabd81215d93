/**
 * Advances stepped clocks in real time, without the pauses of this process: a turn of the event loop counts for
 * TURN_MS_MAX at most. A front, its worker and its clients share the test's thread, so even a timeout of 100 ms
 * leaves them enough turns on a slow machine.
 */
import { sleep as sleepOn, systemClock } from '../../../src/platform/clock.ts';
import { SteppedClock } from './stepped-clock.ts';

const TURN_MS_MAX = 5;

let turnedAt = systemClock.now();
export const turnClock = new SteppedClock(turnedAt, systemClock.wallMs);
export const runningClocks = new Set([turnClock]);

setInterval(() => {
  const real = systemClock.now();
  // The system clock jumps back while another test file in this process uses fake timers.
  const passedMs = Math.max(0, Math.min(real - turnedAt, TURN_MS_MAX));
  turnedAt = real;
  for (const clock of runningClocks) clock.stall(passedMs);
  for (const clock of runningClocks) clock.advance(0);
}, 1).unref();

/** Blocks this thread. Unlike other pauses, this one counts in full. */
export function stall(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
  for (const clock of runningClocks) clock.stall(ms);
}

export const sleep = (ms: number): Promise<void> => sleepOn(turnClock, ms);
