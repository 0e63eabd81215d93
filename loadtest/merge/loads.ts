/** `holdfast load --merge`. */
import { z } from 'zod';
import type { Driver, LoadResult } from '../results/result.ts';
import { sum } from '../results/statistics.ts';
import { Knee, type StepLimits } from '../schedule/knee.ts';
import type { Stretch } from '../schedule/rate.ts';
import { checkSame, mergeConcurrent, readResults, resultSchema } from './files.ts';

/** The JSON result of `holdfast load`. */
export interface DriverResult extends LoadResult {
  /** A closed loop has no stretches. */
  readonly plan: {
    readonly stretches: readonly Stretch[];
    readonly seconds?: number;
    readonly limits: StepLimits;
  };
  /** In a merged result, the measured time of the driver that stopped first. */
  readonly shortestSeconds?: number;
  /** A merged result has none, so that it is not counted again. */
  readonly driver?: Driver;
}

const planSchema = z.object({
  stretches: z.array(z.object({ seconds: z.number(), from: z.number(), to: z.number() })),
  limits: z.object({ p95Ms: z.number(), achieved: z.number() }),
});

export function mergeLoads(paths: readonly string[]): DriverResult {
  const results = readResults<DriverResult & { driver: Driver }>(paths, 'load', {
    ...resultSchema.shape,
    plan: planSchema,
  });
  checkSame(results, 'workloads or protocols', ({ workload, protocol }) => [workload, protocol]);
  checkSame(results, 'durations', ({ plan }) => plan.stretches.map(({ seconds }) => seconds));
  checkSame(results, 'objectives', ({ plan }) => plan.limits);
  const [{ plan, steps }] = results;
  const total = (i: number, end: 'from' | 'to'): number =>
    sum(results.map((one) => one.plan.stretches[i][end]));
  const stretches = plan.stretches.map(({ seconds }, i) => ({
    seconds,
    from: total(i, 'from'),
    to: total(i, 'to'),
  }));
  const shortestSeconds = Math.min(...results.map(({ seconds }) => seconds));
  const merged = { ...mergeConcurrent(results), plan: { ...plan, stretches }, shortestSeconds };
  if (steps === undefined) return merged;
  // Each driver stops at the first step that it misses, so later steps lacked its load.
  const knee = new Knee(stretches, plan.limits, merged.demand);
  for (const second of merged.timeline) if (second.atSeconds <= shortestSeconds) knee.see(second);
  return { ...merged, steps: knee.found, knee: knee.rate };
}
