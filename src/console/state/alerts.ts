/**
 * Evaluates the conditions of deploy/prometheus/alerts.yml on the processes' own counters, so the console
 * needs no Prometheus. A condition is reported as soon as it holds, without the alert's `for` delay.
 * test/console/alerts.test.ts fails if the two files disagree.
 */
import { bytes, duration, latency, percent } from '../format.ts';
import type { Problem } from './problems.ts';
import { FAULTS, percentile, sum } from './rates.ts';
import type { ShardActivity, StoreSize } from '../../platform/metrics/activity-fields.ts';
import type { ProcessActivity, Cluster, ClusterActivity, Counters } from '../../protocol/responses.ts';

export const THRESHOLDS = {
  windowMs: 300_000,
  tooLargeWindowMs: 900_000,
  faultShare: 0.01,
  faultsPerMinute: 1,
  latencyP95Ms: 50,
  commitP99Ms: 250,
  contendedShare: 0.5,
  contendedPerSecond: 0.1,
  longWaitMs: 60_000,
  quotaShare: 0.4,
  fillingRatio: 0.8,
  auditLagMs: 15_000,
  /** This stage runs only when there is something to send, so its last failure can be long ago. */
  ignoredAuditStage: 'refusals',
} as const;

/** No alert watches the P99, but health must not look good next to a chart that shows seconds. */
const NOTABLE_P99_MS = 1_000;

/** The cluster's current counters, and their rates. */
class Facts {
  readonly cluster: Cluster;
  readonly processes: readonly ProcessActivity[];
  readonly missing: readonly string[];

  constructor(cluster: Cluster, { processes, missing }: ClusterActivity) {
    this.cluster = cluster;
    this.processes = processes;
    this.missing = missing;
  }

  /** Returns a counter's increase per second, summed over the processes. */
  rate(read: (counters: Counters) => number | undefined, windowMs: number = THRESHOLDS.windowMs): number {
    return sum(
      this.processes.map((now) => {
        const before = now.earlier[windowMs] ?? now;
        const increase = Math.max(0, (read(now) ?? 0) - (read(before) ?? 0));
        // As in Prometheus, the few events of a young process are spread over the whole window.
        return (increase * 1_000) / Math.max(windowMs, now.atMs - before.atMs);
      }),
    );
  }

  errorRate(code: string): number {
    return this.rate(({ errors }) => errors?.[code]);
  }

  /** Returns 0 if the histogram has no new values. */
  percentileMs(share: number, read: (counters: Counters) => readonly number[] | undefined): number {
    const { boundsMs, counts } = this.processes[0].durations;
    const rates = counts.map((_, bucket) => this.rate((counters) => read(counters)?.[bucket]));
    return percentile(boundsMs, rates, share) ?? 0;
  }

  /** Returns the addresses of the matching processes as a list, or '' if there is none. */
  where(matches: (activity: ProcessActivity) => boolean): string {
    const addressOf = ({ process }: ProcessActivity): string =>
      this.cluster.processes.find(({ id }) => id === process)?.address ?? process;
    return this.processes.filter(matches).map(addressOf).join(', ');
  }

  /** Returns what each process reports about the shard. */
  reportsOn(shard: string): ShardActivity[] {
    return this.processes.flatMap((activity) => shardIn(activity, shard) ?? []);
  }
}

function shardIn({ shards }: Counters, shard: string): ShardActivity | undefined {
  return shards?.find(({ name }) => name === shard);
}

/** The largest size that any process has seen, or undefined if none knows it. */
export function sizeOf(processes: readonly ProcessActivity[], shard: string): StoreSize | undefined {
  const sizes = processes.flatMap((activity) => shardIn(activity, shard)?.size ?? []);
  return sizes.sort((a, b) => b.bytesInUse - a.bytesInUse)[0];
}

/** Returns a description of the problem, or something falsy while the condition does not hold. */
type Finding = string | false | undefined;

interface Alert {
  readonly severity: 'critical' | 'warning';
  readonly check: (facts: Facts) => readonly Finding[];
}

const critical = (check: Alert['check']): Alert => ({ severity: 'critical', check });
const warning = (check: Alert['check']): Alert => ({ severity: 'warning', check });

function perShard(check: (facts: Facts, shard: string) => Finding): Alert['check'] {
  return (facts) => facts.cluster.shards.map(({ name }) => check(facts, name));
}

function shedCallers({ processes }: Facts): string {
  const callers = processes.flatMap(({ shed = [] }) => shed);
  const names = new Set(
    callers.map(({ principal, address }) => (principal ? `${principal} at ${address}` : address)),
  );
  return names.size === 0 ? '' : ` Most came from ${[...names].join(', ')}.`;
}

const LATELY = `in the last ${THRESHOLDS.windowMs / 60_000} minutes`;

/** By the alert's name. The server itself reports the problems of processes, shards, slots and certificates. */
export const ALERTS: Readonly<Record<string, Alert>> = {
  HoldfastDown: critical(({ cluster, missing }) =>
    cluster.processes
      .filter(({ id, link }) => missing.includes(id) && link === 'up')
      .map(({ address }) => `The process at ${address} does not respond.`),
  ),
  HoldfastErrors: critical((facts) => {
    const faults = sum(FAULTS.map((code) => facts.errorRate(code)));
    const share = faults / facts.rate(({ ops = {}, errors = {} }) => sum(ops) + sum(errors));
    const [code] = [...FAULTS].sort((a, b) => facts.errorRate(b) - facts.errorRate(a));
    return [
      share > THRESHOLDS.faultShare &&
        faults > THRESHOLDS.faultsPerMinute / 60 &&
        `${percent(share)} of requests failed ${LATELY}, most of them with ${code}.`,
    ];
  }),
  HoldfastSlow: critical((facts) => {
    const p95 = facts.percentileMs(0.95, ({ latencies }) => latencies);
    const limit = THRESHOLDS.latencyP95Ms;
    return [p95 > limit && `Requests are slow: P95 was ${latency(p95)} ${LATELY}, above ${latency(limit)}.`];
  }),
  HoldfastCommitsSlow: warning(
    perShard((facts, shard) => {
      const p99 = facts.percentileMs(0.99, (counters) => shardIn(counters, shard)?.commits);
      return (
        p99 > THRESHOLDS.commitP99Ms &&
        `Commits to shard ${shard} are slow: P99 was ${latency(p99)} ${LATELY}. Check its disk and CPU.`
      );
    }),
  ),
  HoldfastLeaderAway: warning(
    perShard(
      (facts, shard) =>
        facts.reportsOn(shard).some(({ leaderAway }) => leaderAway) &&
        `The etcd leader of shard ${shard} is in another region than the owners of its slots.`,
    ),
  ),
  HoldfastBackgroundTaskFailing: warning(
    perShard((facts, shard) => {
      const tasks = [...new Set(facts.reportsOn(shard).flatMap(({ failingTasks }) => failingTasks))].join(
        ', ',
      );
      return tasks && `Background tasks keep failing on shard ${shard}: ${tasks}. The log has the cause.`;
    }),
  ),
  HoldfastCommitsTooLarge: warning(
    perShard(
      (facts, shard) =>
        facts.rate((counters) => shardIn(counters, shard)?.commitsTooLarge, THRESHOLDS.tooLargeWindowMs) >
          0 && `Shard ${shard} rejected commits for their size. etcd and its proxies must accept 1.5 MiB.`,
    ),
  ),
  HoldfastOutcomeUnknown: warning((facts) => [
    facts.errorRate('outcome_unknown') > 0 &&
      `Requests ended with outcome_unknown ${LATELY}: a shard did not respond in time.`,
  ]),
  HoldfastOverloaded: warning((facts) => [
    facts.errorRate('overloaded') > 0 &&
      `Requests were rejected because of overload ${LATELY}.${shedCallers(facts)}`,
  ]),
  HoldfastContention: warning((facts) => {
    const rate = facts.rate(({ contended }) => contended);
    const share = rate / facts.rate(({ acquires }) => acquires);
    return [
      share > THRESHOLDS.contendedShare &&
        rate > THRESHOLDS.contendedPerSecond &&
        `${percent(Math.min(1, share))} of acquires found their lock held ${LATELY}.`,
    ];
  }),
  HoldfastLongWait: warning(({ processes }) => {
    const longestMs = Math.max(0, ...processes.map(({ oldestWaitMs }) => oldestWaitMs));
    return [
      longestMs > THRESHOLDS.longWaitMs &&
        `A client has waited ${duration(longestMs)} for a lock. The Locks page shows who blocks it.`,
    ];
  }),
  HoldfastCacheDown: warning((facts) => {
    const where = facts.where(({ cache }) => cache?.up === false);
    return [where && `Redis cannot be used from ${where}. Cached reads are served as strong reads.`];
  }),
  HoldfastCacheWrong: warning((facts) => [
    facts.rate(({ cache }) => cache?.wrong) > 0 && `Cached reads returned wrong results ${LATELY}.`,
  ]),
  HoldfastAuditStuck: warning((facts) => {
    const stages = new Set(facts.processes.flatMap(({ auditStuck = [] }) => auditStuck));
    stages.delete(THRESHOLDS.ignoredAuditStage);
    return [...stages].map((stage) => {
      const where = facts.where(({ auditStuck = [] }) => auditStuck.includes(stage));
      return `The audit trail of ${where} is stuck in the stage "${stage}". The log has the cause.`;
    });
  }),
  HoldfastAuditBehind: warning((facts) =>
    ['log', 'kafka'].map((stage) => {
      const lagOf = ({ auditLagMs }: ProcessActivity): number => auditLagMs?.[stage] ?? 0;
      const seconds = Math.round(Math.max(0, ...facts.processes.map(lagOf)) / 1_000);
      const isBehind = (process: ProcessActivity): boolean => lagOf(process) > THRESHOLDS.auditLagMs;
      return (
        facts.processes.some(isBehind) &&
        `The audit trail of ${facts.where(isBehind)} is ${seconds} s behind in the stage "${stage}".`
      );
    }),
  ),
  HoldfastFillingUp: warning((facts) => [
    ...new Set(
      facts.processes.flatMap((process) =>
        (process.space ?? []).map(({ resource, shard, ratio, isFull }) => {
          const whose = shard === '' ? facts.where((one) => one === process) : `shard ${shard}`;
          const state = isFull ? 'nearly full, so new locks are rejected' : 'filling up';
          return (
            ratio > THRESHOLDS.fillingRatio && `The ${resource.replace('_', ' ')} of ${whose} is ${state}.`
          );
        }),
      ),
    ),
  ]),
  EtcdDatabaseLarge: warning(
    perShard(({ processes }, shard) => {
      const { bytesInUse = 0, quotaBytes = 0 } = sizeOf(processes, shard) ?? {};
      return (
        quotaBytes > 0 &&
        bytesInUse / quotaBytes > THRESHOLDS.quotaShare &&
        `Shard ${shard} uses ${percent(bytesInUse / quotaBytes)} of its quota of ${bytes(quotaBytes)}. Above 50%, acquires are rejected.`
      );
    }),
  ),
};

/** @param p99Now the latest second's P99, because a short slow spell may not show in the alerts' window */
export function alertsOf(cluster: Cluster, activity: ClusterActivity, p99Now = 0): Problem[] {
  const facts = new Facts(cluster, activity);
  const found: Problem[] = Object.entries(ALERTS).flatMap(([alert, { severity, check }]) =>
    check(facts).flatMap((text) => (text ? { isBad: severity === 'critical', text, alert } : [])),
  );
  if (found.some(({ alert }) => alert === 'HoldfastSlow')) return found;
  const p99 = facts.percentileMs(0.99, ({ latencies }) => latencies);
  if (p99 > NOTABLE_P99_MS)
    found.push({ isBad: false, text: `Some requests are slow: P99 was ${latency(p99)} ${LATELY}.` });
  else if (p99Now > NOTABLE_P99_MS)
    found.push({ isBad: false, text: `Some requests are slow right now: P99 is ${latency(p99Now)}.` });
  return found;
}
