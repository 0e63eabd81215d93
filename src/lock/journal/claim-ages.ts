/**
 * The time of a claim's grant, or of a waiter's arrival. A row has it on the monotonic clock, so a jump of the wall
 * clock doesn't change it. Only the wall clock is shared with later owners, so entries and checkpoints use that one.
 */
import type { Slot } from '../slot.ts';

/** One reading of both clocks. */
export interface Moment {
  readonly now: number;
  readonly wallMs: number;
}

/** An older row counts as "at least" this old, which keeps its time from wrapping around (held-time.ts). */
const AGE_MS_MAX = 365 * 24 * 3_600_000;

/** @param timeMs the row's stored time on the wall clock; 0 = none, so its age counts from `now` */
export function restoreAge(slot: Slot, row: number, timeMs: number, now: number, wallMs: number): void {
  const ageMs = timeMs === 0 ? 0 : Math.max(0, wallMs - timeMs);
  if (timeMs === 0 || ageMs > AGE_MS_MAX) slot.markUntimed(slot.fencingToken(row));
  slot.setGrantedAt(row, now - Math.min(ageMs, AGE_MS_MAX));
}
