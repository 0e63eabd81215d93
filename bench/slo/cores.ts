/** The CPU usage of the runs, and whether it explains a missed target. */
import { median } from '../../loadtest/results/median.ts';
import { measuredErrorsOf } from '../../loadtest/results/result.ts';
import type { CeilingMeasurement, Measurement } from './records.ts';

/** Above this utilisation, threads queue for a core, and latency says more about the machine than the service. */
const SATURATED = 0.8;

export interface Saturation {
  readonly available: number;
  /** The cores that the servers and the load used together. */
  readonly used: number;
  /** An estimate: the cores for the whole rate at the same cost per op, without saturation. */
  readonly needed: number;
}

export function coresOf({ cpu, result }: Measurement | CeilingMeasurement) {
  const of = (prefix: string) =>
    Object.entries(cpu).flatMap(([label, used]) => (label.startsWith(prefix) ? [used] : []));
  const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
  const total = (prefix: string): number => sum(of(prefix).map((used) => used.total));
  const main = sum(of('holdfast').map((used) => used.main));
  const worker = sum(of('holdfast').map((used) => used.others[0] ?? 0));
  return {
    main,
    worker,
    otherThreads: Math.max(0, total('holdfast') - main - worker),
    etcd: total('etcd'),
    redis: total('redis'),
    // The driver reports the CPU time of all its processes, including children that are not sampled.
    load: result.cpuSeconds / ((result.toWallMs - result.fromWallMs) / 1000),
  };
}

/**
 * Returns undefined if the CPUs were not saturated.
 *
 * @param rate the profile's rate, in ops/s
 */
export function saturationOf(
  runs: readonly Measurement[],
  rate: number,
  available: number,
): Saturation | undefined {
  const usedBy = (run: Measurement): number =>
    Object.values(coresOf(run)).reduce((sum, cores) => sum + cores);
  const used = median(runs.map(usedBy));
  if (!(used > SATURATED * available)) return undefined;
  const atFullRate = runs.map((run) => {
    const { offered, achieved } = run.result;
    // A failed acquire is not followed by a release, so errors lower the offered rate too.
    const wanted = measuredErrorsOf(run.result) > 0 ? Math.max(rate, offered) : offered;
    return usedBy(run) * Math.max(1, wanted / Math.max(1, achieved));
  });
  return { available, used, needed: Math.ceil(median(atFullRate) / SATURATED) };
}
