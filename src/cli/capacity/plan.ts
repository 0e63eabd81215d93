/**
 * Computes from the model how many shards, owners and gateways a load needs. Pure.
 *
 * A plan has one cluster unless the load exceeds the largest supported one. Only then is it divided among several
 * independent clusters, between which the application must choose by the lock's name.
 */
import { LIMITS } from '../../platform/limits.ts';
import {
  coresOf as coresAt,
  predict,
  type Coefficients,
  type Cores,
  type Prediction,
  type Setting,
} from './model.ts';

export interface PlanLimits {
  /**
   * The share of a main thread's or a worker's core that may be used. If one of three owners fails, the others use
   * half as much again.
   */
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
  /** The minimum number of owners. It takes two healthy ones to evict a third that half fails. */
  readonly processesMin: number;
  /** The most held locks that have been tested in one shard, and in one owner. */
  readonly locksMax: number;
  /** The rate that a cluster's audit trail may have. Absent without a trail. */
  readonly auditedOpsPerSecond?: (owners: number, shards: number) => number;
  /** Whether the machines have enough cores. Absent until they are chosen. */
  readonly hasCoresFor?: (prediction: Prediction) => boolean;
}

interface Shape {
  readonly shards: number;
  /** The owners. */
  readonly processes: number;
  readonly lanes: number;
  readonly hasGateways: boolean;
}

interface Demand {
  readonly opsPerSecond: number;
  readonly locks: number;
}

/** What a cluster runs into first as its load grows. */
export interface FirstLimit {
  readonly what: string;
  readonly atOpsPerSecond: number;
}

/** The shape and the gateways are those of one cluster. */
export interface Plan extends Shape {
  readonly opsPerSecond: number;
  readonly clusters: number;
  readonly gateways: number;
  readonly clusterOpsPerSecond: number;
  readonly prediction: Prediction;
  /** Cores in use, summed over all clusters. */
  readonly holdfastCores: number;
  readonly etcdCores: number;
  /** The limit of the planned cluster or, if there are several, of the largest supported one. */
  readonly limit: FirstLimit;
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
  processesMin: 3,
  locksMax: 10_000_000,
};

/** Cores that a process needs besides its workers: one for the main thread, and one for all others. */
const OTHER_THREADS = 2;
/** The share of its core that a gateway may use while another is down, like an owner. */
const FAILOVER_UTILIZATION = 0.9;
/** One main thread can't feed more. */
const WORKERS = [1, 2];
/** The search tries every number up to 16, and then eight for each doubling. */
const STEPS_PER_DOUBLING = 8;
const BISECTIONS = 50;
/** More than any cluster sustains. */
const OPS_PER_SECOND_MAX = 1e10;

/** A plan may have this multiple of the smallest cluster's P50 at this rate. */
const P50_HEADROOM = 1.25;
const MODERATE_OPS_PER_SECOND = 50_000;

/** The default limits, with a higher P50 if the measured machine was too slow for the default one. */
export function reachableLimits(costs: Coefficients): PlanLimits {
  const smallest = { shards: 1, processes: DEFAULT_LIMITS.processesMin, lanes: 1, hasGateways: false };
  const { p50Ms } = new Planner(costs, DEFAULT_LIMITS).predict(smallest, MODERATE_OPS_PER_SECOND);
  return { ...DEFAULT_LIMITS, p50Ms: Math.max(DEFAULT_LIMITS.p50Ms, Math.ceil(P50_HEADROOM * p50Ms)) };
}

/** Returns the plan with the fewest clusters, and then the fewest cores. Throws if even the smallest load exceeds a limit. */
export function planFor(costs: Coefficients, opsPerSecond: number, limits = DEFAULT_LIMITS, locks = 0): Plan {
  const planner = new Planner(costs, limits);
  const demand = { opsPerSecond, locks };
  const shards = sizes(1, LIMITS.shardsMax);
  const single = planner.cheapest(demand, 1, shards);
  if (single !== undefined) return single;
  const [limit] = [...shapes([LIMITS.shardsMax], [LIMITS.ownersMax])]
    .map((shape) => planner.firstLimit(shape, demand))
    .sort((a, b) => b.atOpsPerSecond - a.atOpsPerSecond);
  const plan =
    limit.atOpsPerSecond > 0 &&
    planner.cheapest(demand, Math.ceil(opsPerSecond / limit.atOpsPerSecond), shards);
  if (!plan) throw new Error('no cluster stays within the limits, even at the smallest load');
  return { ...plan, limit };
}

/** Plans a single cluster with this many shards, if one stays within the limits. */
export function planWithShards(
  costs: Coefficients,
  opsPerSecond: number,
  shards: number,
  limits = DEFAULT_LIMITS,
): Plan | undefined {
  return new Planner(costs, limits).cheapest({ opsPerSecond, locks: 0 }, 1, [shards]);
}

export function firstLimitOf(costs: Coefficients, plan: Plan, limits: PlanLimits): FirstLimit {
  const { shards, processes, lanes, hasGateways, clusterOpsPerSecond: opsPerSecond } = plan;
  const shape = { shards, processes, lanes, hasGateways };
  return new Planner(costs, limits).firstLimit(shape, { opsPerSecond, locks: 0 });
}

export function coresOf({ holdfastCores, etcdCores }: Plan): number {
  return holdfastCores + etcdCores;
}

class Planner {
  private readonly costs: Coefficients;
  private readonly limits: PlanLimits;

  constructor(costs: Coefficients, limits: PlanLimits) {
    this.costs = costs;
    this.limits = limits;
  }

  /** Returns the plan whose machines have the fewest cores. @param shards the numbers to choose from */
  cheapest(total: Demand, clusters: number, shards: readonly number[]): Plan | undefined {
    const demand = scaled(total, 1 / clusters);
    let best: { shape: Shape; prediction: Prediction; cores: number } | undefined;
    for (const shape of shapes(shards, sizes(this.limits.processesMin, LIMITS.ownersMax))) {
      if (this.machineCores(shape, 0) >= (best?.cores ?? Infinity)) continue;
      // Most shapes lack CPU time even without commits, and a prediction takes far longer than this check.
      if (this.busyPart(shape, coresAt(this.costs, this.settingOf(shape, demand.opsPerSecond), 0)) !== '')
        continue;
      const prediction = this.predict(shape, demand.opsPerSecond);
      const cores = this.machineCores(shape, this.gatewaysFor(prediction));
      if (cores < (best?.cores ?? Infinity) && this.brokenLimit(shape, demand, prediction) === '')
        best = { shape, prediction, cores };
    }
    if (best === undefined) return undefined;
    const { shape, prediction } = best;
    const { front, lanes: workers, other, etcd } = prediction.cores;
    return {
      ...{ ...shape, opsPerSecond: total.opsPerSecond, clusters, prediction },
      gateways: this.gatewaysFor(prediction),
      clusterOpsPerSecond: demand.opsPerSecond,
      holdfastCores: clusters * (front + workers + other + prediction.gatewayCores),
      etcdCores: clusters * etcd * this.limits.membersPerShard,
      limit: this.firstLimit(shape, { ...demand, locks: 0 }),
    };
  }

  /** The held locks and the gateways grow with the rate. */
  firstLimit(shape: Shape, demand: Demand): FirstLimit {
    const brokenAt = (ops: number): string =>
      this.brokenLimit(shape, scaled(demand, ops / demand.opsPerSecond), this.predict(shape, ops));
    let [low, high] = [0, OPS_PER_SECOND_MAX];
    for (let i = 0; i < BISECTIONS; i++) {
      const middle = (low + high) / 2;
      if (brokenAt(middle) === '') low = middle;
      else high = middle;
    }
    return { what: brokenAt(high), atOpsPerSecond: low };
  }

  predict(shape: Shape, opsPerSecond: number): Prediction {
    return predict(this.costs, this.settingOf(shape, opsPerSecond), this.limits.memberCores);
  }

  /** Assumes that no component waits for another's cores, and that clients send at random times. */
  private settingOf(shape: Shape, opsPerSecond: number): Setting {
    const { opsPerFrame, distanceMs } = this.limits;
    return {
      ...{ opsPerSecond, opsPerFrame, ...shape, distanceMs, isLocal: false, sendTicks: Infinity },
      forwarded: shape.hasGateways ? 1 : (shape.processes - 1) / shape.processes,
      ...{ wait: 0.5, sharedCores: undefined, extraCores: 0 },
    };
  }

  private gatewaysFor({ gatewayCores }: Prediction): number {
    if (gatewayCores === 0) return 0;
    const needed = (utilization: number): number =>
      Math.ceil(gatewayCores / (utilization - this.costs.front.second / 1e6));
    return Math.max(needed(this.limits.threadUtilization), needed(FAILOVER_UTILIZATION) + 1);
  }

  private machineCores({ shards, processes, lanes: workers }: Shape, gateways: number): number {
    const { membersPerShard, memberCores } = this.limits;
    return (
      processes * workers + (processes + gateways) * OTHER_THREADS + shards * membersPerShard * memberCores
    );
  }

  /** Returns the limit that is exceeded, or '' if none is. */
  private brokenLimit(shape: Shape, { opsPerSecond, locks }: Demand, prediction: Prediction): string {
    const { limits } = this;
    const { shards, processes } = shape;
    const { cores, opsPerCommit, p50Ms } = prediction;
    const busy = this.busyPart(shape, cores);
    if (busy !== '') return busy;
    if (limits.hasCoresFor?.(prediction) === false) return "the machines' cores";
    if (this.gatewaysFor(prediction) > LIMITS.gatewaysMax) return 'the number of gateways';
    if ((opsPerSecond * limits.bytesPerOp) / shards > limits.diskBytesPerSecond) return "etcd's disk";
    if (opsPerCommit * limits.bytesPerOp > limits.entryBytes) return "an entry's size";
    if (opsPerSecond > (limits.auditedOpsPerSecond?.(processes, shards) ?? Infinity))
      return 'the audit threads';
    // One owner may be down.
    if (locks > limits.locksMax * Math.min(shards, Math.max(1, processes - 1))) return 'the held locks';
    // Far beyond saturation the round trip grows without bound, and the prediction is NaN.
    return p50Ms <= limits.p50Ms ? '' : `the P50 of ${limits.p50Ms} ms`;
  }

  /** Returns the part that needs more CPU time than it may use, or '' if none does. */
  private busyPart({ shards, processes, lanes: workers }: Shape, cores: Cores): string {
    const { threadUtilization, memberCores, memberUtilization } = this.limits;
    if (cores.front / processes > threadUtilization) return "the owners' main threads";
    if (cores.lanes / (processes * workers) > threadUtilization) return 'the workers';
    return cores.etcd / shards > memberCores * memberUtilization ? "etcd's CPU" : '';
  }
}

function scaled({ opsPerSecond, locks }: Demand, factor: number): Demand {
  return { opsPerSecond: opsPerSecond * factor, locks: locks * factor };
}

function sizes(least: number, most: number): number[] {
  const all: number[] = [];
  for (let n = least; n < most; n += Math.ceil(2 ** Math.floor(Math.log2(n)) / STEPS_PER_DOUBLING))
    all.push(n);
  return [...all, most];
}

function* shapes(shardCounts: readonly number[], ownerCounts: readonly number[]): Generator<Shape> {
  for (const shards of shardCounts)
    for (const processes of ownerCounts)
      for (const workers of WORKERS)
        for (const hasGateways of [false, true]) yield { shards, processes, lanes: workers, hasGateways };
}
