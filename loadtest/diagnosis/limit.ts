/** Names the limit of a run that missed its objective. The advice is that of docs/operating/capacity.md. Pure. */
import { digits, whole } from '../report/text.ts';
import { CALLER_LIMITS, type LoadResult, type ProcessDelays, type Second } from '../results/result.ts';
import { sum } from '../results/statistics.ts';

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

export interface Diagnosis {
  readonly limit:
    'rate limit' | 'quota' | 'driver' | 'main threads' | 'workers' | 'commits' | 'storage' | 'unknown';
  readonly evidence: string;
  readonly advice: string;
}

/**
 * @param objectiveMs the highest allowed P95
 * @param seconds the part of the timeline that missed the objective
 */
export function diagnose(
  result: LoadResult,
  objectiveMs = OBJECTIVE_MS,
  seconds = result.timeline,
): Diagnosis {
  return (
    callerLimit(result) ?? driverLimit(seconds) ?? serverLimit(result, objectiveMs, meanOf(seconds, 'p95Ms'))
  );
}

export function diagnosisText({ limit, evidence, advice }: Diagnosis): string {
  const start = limit === 'unknown' ? 'the limit is unknown' : `the limit was the ${limit}`;
  return `${limit === 'driver' ? 'inconclusive, ' : ''}${start}: ${evidence}. ${advice}`;
}

function meanOf(seconds: readonly Second[], field: 'p95Ms' | 'lagMs' | 'busy'): number {
  return sum(seconds.map((second) => second[field] ?? 0)) / Math.max(1, seconds.length);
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

function driverLimit(seconds: readonly Second[]): Diagnosis | undefined {
  const [lagMs, busy] = [meanOf(seconds, 'lagMs'), meanOf(seconds, 'busy')];
  if (busy < DRIVER_BUSY && lagMs < Math.max(LAG_MS_MIN, LAG_SHARE * meanOf(seconds, 'p95Ms')))
    return undefined;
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
  if (workerMs > MAIN_WEIGHT * mainMs) return { limit: 'workers', evidence, advice: 'Add an owner.' };
  const isBatched = result.protocol !== 'http' && result.opsPerFrame > 1;
  const advice = isBatched
    ? 'Add an owner, or gateways if there are many sockets.'
    : 'Add gateways, which batch these requests.';
  return { limit: 'main threads', evidence, advice: isGateway ? 'Add another gateway.' : advice };
}

/** The ops spent most of their time before they reached a server. */
function outsideLimit({ unsent }: LoadResult, responseMs: number): Diagnosis {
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
