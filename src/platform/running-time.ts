/**
 * Running time decides how long data is kept, because a wall clock may step. Each process measures it by its monotonic
 * clock, and adds it to a stored count. A process stores its count when it stops, and in between often enough that
 * short runs that end in a crash count too.
 */

/** A crash loses at most this share of a run, or the shortest interval. */
const UNSAVED_SHARE = 0.1;

/** Data that is kept this much longer than configured is worth a warning. */
export const OVERDUE_WARN_MS = 3_600_000;

export interface SaveIntervalsMs {
  readonly min: number;
  readonly max: number;
}

/** Counts whole milliseconds from `startClock` on. Each `now` is a monotonic time. */
export class RunningClock {
  /** The count as it was loaded, or as `advanceClock` has left it. */
  clockMs: number;
  private startedAt = NaN;
  /** When the clock showed `clockMs`. */
  private countedAt = NaN;

  constructor(storedMs = 0) {
    this.clockMs = storedMs;
  }

  get isRunning(): boolean {
    return !Number.isNaN(this.startedAt);
  }

  startClock(now: number): this {
    this.startedAt = this.countedAt = now;
    return this;
  }

  /** The time that `clockMs` lacks. */
  uncountedMs(now: number): number {
    return now > this.countedAt ? Math.floor(now - this.countedAt) : 0;
  }

  clockAt(now: number): number {
    return this.clockMs + this.uncountedMs(now);
  }

  /** Brings `clockMs` up to date, and returns what it has added. A fraction of a millisecond counts next time. */
  advanceClock(now: number): number {
    const addedMs = this.uncountedMs(now);
    this.clockMs += addedMs;
    this.countedAt += addedMs;
    return addedMs;
  }

  /**
   * How much running time may go unsaved.
   * @param keepMs the shortest period that is measured on this clock, of which a crash must lose only a share too
   */
  saveIntervalMs(now: number, { min, max }: SaveIntervalsMs, keepMs = Infinity): number {
    return Math.min(max, Math.max(min, UNSAVED_SHARE * Math.min(now - this.startedAt, keepMs)));
  }
}
