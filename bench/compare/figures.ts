/** The figures that a row can compare, and how much each may differ. */
import type { Criteria } from './verdict.ts';

/** What one version did in one run. */
export interface Observation {
  /** Successful ops per second, counted by the servers, up to the offered rate. */
  readonly completed: number;
  /** Of all Holdfast processes, without etcd and the driver. */
  readonly cpuUsPerOp: number;
  readonly p50Ms: number;
  readonly p95Ms: number;
  /** The share of the driver's responses that were errors, such as `overloaded`. */
  readonly rejectedPercent: number;
  /** Both are 0 in a row without the small application. */
  readonly applicationP99Ms: number;
  readonly applicationLost: number;
}

export interface Figure extends Criteria {
  readonly title: string;
  readonly field: keyof Observation;
}

export const CPU: Figure = {
  title: 'CPU time per op, µs',
  field: 'cpuUsPerOp',
  ...{ better: 'lower', tolerance: 1.03, resolution: 1.1, floor: 0.01, noise: 0.035 },
};

/** With few ops per message, the cost of an op depends more on how the scheduler groups them. */
export const UNBATCHED_CPU: Figure = { ...CPU, noise: 0.06 };

export const COMPLETED: Figure = {
  title: 'completed ops/s',
  field: 'completed',
  ...{ better: 'higher', tolerance: 1.03, resolution: 1.1, floor: 1 },
};

const LATENCY = { better: 'lower', tolerance: 1.3, resolution: 3, floor: 1 } as const;
export const P50: Figure = { title: 'P50, ms', field: 'p50Ms', ...LATENCY };
export const P95: Figure = { title: 'P95, ms', field: 'p95Ms', ...LATENCY };
export const APPLICATION_P99: Figure = {
  title: "small application's P99, ms",
  field: 'applicationP99Ms',
  ...LATENCY,
};

const FAILURES = { better: 'lower', tolerance: 1.5, resolution: 3, floor: 1 } as const;
export const REJECTED: Figure = { title: 'rejected ops, %', field: 'rejectedPercent', ...FAILURES };
export const APPLICATION_LOST: Figure = {
  title: "small application's lost locks",
  field: 'applicationLost',
  ...FAILURES,
};

/** For saturated servers, which compete for the cores, so that one's gain is the other's loss. */
export function noisy(figure: Figure): Figure {
  return { ...figure, tolerance: 1.1, resolution: 1.4, noise: 0.12 };
}
