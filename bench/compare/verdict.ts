/**
 * Decides from paired runs whether a figure has changed. Pure.
 *
 * One run gives one ratio. The seconds of a run are not independent samples, because a process keeps its compiled
 * code and its heap layout until it ends. The ratios are averaged as logarithms, so that 0.5 and 2 cancel out.
 */
import { sum } from '../../loadtest/results/statistics.ts';

/** How a figure is judged. The factors are above 1, and apply in both directions. */
export interface Criteria {
  readonly better: 'lower' | 'higher';
  /** A difference is clear if its whole confidence interval lies beyond this factor. */
  readonly tolerance: number;
  /** Without a clear difference, runs are added until the interval rules out a loss of this factor. */
  readonly resolution: number;
  /** The least standard deviation to assume for one run's ratio, because a few runs can agree by chance. */
  readonly noise?: number;
  /** Smaller values count as this one. It gives a ratio to figures that can be 0. */
  readonly floor: number;
}

export type Pair<T> = readonly [candidate: T, baseline: T];

export interface Judgement {
  /** The geometric mean of candidate ÷ baseline. */
  readonly ratio: number;
  /** The ratio's 95 % confidence interval. It is unbounded with fewer than `RUNS_MIN` runs. */
  readonly low: number;
  readonly high: number;
  readonly verdict: 'faster' | 'slower' | 'no clear difference';
  /** Whether further runs are unnecessary. */
  readonly isSettled: boolean;
}

/** Two ratios agree by chance too often. */
export const RUNS_MIN = 3;

/** The 97.5th percentile of Student's t distribution, for 3, 4, … runs. The last value is safe for any more. */
const STUDENT_T = [4.3, 3.18, 2.78, 2.57, 2.45, 2.36, 2.31, 2.26, 2.23, 2.2, 2.18, 2.16, 2.14, 2.13];

export function judge(runs: readonly Pair<number>[], criteria: Criteria): Judgement {
  const { better, tolerance, resolution, floor, noise = 0 } = criteria;
  const logs = runs.map(([ours, theirs]) => Math.log(Math.max(ours, floor) / Math.max(theirs, floor)));
  const mean = sum(logs) / logs.length;
  const margin = marginOf(logs, mean, noise);
  const [ratio, low, high] = [mean, mean - margin, mean + margin].map(Math.exp);
  const [leastLoss, mostLoss] = better === 'lower' ? [low, high] : [1 / high, 1 / low];
  if (leastLoss > tolerance) return { ratio, low, high, verdict: 'slower', isSettled: true };
  if (mostLoss < 1 / tolerance) return { ratio, low, high, verdict: 'faster', isSettled: true };
  return { ratio, low, high, verdict: 'no clear difference', isSettled: mostLoss < resolution };
}

function marginOf(values: readonly number[], mean: number, noise: number): number {
  const count = values.length;
  if (count < RUNS_MIN) return Infinity;
  const variance = sum(values.map((value) => (value - mean) ** 2)) / (count - 1);
  return (
    STUDENT_T[Math.min(count - RUNS_MIN, STUDENT_T.length - 1)] *
    Math.sqrt(Math.max(variance, noise ** 2) / count)
  );
}
