/** Combines the runs of a point by taking the median of each figure. Pure. */
import type { Sample } from './point.ts';
import { mediansOf, sum } from '../../../loadtest/results/statistics.ts';

type Failures = (counts: number[]) => number;

/** Returns one sample per point, in order of first appearance. Failures are summed by default. */
export function medians(samples: readonly Sample[], failures: Failures = sum): Sample[] {
  const byPoint = new Map<string, Sample[]>();
  for (const sample of samples) {
    const { series, x } = sample.point;
    const key = JSON.stringify([sample.dimension, series, x]);
    byPoint.set(key, [...(byPoint.get(key) ?? []), sample]);
  }
  return [...byPoint.values()].map((runs) => combine(runs, failures));
}

function combine(samples: readonly Sample[], failures: Failures): Sample {
  const cores = mediansOf(samples.map((sample) => sample.cores));
  const memory = mediansOf(samples.map((sample) => sample.memory));
  const failed = failures(samples.map((sample) => sample.failed));
  return { ...mediansOf(samples), cores, memory, run: samples[0].run, failed };
}
