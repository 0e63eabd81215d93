/**
 * Spreads the handovers of a busy worker over a period of time. All at once, they would use up the CPU time of
 * both workers, and a new process would get its whole load before V8 has compiled its code.
 *
 * The pace is a schedule, not a rate: a worker that falls behind it is not slowed down any further.
 */
import { LIMITS } from '../../../platform/limits.ts';

/** The load is measured over this time. */
const WINDOW_MS = 500;

export class HandoverPace {
  /** How many of the planned slots must wait for now. */
  heldBack = 0;
  private slots = 0;
  private begunAt = 0;
  private durationMs = 0;
  private isBusy = false;
  private windowAt = 0;
  private opsBefore = 0;

  /** Schedules `slots` handovers within `durationMs`. A schedule of the same duration continues instead. */
  begin(slots: number, durationMs: number, now: number): void {
    if (durationMs !== this.durationMs || slots > this.slots || this.slots === 0) {
      this.slots = slots;
      this.begunAt = now;
      this.durationMs = durationMs;
    }
    if (slots === 0) this.slots = 0;
    this.holdBack(now);
  }

  /** Starts the schedule again, because its handovers could not begin until now. */
  restart(now: number): void {
    this.begunAt = now;
    this.holdBack(now);
  }

  /** Call this every few milliseconds. @param ops how many ops the worker has decided so far */
  advance(ops: number, now: number): void {
    if (now - this.windowAt >= WINDOW_MS) {
      const perSecond = (1_000 * (ops - this.opsBefore)) / (now - this.windowAt);
      this.isBusy = perSecond >= LIMITS.pacedHandoverOpsMin;
      this.windowAt = now;
      this.opsBefore = ops;
    }
    this.holdBack(now);
  }

  private holdBack(now: number): void {
    const leftMs = this.isBusy ? this.begunAt + this.durationMs - now : 0;
    const step = LIMITS.pacedHandoverSlots;
    this.heldBack = leftMs <= 0 ? 0 : step * Math.floor((this.slots * leftMs) / this.durationMs / step);
  }
}
