/**
 * Retention counts running time, which each process measures by its monotonic clock and adds to a stored count. A
 * process stores its count when it stops, and in between often enough that short runs that end in a crash count too.
 */

/** A crash loses at most this share of a run, or the shortest interval. */
const UNSAVED_SHARE = 0.1;

/** Data that is kept this much longer than configured is worth a warning. */
export const OVERDUE_WARN_MS = 3_600_000;

/** How much running time may go unsaved in a run that has lasted `runMs`. */
export function saveIntervalMs(runMs: number, { min, max }: { min: number; max: number }): number {
  return Math.min(max, Math.max(min, runMs * UNSAVED_SHARE));
}
