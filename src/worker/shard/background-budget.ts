/**
 * Limits the share of a worker's time that goes to bulk work for which no request waits: the sweeps after a
 * takeover, rebalancing, moves between shards, and loading standby copies.
 *
 * Small steps alone are not enough: each commit needs several turns of the event loop, and would wait for a step in each.
 * It counts elapsed time, which includes waiting for a core. So that work also slows down on a busy machine.
 */
import { type Clock, sleep } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';

export class BackgroundBudget {
  /**
   * Whether a step may begin. Only `tick` makes it true, or a handover could join a commit that has just been
   * allowed to travel with others (worker/ops/round-trips.ts).
   */
  isAvailable = true;
  private readonly clock: Clock;
  /** When the work so far is within its share again (monotonic ms). */
  private balancedAt = -Infinity;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** The work may be one tick ahead of its share, because it can resume only at the next. */
  tick(now: number): void {
    this.isAvailable = this.balancedAt - now <= LIMITS.workerTickMs;
  }

  /** Runs a step, and counts its time. */
  spend<Result>(step: () => Result): Result {
    const startedAt = this.clock.now();
    const result = step();
    const now = this.clock.now();
    const balancedAt = Math.max(this.balancedAt, startedAt) + (now - startedAt) / LIMITS.backgroundShare;
    this.balancedAt = Math.min(balancedAt, now + LIMITS.backgroundDebtMsMax);
    if (this.isAvailable) this.tick(now);
    return result;
  }

  /** Waits for the next step of the least urgent work. It always yields to the event loop. */
  async rest(): Promise<void> {
    const latest = this.clock.now() + LIMITS.backgroundRestMsMax;
    const leftMs = (): number => Math.min(this.balancedAt, latest) - this.clock.now();
    do await sleep(this.clock, Math.max(0, leftMs()));
    while (leftMs() >= 1);
  }
}
