/**
 * A few totals since the start of the process, for the console's live view. They are much cheaper to read
 * than the full metrics page, and two readings give the rates.
 */
import { CODES } from '../errors.ts';
import { Kind, KIND_NAMES } from '../op.ts';
import type { Activity, ShardActivity } from './activity-fields.ts';
import {
  DURATION_BOUNDS_MS,
  histogramSize,
  oldestWaitMsOf,
  SPAN_BOUNDS_MS,
  type WorkerCounters,
} from './counters.ts';
import type { MetricsSources } from './registry.ts';
import { resourceUses } from './space.ts';

const ERRORS = Object.entries(CODES);
/** Op kinds from this index to `confirm` are internal steps that only fronts send. Clients never see them. */
const INNER_KINDS_FROM = KIND_NAMES.indexOf('session.join');
const CLIENT_KINDS = [...KIND_NAMES.keys()].slice(1, INNER_KINDS_FROM).concat(Kind.downgrade, Kind.adopt);
/** The ops that never wait for another client's lock, so that their duration is the service's own. */
export const LATENCY_KINDS: readonly number[] = [Kind.renew, Kind.release, Kind.get, Kind.verify];

type Sources = Pick<MetricsSources, 'writers' | 'shardNames' | 'cache' | 'audit'>;

export function activityOf({ writers, shardNames, cache, audit }: Sources): Activity {
  const ops: Record<string, number> = {};
  const errors: Record<string, number> = {};
  for (const writer of writers) {
    for (const kind of CLIENT_KINDS) {
      add(ops, KIND_NAMES[kind], writer.ops(kind, 0));
      for (const [code, { wire }] of ERRORS) add(errors, code, writer.ops(kind, wire));
    }
  }
  const durationsOf = (kinds: readonly number[]): number[] =>
    bucketsOf(writers, (writer, sum) => kinds.forEach((kind) => writer.addDurations(kind, sum)));
  const acquiresWith = (wire: number): number => total(writers, (writer) => writer.ops(Kind.acquire, wire));
  const waits = bucketsOf(writers, (writer, sum) => writer.addWaits(sum), SPAN_BOUNDS_MS);
  const workers = writers.filter((writer) => writer.shardNames.length > 0);
  const shards = shardNames.flatMap((name, i) => (name === '' ? [] : shardActivityOf(workers, name, i)));
  const { isUp, checks } = cache?.() ?? {};
  return {
    ops,
    errors,
    durations: { boundsMs: DURATION_BOUNDS_MS, counts: durationsOf(CLIENT_KINDS) },
    held: total(shards, ({ held }) => held),
    waiters: total(shards, ({ waiters }) => waiters),
    oldestWaitMs: oldestWaitMsOf(workers),
    latencies: durationsOf(LATENCY_KINDS),
    acquires: acquiresWith(0) + total(ERRORS, ([, { wire }]) => acquiresWith(wire)),
    contended:
      acquiresWith(CODES.lock_held.wire) + acquiresWith(CODES.wait_timeout.wire) + total(waits, Number),
    shards,
    space: resourceUses(workers, shardNames),
    cache:
      isUp === undefined
        ? undefined
        : { up: isUp, wrong: (checks?.['different'] ?? 0) + (checks?.['old'] ?? 0) },
    auditStuck: (audit?.() ?? []).filter(({ stuckMs }) => stuckMs > 0).map(({ stage }) => stage),
    auditLagMs: Object.fromEntries(
      (audit?.() ?? []).flatMap(({ stage, lagMs }) => (lagMs === undefined ? [] : [[stage, lagMs]])),
    ),
  };
}

function shardActivityOf(workers: readonly WorkerCounters[], name: string, shard: number): ShardActivity {
  return {
    name,
    up: workers.every((worker) => worker.up(shard)),
    held: total(workers, (worker) => worker.held(shard)),
    waiters: total(workers, (worker) => worker.waiters(shard)),
    commits: bucketsOf(workers, (worker, sum) => worker.addCommitDurations(shard, sum)),
    commitsTooLarge: total(workers, (worker) => worker.commitsTooLarge(shard)),
    failingTasks: [...new Set(workers.flatMap((worker) => worker.failingTasks(shard)))],
    leaderAway: workers.some((worker) => worker.leader(shard).isAway),
    size: workers.map((worker) => worker.size(shard)).find((size) => size !== undefined),
  };
}

/** Returns the bucket counts of a histogram, summed over the writers. */
function bucketsOf(
  writers: readonly WorkerCounters[],
  addTo: (writer: WorkerCounters, sum: Float64Array) => void,
  bounds = DURATION_BOUNDS_MS,
): number[] {
  const sum = new Float64Array(histogramSize(bounds));
  for (const writer of writers) addTo(writer, sum);
  return [...sum.subarray(0, bounds.length + 1)];
}

function total<T>(all: readonly T[], read: (one: T) => number): number {
  return all.reduce((sum, one) => sum + read(one), 0);
}

/** Omits zero counts. */
function add(counts: Record<string, number>, name: string, count: number): void {
  if (count > 0) counts[name] = (counts[name] ?? 0) + count;
}
