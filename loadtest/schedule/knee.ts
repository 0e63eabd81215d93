/**
 * Watches a run whose rate rises in steps, and stops it when the server cannot sustain a step. The start of a step
 * is not judged, because the rate changes during it.
 */
import type { Demand } from '../results/demand.ts';
import { addUp, latencyOf } from '../results/latency.ts';
import type { StepFound } from '../results/result.ts';
import { sum } from '../results/statistics.ts';
import type { Tally } from '../results/tally.ts';
import type { Second } from '../results/timeline.ts';
import type { Targets } from '../slo/config.ts';
import { decide, percentilesOf } from '../verdict/decide.ts';
import { opsUntil, type Stretch } from './rate.ts';

export interface StepLimits {
  readonly p95Ms: number;
  /** The minimum share of due ops that must get a response, from 0 to 1. */
  readonly achieved: number;
}

export function stepTargetsOf({ achieved, p95Ms }: StepLimits): Targets {
  return { achieved, p95Ms };
}

/** The unjudged start of a step: a second, or a whole cycle if that leaves time to judge. */
export function settleSecondsOf(stretch: Stretch, cycleSeconds = 0): number {
  return Math.ceil(cycleSeconds) < stretch.seconds ? Math.max(1, Math.ceil(cycleSeconds)) : 1;
}

export class Knee {
  private readonly stretches: readonly Stretch[];
  private readonly limits: StepLimits;
  private readonly demand: Demand | undefined;
  private readonly seconds: Second[] = [];
  readonly found: StepFound[] = [];
  /** When the current step began, in seconds of the measured time. */
  private beganAt = 0;

  /** @param stretches each of at least two seconds */
  constructor(stretches: readonly Stretch[], limits: StepLimits, demand?: Demand) {
    this.demand = demand;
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
    const settledAt = this.beganAt + settleSecondsOf(stretch, this.demand?.cycleSeconds);
    if (second.atSeconds > settledAt + 1e-6) this.seconds.push(second);
    if (second.atSeconds < this.beganAt + stretch.seconds - 1e-6) return true;
    if (this.seconds.length > 0) this.found.push(this.judge(stretch, second.atSeconds - settledAt));
    this.seconds.length = 0;
    this.beganAt += stretch.seconds;
    return this.found.at(-1)?.held ?? true;
  }

  private judge(stretch: Stretch, seconds: number): StepFound {
    const rate = opsUntil([stretch], stretch.seconds) / stretch.seconds;
    const tally = this.tallyOf(stretch, rate * seconds, seconds);
    const { status } = decide({ tallies: [tally], targets: stepTargetsOf(this.limits) });
    const { achieved, errors, latency } = tally;
    return {
      rate,
      achieved: achieved / seconds,
      ...percentilesOf(latency),
      errors,
      held: status === 'met',
      tally,
    };
  }

  private tallyOf(stretch: Stretch, planned: number, seconds: number): Tally {
    const { demand } = this;
    const total = (of: 'sent' | 'answered' | 'rejected' | 'skipped' | 'errors'): number =>
      sum(this.seconds.map((second) => second[of] ?? 0));
    const histograms = this.seconds.map((second) => second.histogram);
    return {
      ...{ seconds, planned, isStep: true, unsent: 0, byKind: undefined },
      demand: demand && { ...demand, warmupSeconds: settleSecondsOf(stretch, demand.cycleSeconds) },
      slack: sum(Object.values(demand?.slack ?? {})),
      offered: total('sent'),
      achieved: total('answered') - total('rejected'),
      rejected: total('rejected'),
      skipped: total('skipped'),
      errors: total('errors'),
      allErrors: total('errors'),
      latency: latencyOf(addUp(histograms, 2)),
    };
  }
}
