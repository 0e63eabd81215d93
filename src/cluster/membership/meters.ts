/** Turns samples, taken about ten times per second, into statements that a single sample can't flip. */
import type { Grade } from '../peers/health-report.ts';

/** The score is time spent overdue. Its thresholds and its decay are multiples of the meter's timeout. */
const DECAY = 3;
const LATE_FROM = 0.12;
const SLOW_FROM = 0.7;
const SLOW_UNTIL = 0.25;
/** Below SLOW_FROM, so that one pause alone never makes anything slow. */
const ONE_DELAY_MAX = 0.5;

/**
 * Grades the responses of one peer or shard:
 *
 *   good   they come in time
 *   late   one is overdue, or some were in the last few seconds
 *   slow   they were overdue for about a quarter of the last few seconds, as with heavy packet loss
 *   down   one has been overdue for the whole timeout
 */
export class ResponseMeter {
  /** For how long the current response has been overdue. */
  overdueMs = 0;
  /** Can also be true while the grade is `down`. */
  isSlow = false;
  private readonly timeoutMs: number;
  private score = 0;

  constructor(timeoutMs: number) {
    this.timeoutMs = timeoutMs;
  }

  get grade(): Grade {
    if (this.overdueMs >= this.timeoutMs) return 'down';
    if (this.isSlow) return 'slow';
    return this.overdueMs > 0 || this.score >= LATE_FROM ? 'late' : 'good';
  }

  /** @param hasResponded whether any response has arrived since the last sample */
  sample(stepMs: number, isOverdue: boolean, hasResponded = false): void {
    const step = stepMs / this.timeoutMs;
    if (hasResponded || !isOverdue) this.overdueMs = 0;
    if (isOverdue) {
      const left = Math.max(0, ONE_DELAY_MAX - this.overdueMs / this.timeoutMs);
      this.score = Math.min(SLOW_FROM, this.score + Math.min(step, left));
      this.overdueMs += stepMs;
    } else {
      this.score *= Math.exp(-step / DECAY);
    }
    this.isSlow = this.score >= (this.isSlow ? SLOW_UNTIL : SLOW_FROM);
  }

  /** Keeps earlier delays from adding up to `slow`. A single delay still leads to `down`. */
  forgive(): void {
    this.score = Math.min(this.score, LATE_FROM);
  }

  /** Takes back a delay that has turned out to be a stall of the peer's main thread. */
  excuse(ms: number): void {
    this.overdueMs = Math.max(0, this.overdueMs - ms);
    this.score = Math.max(0, this.score - ms / this.timeoutMs);
  }
}

/** Delays a verdict until it has lasted. A short interruption sets it back, but not to the start. */
export class Debounce {
  private ms = 0;

  /** @param afterMs how long the verdict must last; undefined if it doesn't apply now */
  sample(stepMs: number, afterMs: number | undefined): boolean {
    const hasLasted = afterMs !== undefined && this.ms >= afterMs;
    this.ms = afterMs === undefined ? Math.max(0, this.ms - 2 * stepMs) : Math.min(afterMs, this.ms + stepMs);
    return hasLasted;
  }
}
