/**
 * Formulas for the CPU cost and the latency of a load. Pure.
 *
 * A chain is the sequence of one worker's commits on one shard. There are fewer than workers + shards
 * chains (storage/slots/placement/shares.ts).
 *
 * R is the round trip time of a commit, and v is the rate at which new ops reach a chain (a frame
 * with several ops for one chain counts once).
 *
 *   spacing of commits            S = R with one commit in flight, and R / (d − ½) with up to d of them
 *       The depth d grows with the distance to etcd (worker/term/pace.ts).
 *   commits/s of a chain          C = 1 / (S + e^(−v·S) / v)
 *       A chain commits again after S if an op arrived meanwhile (1 − e^(−v·S)),
 *       and otherwise waits for the next arrival, 1 / v on average.
 *   ops per commit                k = ops/s of the chain / C
 *   round trip                    R = base + perOp · k · s + perNeighbour · (chains of the shard − 1)
 *                                     + queue · u / (1 − u) + distance
 *       The commit's response waits while the worker processes k · s ops for its s shards.
 *       u is the utilization of the busiest thread, or of the cores if that is higher.
 *   latency, P50                  = overhead + overheadQueue · u / (1 − u) + hop · forwarded + R + wait · S · S·C
 *       An op waits for the rest of the spacing, if a commit has just left (S·C of the time), and then for
 *       its own commit. The rest is half of S for ops that arrive at random. With one commit in flight it is
 *       all of S for ops sent in reaction to responses, because the next commit starts before those are sent.
 *   CPU time per second           = Σ cost × rate, for each component
 *       A client's frame becomes one frame for each owner that it has ops for, so an op costs the main threads
 *       more as owners are added. Frames that share a link in one event-loop turn are merged, which is left out.
 *
 * R depends on k and u, both depend on C, and C depends on R, so they are solved by iteration.
 */
import { LIMITS } from '../../platform/limits.ts';

/** The load, and the deployment that serves it. */
export interface Setting {
  readonly opsPerSecond: number;
  readonly opsPerFrame: number;
  /** The owners. */
  readonly processes: number;
  /** Whether clients connect to gateways, so that every op is forwarded. */
  readonly hasGateways?: boolean;
  /** Workers per process. */
  readonly lanes: number;
  readonly shards: number;
  /** The share of ops, 0–1, that reach a process that does not own their slot. */
  readonly forwarded: number;
  /** True if all names in a frame belong to the process that receives it. */
  readonly isLocal: boolean;
  /** Network round trip time to etcd, in addition to that of the measurements. */
  readonly distanceMs: number;
  /** The most commits that a chain may have in flight. Default: the limit of this version. */
  readonly depthMax?: number;
  /**
   * How many times per second clients send, since the load driver batches the ops that are due. Infinity
   * means continuously.
   */
  readonly sendTicks: number;
  /**
   * The share of a commit in flight that the median op waits for: ½, or 1 if ops are sent in reaction to
   * responses.
   */
  readonly wait: number;
  /** Cores shared by all components and the load driver. undefined if each component has its own machine. */
  readonly sharedCores: number | undefined;
  /** How many of the shared cores other programs use. */
  readonly extraCores: number;
}

/** CPU time in µs per op, per frame, and so on. */
export interface FrontCosts {
  readonly op: number;
  readonly frame: number;
  /** Per round whose responses reach the front. */
  readonly round: number;
  /** The extra cost of forwarding an op, summed over the fronts of both processes. */
  readonly forward: number;
  /** The fixed cost per process and second. */
  readonly second: number;
}

export interface WorkerCosts {
  readonly op: number;
  readonly commit: number;
  readonly second: number;
}

export interface EtcdCosts {
  readonly op: number;
  readonly commit: number;
  readonly second: number;
}

/** Threads of a process that are neither its front nor a worker: garbage collection, compiler, leases. */
export interface OtherCosts {
  readonly op: number;
  readonly second: number;
}

export interface LoadCosts {
  readonly op: number;
  readonly frame: number;
  readonly second: number;
}

export interface RoundTrip {
  readonly baseMs: number;
  readonly perOpMs: number;
  readonly perNeighbourMs: number;
  readonly queueMs: number;
}

export interface ResponseLatency {
  readonly overheadMs: number;
  readonly queueMs: number;
  readonly hopMs: number;
  /** P95 as a multiple of P50. */
  readonly p95OfP50: number;
}

export interface Coefficients {
  readonly front: FrontCosts;
  readonly lanes: WorkerCosts;
  readonly other: OtherCosts;
  readonly etcd: EtcdCosts;
  readonly load: LoadCosts;
  readonly roundTrip: RoundTrip;
  readonly answering: ResponseLatency;
}

/** The CPU time that a server setting adds to each op, in µs. */
export type ExtraCosts = Omit<Cores, 'load'>;

/** Cores used by each component, summed over all processes, workers and shards. */
export interface Cores {
  readonly front: number;
  readonly lanes: number;
  readonly other: number;
  readonly etcd: number;
  readonly load: number;
}

export interface Prediction {
  readonly commitsPerSecond: number;
  readonly opsPerCommit: number;
  readonly commitMs: number;
  readonly p50Ms: number;
  readonly p95Ms: number;
  readonly cores: Cores;
  /** What the load costs the gateways' main threads, in addition to `cores`. */
  readonly gatewayCores: number;
  /** See `utilizationOf`. */
  readonly utilization: number;
  /** True if the load needs more CPU time than is available. */
  readonly isSaturated: boolean;
}

/** Above this utilization, the queueing formula is meaningless. */
const UTILIZATION_MAX = 0.97;
const ITERATIONS = 400;
/** The share of each correction that is applied. Without damping, the iteration oscillates. */
const DAMPING = 0.2;
/** Smaller steps don't change any printed figure. */
const CLOSE_MS = 1e-7;
const MICRO = 1e-6;
/** `FrontCosts.forward` was measured with two owners, and clients' frames of this many ops. */
const FORWARD_OPS_PER_FRAME = 64;

export function withExtraCosts(costs: Coefficients, extra: ExtraCosts): Coefficients {
  const raised = <P extends keyof ExtraCosts>(part: P): Coefficients[P] => ({
    ...costs[part],
    op: costs[part].op + extra[part],
  });
  return {
    ...costs,
    front: raised('front'),
    lanes: raised('lanes'),
    other: raised('other'),
    etcd: raised('etcd'),
  };
}

export function chainsOf({ processes, lanes: workers, shards }: Setting): number {
  const all = processes * workers;
  return all % shards === 0 || shards % all === 0 ? Math.max(all, shards) : all + shards - 1;
}

export function shardsOfWorker(setting: Setting): number {
  return chainsOf(setting) / (setting.processes * setting.lanes);
}

/** Returns the frames per second on links, beyond those that `FrontCosts.forward` includes. */
export function extraLinkFrames({
  opsPerSecond,
  opsPerFrame,
  processes,
  hasGateways,
  forwarded,
}: Setting): number {
  const owners = hasGateways ? processes : processes - 1;
  if (owners === 0) return 0;
  const reached = owners * (1 - (1 - forwarded / owners) ** opsPerFrame);
  return opsPerSecond * Math.max(0, reached / opsPerFrame - 1 / FORWARD_OPS_PER_FRAME);
}

/** A gateway and an owner each pay half of a forwarded op, and their end of the link. */
function gatewayUs({ op, frame, forward }: FrontCosts, setting: Setting): number {
  const { opsPerSecond: ops, opsPerFrame, hasGateways } = setting;
  return hasGateways
    ? ((op + forward) / 2) * ops + frame * (ops / opsPerFrame + extraLinkFrames(setting))
    : 0;
}

/** Returns how many times per second new ops reach one chain. */
export function arrivalsOfChain(setting: Setting): number {
  const { opsPerSecond, opsPerFrame, processes, isLocal, sendTicks } = setting;
  const chains = chainsOf(setting);
  const reached = isLocal ? chains / processes : chains;
  const isHit = 1 - (1 - 1 / reached) ** opsPerFrame;
  const frames = (opsPerSecond / opsPerFrame) * isHit * (reached / chains);
  return sendTicks === Infinity ? frames : sendTicks * -Math.expm1(-frames / sendTicks);
}

/** Returns how many commits a chain may have in flight. */
export function depthOf({ distanceMs, depthMax = LIMITS.pipelineDepthMax }: Setting): number {
  return Math.max(1, Math.min(depthMax, Math.floor(distanceMs / LIMITS.pipelineStepMs)));
}

/** Returns S, the shortest time between two commits of a chain. */
function spacingMs(commitMs: number, depth: number): number {
  return depth === 1 ? commitMs : commitMs / (depth - 0.5);
}

/** Returns the commits per second of one chain, at most 1 / S. `spacingSeconds` is S. */
export function commitsOfChain(spacingSeconds: number, arrivals: number): number {
  if (arrivals <= 0) return 0;
  return 1 / (spacingSeconds + Math.exp(-arrivals * spacingSeconds) / arrivals);
}

export function queueing(utilization: number): number {
  const u = Math.min(UTILIZATION_MAX, Math.max(0, utilization));
  return u / (1 - u);
}

/** Returns the latency without overhead: the wait for the next commit, plus that commit. */
export function commitLatencyMs(
  commitMs: number,
  commitsOfOneChain: number,
  wait: number,
  depth = 1,
): number {
  const spacing = spacingMs(commitMs, depth);
  // In a pipeline, responses arrive midway between two commits.
  const share = depth === 1 ? wait : 0.5;
  return commitMs + share * spacing * Math.min(1, (spacing / 1000) * commitsOfOneChain);
}

/** @param commits per second, summed over all chains */
export function coresOf(costs: Coefficients, setting: Setting, commits: number): Cores {
  const { opsPerSecond: ops, opsPerFrame, processes, lanes: workers, shards, forwarded } = setting;
  const frames = ops / opsPerFrame;
  const { front, lanes: worker, other, etcd, load } = costs;
  const frontUs =
    front.op * ops +
    front.frame * (frames + 2 * extraLinkFrames(setting)) +
    front.round * commits +
    front.forward * forwarded * ops;
  return {
    front: MICRO * (frontUs - gatewayUs(front, setting) + front.second * processes),
    lanes: MICRO * (worker.op * ops + worker.commit * commits + worker.second * processes * workers),
    other: MICRO * (other.op * ops + other.second * processes),
    etcd: MICRO * (etcd.op * ops + etcd.commit * commits + etcd.second * shards),
    load: MICRO * (load.op * ops + load.frame * frames + load.second),
  };
}

/**
 * Returns the highest utilization among the fronts, the workers, and the shared cores or else an etcd member.
 *
 * @param memberCores the cores of one etcd member, if no cores are shared
 */
export function utilizationOf(setting: Setting, cores: Cores, memberCores: number): number {
  const { sharedCores, extraCores, processes, lanes: workers, shards } = setting;
  const used = cores.front + cores.lanes + cores.other + cores.etcd + cores.load + extraCores;
  const machine = sharedCores === undefined ? cores.etcd / (shards * memberCores) : used / sharedCores;
  return Math.max(machine, cores.front / processes, cores.lanes / (processes * workers));
}

/** @param memberCores the cores of one etcd member, if no cores are shared */
export function predict(costs: Coefficients, setting: Setting, memberCores = 1): Prediction {
  const chains = chainsOf(setting);
  const arrivals = arrivalsOfChain(setting);
  const depth = depthOf(setting);
  const { baseMs, perOpMs, perNeighbourMs, queueMs } = costs.roundTrip;
  const fixedMs = baseMs + perNeighbourMs * (chains / setting.shards - 1) + setting.distanceMs;
  let commitMs = fixedMs;
  for (let i = 0; i < ITERATIONS; i++) {
    const commits = commitsOfChain(spacingMs(commitMs, depth) / 1000, arrivals);
    const utilization = utilizationOf(setting, coresOf(costs, setting, commits * chains), memberCores);
    const opsPerCommit = commits === 0 ? 0 : setting.opsPerSecond / chains / commits;
    const next = fixedMs + perOpMs * opsPerCommit * shardsOfWorker(setting) + queueMs * queueing(utilization);
    const step = DAMPING * (next - commitMs);
    commitMs += step;
    if (Math.abs(step) < CLOSE_MS) break;
  }
  const commits = commitsOfChain(spacingMs(commitMs, depth) / 1000, arrivals);
  const cores = coresOf(costs, setting, commits * chains);
  const utilization = utilizationOf(setting, cores, memberCores);
  const { overheadMs, queueMs: responseQueueMs, hopMs, p95OfP50 } = costs.answering;
  const p50Ms =
    overheadMs +
    responseQueueMs * queueing(utilization) +
    hopMs * setting.forwarded +
    commitLatencyMs(commitMs, commits, setting.wait, depth);
  return {
    commitsPerSecond: commits * chains,
    opsPerCommit: commits === 0 ? 0 : setting.opsPerSecond / chains / commits,
    commitMs,
    p50Ms,
    p95Ms: p50Ms * p95OfP50,
    cores,
    gatewayCores: MICRO * gatewayUs(costs.front, setting),
    utilization,
    isSaturated: utilization >= UTILIZATION_MAX,
  };
}
