/**
 * Watches a run whose rate rises in steps, and stops it when the server cannot sustain a step. The first
 * second of a step is not judged, because the rate changes during it.
 */
import { addUp, millisecondsAt } from '../results/latency.ts';
import { opsUntil, type Stretch } from './rate.ts';
import type { Second } from '../results/timeline.ts';

export interface StepLimits {
  readonly p95Ms: number;
  /** The minimum share of due ops that must get a response, from 0 to 1. */
  readonly achieved: number;
  /**
   * A rejected acquire is not followed by a release, so compare with the ops actually sent, not the nominal
   * rate.
   */
  readonly isRejectable: boolean;
}

export interface StepFound {
  /** The offered rate, in ops/s. */
  readonly rate: number;
  readonly achieved: number;
  readonly p50Ms: number;
  readonly p95Ms: number;
  readonly p99Ms: number;
  readonly errors: number;
  readonly held: boolean;
}

export class Knee {
  private readonly stretches: readonly Stretch[];
  private readonly limits: StepLimits;
  private readonly seconds: Second[] = [];
  readonly found: StepFound[] = [];
  /** When the current step began, in seconds of the measured time. */
  private beganAt = 0;

  /** @param stretches each of at least two seconds */
  constructor(stretches: readonly Stretch[], limits: StepLimits) {
    this.stretches = stretches;
    this.limits = limits;
  }

  /** The highest sustained rate; 0 if no step was sustained. */
  get rate(): number {
    return this.found.findLast((step) => step.held)?.rate ?? 0;
  }

  /** Adds the next second of the measured time, merged over all processes. Returns whether to continue. */
  see(second: Second): boolean {
    const stretch = this.stretches[this.found.length];
    if (stretch === undefined || this.found.at(-1)?.held === false) return false;
    const skipped = this.beganAt + 1;
    if (second.atSeconds > skipped + 1e-6) this.seconds.push(second);
    if (second.atSeconds < this.beganAt + stretch.seconds - 1e-6) return true;
    if (this.seconds.length > 0) this.found.push(this.judge(stretch, second.atSeconds - skipped));
    this.seconds.length = 0;
    this.beganAt += stretch.seconds;
    return this.found.at(-1)?.held ?? true;
  }

  private judge(stretch: Stretch, seconds: number): StepFound {
    const rate = opsUntil([stretch], stretch.seconds) / stretch.seconds;
    const all = addUp(
      this.seconds.map((second) => second.histogram),
      2,
    );
    const sum = (of: 'sent' | 'answered' | 'rejected' | 'errors'): number =>
      this.seconds.reduce((n, second) => n + (second[of] ?? 0), 0);
    const achieved = (sum('answered') - sum('rejected')) / seconds;
    const due = this.limits.isRejectable ? (sum('sent') - sum('rejected')) / seconds : rate;
    const p95Ms = millisecondsAt(all, 95);
    return {
      rate,
      achieved,
      p50Ms: millisecondsAt(all, 50),
      p95Ms,
      p99Ms: millisecondsAt(all, 99),
      errors: sum('errors'),
      held: achieved > 0 && achieved >= this.limits.achieved * due && p95Ms <= this.limits.p95Ms,
    };
  }
}
