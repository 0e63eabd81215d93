/** The result of a load run, and the merging of results from several processes. */
import { addCounts, type ByKind, type Demand, mergeDemands } from './demand.ts';
import { mergeLatencies, type Latency } from './latency.ts';
import type { Tally } from './tally.ts';
import { mergeTimelines, type Second } from './timeline.ts';

export { latencyOf, mergeLatencies, newHistogram, type Latency } from './latency.ts';
export type { Second } from './timeline.ts';

export type Protocol = 'binary' | 'json' | 'http';

/** Safety violations. The run fails unless all counts are 0. */
export interface Safety {
  /**
   * Times that two clients believed they held an exclusive lock at once, or more than `limit` a semaphore.
   */
  readonly twoHolders: number;
  /**
   * Grants whose fencing token was not above that of an exclusive grant known before the request was sent.
   */
  readonly fallingFences: number;
  /** Descriptions of the first ten violations. */
  readonly examples: readonly string[];
}

/** The delays that a request typically met in one process. */
export interface ProcessDelays {
  readonly id: string;
  readonly isGateway: boolean;
  /** Whether its shards are embedded. Absent in the results of earlier versions. */
  readonly isEmbedded?: boolean;
  /** Event loop delays. */
  readonly mainMs: number;
  readonly workerMs: number;
  /** The round trip of a commit to its slowest shard. */
  readonly commitMs: number;
  readonly shard: string;
  /** The P95 from reading a request to writing its response, of ops that never wait for a lock. */
  readonly responseMs: number;
  /** The requests that it rejected with `overloaded`, by reason. */
  readonly overloaded: Readonly<Record<string, number>>;
}

export interface ServerMetrics {
  readonly processes: readonly ProcessDelays[];
  /** Why the metrics of a process could not be read. */
  readonly failure?: string | undefined;
}

/** The limits that an operator sets for a caller, by their error codes. */
export const CALLER_LIMITS: ReadonlyMap<string, string> = new Map([
  ['rate_limited', 'the rate limit'],
  ['quota_exceeded', 'a quota'],
]);

export interface StepFound {
  /** The rate that was asked for, in ops/s. */
  readonly rate: number;
  readonly achieved: number;
  readonly p50Ms: number;
  readonly p95Ms: number;
  readonly p99Ms: number;
  readonly errors: number;
  readonly held: boolean;
  readonly tally: Tally;
}

export interface LoadResult {
  readonly workload: string;
  readonly protocol: Protocol;
  /** The measured time. It is shorter than requested if the run was stopped. */
  readonly seconds: number;
  readonly processes: number;
  readonly sockets: number;
  readonly opsPerFrame: number;
  /** In ops/s: the ops that were due in the measured time, and those of them that succeeded before its end. */
  readonly offered: number;
  readonly achieved: number;
  readonly answered: number;
  /**
   * Ops that got no response on a live connection, were lost with a connection, or never found a free client.
   */
  readonly withoutResponse: number;
  readonly cut: number;
  readonly unsent: number;
  readonly errors: Readonly<Record<string, number>>;
  /**
   * How many of `errors`, `cut` and `unanswered` belong to ops that were due outside the measured time, for
   * example during the warm-up. Absent in the results of earlier versions.
   */
  readonly unmeasuredErrors?: number;
  /** Expected rejections, such as `lock_held`, by code. They are included in `answered`, but not in `achieved`. */
  readonly refusals: Readonly<Record<string, number>>;
  /**
   * What the run should deliver, the ops of the measured time that it sent, and those that it skipped because of an
   * expected rejection. All three are absent in the results of earlier versions.
   */
  readonly demand?: Demand;
  readonly sentByKind?: ByKind;
  readonly skippedByKind?: ByKind;
  readonly safety: Safety;
  readonly latency: Latency;
  readonly byOp: Readonly<Record<string, Latency>>;
  /** The time from the release of a lock with waiters to the next grant. */
  readonly handOff: Latency;
  /** The latency of error responses. */
  readonly failures: Latency;
  /** The driver's own send delay, which is included in `latency`. */
  readonly sendLag: Latency;
  /** The measured time second by second. */
  readonly timeline: readonly Second[];
  /** For the step profile: the result of each step, and the highest sustained rate (0 if none). */
  readonly steps?: readonly StepFound[];
  readonly knee?: number;
  /** What the servers' metrics showed during the load, or during its last step. */
  readonly servers?: ServerMetrics;
  readonly cpuSeconds: number;
  /** The measured time, in ms since 1970. */
  readonly fromWallMs: number;
  readonly toWallMs: number;
}

/** The driver that wrote a result, which was one `of` so many that shared the rate. */
export interface Driver {
  readonly id: string;
  readonly of: number;
}

const EXAMPLES_MAX = 10;

/** Merges the results of processes that ran concurrently. */
export function mergeResults(results: readonly LoadResult[]): LoadResult {
  const sum = (of: (result: LoadResult) => number): number =>
    results.reduce((n, result) => n + of(result), 0);
  const first = results[0];
  const ops = [...new Set(results.flatMap((r) => Object.keys(r.byOp)))];
  return {
    workload: first.workload,
    protocol: first.protocol,
    seconds: Math.max(...results.map((r) => r.seconds)),
    processes: sum((r) => r.processes),
    sockets: sum((r) => r.sockets),
    opsPerFrame: first.opsPerFrame,
    offered: sum((r) => r.offered),
    achieved: sum((r) => r.achieved),
    answered: sum((r) => r.answered),
    withoutResponse: sum((r) => r.withoutResponse),
    cut: sum((r) => r.cut),
    unsent: sum((r) => r.unsent),
    errors: addCounts(results.map((r) => r.errors)),
    unmeasuredErrors: sum((r) => r.unmeasuredErrors ?? 0),
    refusals: addCounts(results.map((r) => r.refusals)),
    ...(results.every((r) => r.demand) && { demand: mergeDemands(results.map((r) => r.demand!)) }),
    ...(results.every((r) => r.sentByKind && r.skippedByKind) && {
      sentByKind: addCounts(results.map((r) => r.sentByKind!)),
      skippedByKind: addCounts(results.map((r) => r.skippedByKind!)),
    }),
    safety: mergeSafety(results.map((r) => r.safety)),
    latency: mergeLatencies(results.map((r) => r.latency)),
    byOp: Object.fromEntries(ops.map((op) => [op, mergeLatencies(results.flatMap((r) => r.byOp[op] ?? []))])),
    handOff: mergeLatencies(results.map((r) => r.handOff)),
    failures: mergeLatencies(results.map((r) => r.failures)),
    sendLag: mergeLatencies(results.map((r) => r.sendLag)),
    timeline: mergeTimelines(results.map((r) => r.timeline)),
    ...(first.servers && { servers: mergeMetrics(results.flatMap((r) => r.servers ?? [])) }),
    cpuSeconds: sum((r) => r.cpuSeconds),
    fromWallMs: Math.min(...results.map((r) => r.fromWallMs)),
    toWallMs: Math.max(...results.map((r) => r.toWallMs)),
  };
}

/** Drivers behind a balancer may each have seen other processes. */
function mergeMetrics(all: readonly ServerMetrics[]): ServerMetrics {
  const byId = new Map(all.flatMap(({ processes }) => processes).map((one) => [one.id, one]));
  return { processes: [...byId.values()], failure: all.find(({ failure }) => failure)?.failure };
}

export function mergeSafety(parts: readonly Safety[]): Safety {
  return {
    twoHolders: parts.reduce((n, part) => n + part.twoHolders, 0),
    fallingFences: parts.reduce((n, part) => n + part.fallingFences, 0),
    examples: parts.flatMap((part) => part.examples).slice(0, EXAMPLES_MAX),
  };
}

/** The number of ops that failed, were lost or got no response. */
export function errorsOf({ errors, withoutResponse, cut, unsent }: LoadResult): number {
  return Object.values(errors).reduce((sum, count) => sum + count, withoutResponse + cut + unsent);
}

/** Whether ops failed for another reason than that more were offered than the server can complete. */
export function hasErrorsBesidesOverload(result: LoadResult): boolean {
  return errorsOf(result) > (result.errors['overloaded'] ?? 0) + result.unsent;
}

/** Like `errorsOf`, but only for the ops that were due in the measured time. */
export function measuredErrorsOf(result: LoadResult): number {
  return errorsOf(result) - (result.unmeasuredErrors ?? 0);
}

/** The number of errors plus safety violations. */
export function failuresOf(result: LoadResult): number {
  const { twoHolders, fallingFences } = result.safety;
  return errorsOf(result) + twoHolders + fallingFences;
}

export function isSafe({ safety }: Pick<LoadResult, 'safety'>): boolean {
  return safety.twoHolders === 0 && safety.fallingFences === 0;
}
