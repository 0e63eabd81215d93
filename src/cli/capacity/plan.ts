/**
 * Computes from the model how many shards, processes and cores a given rate of ops needs. Pure.
 *
 * A cell is a set of processes that share shards: a separate Holdfast cluster, which clients choose by a
 * function of the lock name. Every worker of a cell commits to each of its shards, so the commits per shard
 * grow with workers × processes. A single cell for a huge load would use up its etcd on small commits.
 */
import { predict, type Coefficients, type Prediction, type Setting } from './model.ts';

export interface PlanLimits {
  /** The share of a front's or a worker's core that may be used. */
  readonly threadUtilization: number;
  /** The cores of each etcd member, and the share of them that may be used. */
  readonly memberCores: number;
  readonly memberUtilization: number;
  readonly membersPerShard: number;
  /**
   * Journal bytes per op (for names of 21 bytes), and the rate at which a member's disk can write and sync.
   */
  readonly bytesPerOp: number;
  readonly diskBytesPerSecond: number;
  /** The maximum size of a journal entry (limits.ts). */
  readonly entryBytes: number;
  readonly p50Ms: number;
  readonly opsPerFrame: number;
  readonly distanceMs: number;
  /** The minimum number of processes per cell, so that one can fail. */
  readonly processesMin: number;
  /** The rate that a cell's audit trail may have with this many processes. Absent without a trail. */
  readonly auditedOpsPerSecond?: (processes: number) => number;
}

export interface Plan {
  readonly opsPerSecond: number;
  readonly cells: number;
  /** Shards, processes and workers are per cell. */
  readonly shards: number;
  readonly processes: number;
  readonly lanes: number;
  readonly cellOpsPerSecond: number;
  readonly prediction: Prediction;
  /** Cores are summed over all cells. */
  readonly holdfastCores: number;
  readonly etcdCores: number;
  /** The limit that more load would exceed first. */
  readonly limit: string;
}

export const DEFAULT_LIMITS: PlanLimits = {
  threadUtilization: 0.6,
  memberCores: 4,
  memberUtilization: 0.5,
  membersPerShard: 3,
  bytesPerOp: 31,
  diskBytesPerSecond: 100e6,
  entryBytes: 256 * 1024,
  p50Ms: 5,
  opsPerFrame: 64,
  distanceMs: 0.5,
  processesMin: 2,
};

const SHARDS = [1, 2, 3, 4, 6, 8, 12, 16];
const PROCESSES_MAX = 16;
const WORKERS = [1, 2, 4];
const STEPS = 20;

interface Shape {
  readonly shards: number;
  readonly processes: number;
  readonly lanes: number;
}

/** A plan may have this multiple of the smallest cell's P50 at this rate. */
const P50_HEADROOM = 1.25;
const MODERATE_OPS_PER_SECOND = 50_000;

/** The default limits, with a higher P50 if the measured machine was too slow for the default one. */
export function reachableLimits(costs: Coefficients): PlanLimits {
  const smallest = { shards: 1, processes: DEFAULT_LIMITS.processesMin, lanes: 1 };
  const { p50Ms } = predictFor(costs, MODERATE_OPS_PER_SECOND, smallest, DEFAULT_LIMITS);
  return { ...DEFAULT_LIMITS, p50Ms: Math.max(DEFAULT_LIMITS.p50Ms, Math.ceil(P50_HEADROOM * p50Ms)) };
}

/** Returns the plan with the fewest cores. Throws if even the smallest load exceeds a limit. */
export function planFor(costs: Coefficients, opsPerSecond: number, limits = DEFAULT_LIMITS): Plan {
  let best: Plan | undefined;
  for (const shape of shapes(limits)) {
    const plan = planOf(costs, opsPerSecond, shape, limits);
    if (plan !== undefined && (best === undefined || coresOf(plan) < coresOf(best))) best = plan;
  }
  if (best === undefined) throw new Error('no cell stays within the limits, even at the smallest load');
  return best;
}

/**
 * Plans a single cell with `shards` shards and the fewest processes that stay within the limits, if there is
 * such a plan.
 */
export function planOneCell(
  costs: Coefficients,
  opsPerSecond: number,
  shards: number,
  limits = DEFAULT_LIMITS,
): Plan | undefined {
  for (let processes = limits.processesMin; processes <= 1_024; processes = Math.ceil(processes * 1.25)) {
    const shape = { shards, processes, lanes: 1 };
    if (brokenLimit(predictFor(costs, opsPerSecond, shape, limits), opsPerSecond, shape, limits) === '') {
      return complete(costs, opsPerSecond, 1, shape, limits, 'processes');
    }
  }
  return undefined;
}

export function coresOf({ holdfastCores, etcdCores }: Plan): number {
  return holdfastCores + etcdCores;
}

function* shapes(limits: PlanLimits): Generator<Shape> {
  for (const shards of SHARDS) {
    for (let processes = limits.processesMin; processes <= PROCESSES_MAX; processes++) {
      for (const workers of WORKERS) yield { shards, processes, lanes: workers };
    }
  }
}

function planOf(
  costs: Coefficients,
  opsPerSecond: number,
  shape: Shape,
  limits: PlanLimits,
): Plan | undefined {
  const broken = (ops: number): string =>
    brokenLimit(predictFor(costs, ops, shape, limits), ops, shape, limits);
  const { capacity, limit } = capacityOf(broken, opsPerSecond);
  if (capacity <= 0) return undefined;
  const cells = Math.ceil(opsPerSecond / capacity);
  return complete(costs, opsPerSecond, cells, shape, limits, limit);
}

/**
 * Returns the highest rate up to `most` that stays within the limits, and the limit that is exceeded above
 * it.
 */
function capacityOf(broken: (ops: number) => string, most: number): { capacity: number; limit: string } {
  if (broken(most) === '') return { capacity: most, limit: 'none: it has spare capacity' };
  let [low, high] = [0, most];
  for (let i = 0; i < STEPS; i++) {
    const middle = (low + high) / 2;
    if (broken(middle) === '') low = middle;
    else high = middle;
  }
  return { capacity: Math.floor(low), limit: broken(high) };
}

function complete(
  costs: Coefficients,
  opsPerSecond: number,
  cells: number,
  shape: Shape,
  limits: PlanLimits,
  limit: string,
): Plan {
  const cellOpsPerSecond = opsPerSecond / cells;
  const prediction = predictFor(costs, cellOpsPerSecond, shape, limits);
  const { front, lanes: workers, other, etcd } = prediction.cores;
  return {
    ...{ opsPerSecond, cells, ...shape, cellOpsPerSecond, prediction, limit },
    holdfastCores: cells * (front + workers + other),
    etcdCores: cells * etcd * limits.membersPerShard,
  };
}

/** Assumes that each component has its own machines, and that clients send at random times. */
function predictFor(costs: Coefficients, opsPerSecond: number, shape: Shape, limits: PlanLimits): Prediction {
  const { opsPerFrame, distanceMs, memberCores } = limits;
  const setting: Setting = {
    ...{ opsPerSecond, opsPerFrame, ...shape, distanceMs, isLocal: false, sendTicks: Infinity },
    forwarded: (shape.processes - 1) / shape.processes,
    ...{ wait: 0.5, sharedCores: undefined, extraCores: 0 },
  };
  return predict(costs, setting, memberCores);
}

/** Returns the limit that is exceeded, or '' if none is. */
function brokenLimit(
  { cores, opsPerCommit, p50Ms }: Prediction,
  opsPerSecond: number,
  { shards, processes, lanes: workers }: Shape,
  limits: PlanLimits,
): string {
  if (cores.front / processes > limits.threadUtilization) return 'the fronts';
  if (cores.lanes / (processes * workers) > limits.threadUtilization) return 'the workers';
  if (cores.etcd / shards > limits.memberCores * limits.memberUtilization) return "etcd's processors";
  if ((opsPerSecond * limits.bytesPerOp) / shards > limits.diskBytesPerSecond) return "etcd's disk";
  if (opsPerCommit * limits.bytesPerOp > limits.entryBytes) return "an entry's size";
  if (opsPerSecond > (limits.auditedOpsPerSecond?.(processes) ?? Infinity)) return 'the audit threads';
  if (p50Ms > limits.p50Ms) return 'P50';
  return '';
}
