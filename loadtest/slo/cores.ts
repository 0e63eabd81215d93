/** The CPU usage of the runs, and whether it explains a missed target. */
import { achievedShareOf } from '../verdict/decide.ts';
import { tallyOf } from '../verdict/tallies.ts';
import type { CeilingMeasurement, Measurement } from './records.ts';
import { median, sum } from '../results/statistics.ts';
import { coresByPart } from '../cpu.ts';

/** Above this utilisation, threads queue for a core, and latency says more about the machine than the service. */
const SATURATED = 0.8;

export interface Saturation {
  readonly available: number;
  /** The cores that the servers and the load used together. */
  readonly used: number;
  /** `coresNeeded`, rounded up. */
  readonly needed: number;
}

export function coresOf({ cpu, result }: Measurement | CeilingMeasurement) {
  const { front: main, lanes: worker, other: otherThreads, etcd } = coresByPart(new Map(Object.entries(cpu)));
  return {
    ...{ main, worker, otherThreads, etcd, redis: cpu['redis']?.total ?? 0 },
    // The driver reports the CPU time of all its processes, including children that are not sampled.
    load: result.cpuSeconds / ((result.toWallMs - result.fromWallMs) / 1000),
  };
}

/** The cores that the servers and the load used together. */
function usedBy(run: Measurement): number {
  return sum(Object.values(coresOf(run))) + (run.cpu['kafka']?.total ?? 0);
}

/**
 * An estimate of the cores that the servers and the load need together: those for the whole rate at the measured
 * cost per op, without saturation.
 *
 * @param rate the profile's rate, in ops/s
 */
export function coresNeeded(runs: readonly Measurement[], rate: number): number {
  const atFullRate = runs.map((run) => {
    const share = achievedShareOf([tallyOf(run.result, rate * run.result.seconds)]);
    return usedBy(run) / Math.min(1, share || 1 / rate);
  });
  return median(atFullRate) / SATURATED;
}

/** Returns undefined if the CPUs were not saturated. */
export function saturationOf(
  runs: readonly Measurement[],
  rate: number,
  available: number,
): Saturation | undefined {
  const used = median(runs.map(usedBy));
  if (!(used > SATURATED * available)) return undefined;
  return { available, used, needed: Math.ceil(coresNeeded(runs, rate)) };
}
