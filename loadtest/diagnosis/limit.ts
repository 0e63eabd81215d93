/**
 * Says why a run missed its objective. It names a part of the servers only if they were slow or overloaded, with the
 * advice of docs/operating/capacity.md. Pure.
 */
import { CODES, type ErrorCode } from '../../src/platform/errors.ts';
import { digits, whole } from '../report/text.ts';
import { CALLER_LIMITS, type LoadResult, type ProcessDelays, type Second } from '../results/result.ts';
import { sum } from '../results/statistics.ts';
import { contentionOf, type Miss } from './contention.ts';

/** A starved driver reads about as late as it sends, so its send lag is at least this share of the latency. */
const LAG_SHARE = 0.4;
/** Timers alone can be this late. */
const LAG_MS_MIN = 5;
const DRIVER_BUSY = 0.9;
/** A delay explains a latency of up to this multiple. An op waits for two commits, and the P95 for slow ones. */
const EXPLAINS = 4;
/** A worker reports the longest delay of each interval, and the main thread a random one, which is half as long. */
const MAIN_WEIGHT = 2;
/** For a profile without a target for its P95. */
const OBJECTIVE_MS = 25;
/** On slow servers, rarer rejections are a side effect, such as a lock that expired before its release. */
const REJECTED_SHARE = 0.01;

const REMEDIES: Readonly<Partial<Record<string, string>>> = {
  forbidden: 'Use an API key with the right "lock" for these names.',
  unauthenticated: 'Use a valid API key.',
  lock_held: 'If the clients are meant to contend, add "expect: [lock_held]" to the workload.',
  wait_timeout: 'If the clients are meant to give up, add "expect: [wait_timeout]" to the workload.',
  not_held: 'Check that the TTL is longer than the time between two ops on a lock.',
};
const SECOND_WORKER =
  'If a worker keeps a core busy and another core is idle, try --workers 2, which is slower at lower loads.';
/** Embedded shards have one process, so there is no owner, gateway or shard to add. */
const EMBEDDED_ADVICE: Readonly<Partial<Record<Diagnosis['limit'], string>>> = {
  storage: 'Free some space on the disk of the data folder, or see docs/operating/full.md.',
  commits: 'Put the data folder on a faster disk.',
  workers: `${SECOND_WORKER} Otherwise give the server faster cores.`,
  'main threads': 'Batch the requests, or give the server faster cores.',
};

export interface Diagnosis {
  readonly limit:
    | 'rate limit'
    | 'quota'
    | 'rejections'
    | 'contention'
    | 'driver'
    | 'main threads'
    | 'workers'
    | 'commits'
    | 'storage'
    | 'unknown';
  readonly evidence: string;
  readonly advice: string;
}

/**
 * @param objectiveMs the highest allowed P95
 * @param seconds the part of the timeline that missed the objective
 * @param p95Ms the P95 of all ops of that part
 */
export function diagnose(
  result: LoadResult,
  objectiveMs = OBJECTIVE_MS,
  seconds = result.timeline,
  p95Ms = result.latency.p95Ms,
): Diagnosis {
  const { errors, unsent, withoutResponse, latency, servers } = result;
  // Ops that are stuck keep the clients busy, so few ops show the delay.
  const hasBacklog = withoutResponse > 0 || (unsent > 0 && latency.maxMs > objectiveMs);
  const isSlow = p95Ms > objectiveMs || errors['overloaded'] > 0 || hasBacklog;
  const found =
    rejectionsOf(result, isSlow) ??
    driverLimit(seconds, p95Ms) ??
    (isSlow ? serverLimit(result, objectiveMs, p95Ms) : withoutLimit(result, p95Ms));
  const isEmbedded = servers?.processes.some((one) => one.isEmbedded);
  return { ...found, advice: (isEmbedded && EMBEDDED_ADVICE[found.limit]) || found.advice };
}

/**
 * Names contention if it explains the miss, and otherwise returns `others`. A late driver holds its locks for longer,
 * so it takes precedence unless the lock could never have kept up.
 */
export function withContention(
  others: Diagnosis,
  result: LoadResult,
  miss: Miss,
  seconds = result.timeline,
): Diagnosis {
  const found = contentionOf(result, miss);
  if (found === undefined || (!found.isCertain && driverLimit(seconds, miss.tally.latency.p95Ms)))
    return others;
  return { limit: 'contention', evidence: found.evidence, advice: found.advice };
}

/** Whether the cause lies in the workload or its caller, so that more machines would not change it. */
export function isOfLoad({ limit }: Diagnosis): boolean {
  return limit === 'rate limit' || limit === 'quota' || limit === 'rejections' || limit === 'contention';
}

export function diagnosisText({ limit, evidence, advice }: Diagnosis): string {
  if (limit === 'rejections') return `ops were rejected: ${evidence}. ${advice}`;
  if (limit === 'contention') return `the limit was contention for a lock: ${evidence}. ${advice}`;
  const start = limit === 'unknown' ? 'the limit is unknown' : `the limit was the ${limit}`;
  return `${limit === 'driver' ? 'inconclusive, ' : ''}${start}: ${evidence}. ${advice}`;
}

function meanOf(seconds: readonly Second[], field: 'lagMs' | 'busy'): number {
  return sum(seconds.map((second) => second[field] ?? 0)) / Math.max(1, seconds.length);
}

/** @param isSlow leaves the errors that slow servers cause to the diagnosis of the servers */
function rejectionsOf(result: LoadResult, isSlow: boolean): Diagnosis | undefined {
  const { errors, offered, seconds } = result;
  const isOfCaller = (code: string): boolean => (CODES[code as ErrorCode]?.status ?? 500) < 500;
  const counts = Object.entries(errors)
    .filter(([code, count]) => !isSlow || (isOfCaller(code) && count >= REJECTED_SHARE * offered * seconds))
    .sort((a, b) => b[1] - a[1]);
  if (counts.length === 0 || callerLimit(result)) return callerLimit(result);
  const [[code]] = counts;
  return {
    limit: 'rejections',
    evidence: counts.map(([one, count]) => `${whole(count)} with ${one}`).join(', '),
    advice: REMEDIES[code] ?? `See ${code} in docs/reference/api.md, and the servers' logs.`,
  };
}

/** The servers were neither slow nor overloaded, and rejected nothing. */
function withoutLimit({ unsent, cut, latency }: LoadResult, p95Ms: number): Diagnosis {
  if (cut > 0)
    return {
      limit: 'unknown',
      evidence: `${whole(cut)} ops were lost with their connections`,
      advice: "Check the network, the balancer and the servers' logs.",
    };
  if (unsent > 0) return outsideLimit({ unsent }, p95Ms);
  return {
    limit: 'unknown',
    evidence: `the P95 was only ${digits(p95Ms)} ms, and the slowest op took ${digits(latency.maxMs)} ms`,
    advice:
      'Look for a pause in the timeline. Ops that are still in flight at the end count as late, so try a longer run.',
  };
}

function callerLimit({ errors }: LoadResult): Diagnosis | undefined {
  const [code] = [...CALLER_LIMITS.keys()]
    .filter((one) => errors[one] > 0)
    .sort((a, b) => errors[b] - errors[a]);
  if (code === undefined) return undefined;
  return {
    limit: code === 'rate_limited' ? 'rate limit' : 'quota',
    evidence: `${whole(errors[code])} ops got ${code}`,
    advice: 'Raise it for this principal, or use another API key.',
  };
}

function driverLimit(seconds: readonly Second[], p95Ms: number): Diagnosis | undefined {
  const [lagMs, busy] = [meanOf(seconds, 'lagMs'), meanOf(seconds, 'busy')];
  if (busy < DRIVER_BUSY && lagMs < Math.max(LAG_MS_MIN, LAG_SHARE * p95Ms)) return undefined;
  return {
    limit: 'driver',
    evidence:
      busy < DRIVER_BUSY
        ? `it sent ${digits(lagMs)} ms late (P95)`
        : `it was busy ${whole(100 * busy)} % of the time`,
    advice: 'Give it idle cores and more --processes, or use several machines with --drivers.',
  };
}

function serverLimit(result: LoadResult, objectiveMs: number, latencyMs: number): Diagnosis {
  const {
    processes = [],
    failure = result.servers ? 'no process responded both before and after the load' : '--no-metrics',
  } = result.servers ?? {};
  if (processes.length === 0) {
    const evidence = `the driver kept up, but the servers' metrics could not be read (${failure})`;
    return { limit: 'unknown', evidence, advice: 'See "What to add" in docs/operating/capacity.md.' };
  }
  const worst = (field: keyof ProcessDelays & `${string}Ms`): ProcessDelays =>
    processes.reduce((a, b) => (b[field] > a[field] ? b : a));
  const { mainMs, isGateway } = worst('mainMs');
  const { workerMs } = worst('workerMs');
  const { commitMs, shard } = worst('commitMs');
  const { responseMs } = worst('responseMs');
  const threadMs = Math.max(mainMs, workerMs);
  const seen = processes.length === 1 ? 'one process' : `the slowest of ${processes.length} processes`;
  const evidence =
    `a commit${shard && ` to ${shard}`} took ${digits(commitMs)} ms, and the event loops were late by ` +
    `${digits(mainMs)} ms (main) and ${digits(workerMs)} ms (worker), in ${seen}`;

  if (processes.some(({ overloaded }) => overloaded['store_full'] > 0))
    return {
      limit: 'storage',
      evidence: 'a shard is running out of space',
      advice: 'Add a shard, or see docs/operating/etcd.md.',
    };
  // An op that waits for a free client has a long latency too if the servers are slow, so their own time decides.
  const insideMs = responseMs + mainMs;
  const hasShed = result.errors['overloaded'] > 0;
  if (!hasShed && Math.max(insideMs, commitMs) <= Math.min(objectiveMs, latencyMs / EXPLAINS))
    return outsideLimit(result, responseMs);
  if (processes.every((one) => one.isGateway) && EXPLAINS * MAIN_WEIGHT * mainMs < responseMs)
    return {
      limit: 'unknown',
      evidence: 'the gateways waited for the owners',
      advice: "Repeat the run with the owners' addresses.",
    };
  // A blocked worker also reads the response to its commit late.
  const shardMs = commitMs - workerMs;
  // Time that commits don't explain was spent in the queue for a thread, unless the threads were idle.
  const isInCommits = EXPLAINS * commitMs >= Math.min(latencyMs, responseMs) || shardMs > EXPLAINS * threadMs;
  if (shardMs > threadMs && isInCommits)
    return {
      limit: 'commits',
      evidence,
      advice: 'Give etcd a fast disk near the owners. If it has one, add a shard.',
    };
  if (workerMs > MAIN_WEIGHT * mainMs)
    return { limit: 'workers', evidence, advice: `Add an owner. ${SECOND_WORKER}` };
  const isBatched = result.protocol !== 'http' && result.opsPerFrame > 1;
  const advice = isBatched
    ? 'Add an owner, or gateways if there are many sockets.'
    : 'Add gateways, which batch these requests.';
  return { limit: 'main threads', evidence, advice: isGateway ? 'Add another gateway.' : advice };
}

/** The ops spent most of their time before they reached a server. */
function outsideLimit({ unsent }: Pick<LoadResult, 'unsent'>, responseMs: number): Diagnosis {
  const evidence = `the servers responded in about ${digits(responseMs)} ms (P95)`;
  if (unsent === 0)
    return {
      limit: 'unknown',
      evidence,
      advice: 'Check the network and the balancer, and try more sockets.',
    };
  return {
    limit: 'driver',
    evidence: `${evidence}, but ${whole(unsent)} ops found no free client`,
    advice: 'Give it more names, clients or sockets.',
  };
}
