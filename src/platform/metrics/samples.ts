/**
 * Samples of a process's activity counters, for the console's charts. A sample is a flat array of numbers,
 * which is also the form in which processes exchange it. Add new fields only at the end.
 */
import { LIMITS } from '../limits.ts';
import type { Activity } from './activity-fields.ts';
import { DURATION_BOUNDS_MS } from './counters.ts';

export type Sample = readonly number[];

export const BUCKETS = DURATION_BOUNDS_MS.length + 1;
/** The positions in a sample. `held` and `waiters` are gauges; the fields after them are counters. */
export const Field = {
  atMs: 0,
  held: 1,
  waiters: 2,
  requests: 3,
  faults: 4,
  rejected: 5,
  latencies: 6,
  commits: 6 + BUCKETS,
} as const;
export const SAMPLE_LENGTH = Field.commits + BUCKETS;

/** The error codes that deploy/prometheus/recording.yml counts as faults of the service. */
export const FAULT_CODES = ['internal', 'shard_unavailable', 'overloaded', 'moving', 'outcome_unknown'];
/** The error codes which mean that another client holds the lock. */
export const HELD_CODES = ['lock_held', 'wait_timeout', 'mode_conflict', 'queue_full'];

export function sampleOf(atMs: number, activity: Partial<Activity>): Sample {
  const { ops = {}, errors = {}, held = 0, waiters = 0, latencies = [], shards = [] } = activity;
  const buckets = (read: (bucket: number) => number): number[] =>
    Array.from({ length: BUCKETS }, (_, bucket) => read(bucket));
  return [
    atMs,
    held,
    waiters,
    sum(Object.values(ops)) + sum(Object.values(errors)),
    sum(FAULT_CODES.map((code) => errors[code] ?? 0)),
    sum(HELD_CODES.map((code) => errors[code] ?? 0)),
    ...buckets((bucket) => latencies[bucket] ?? 0),
    ...buckets((bucket) => sum(shards.map(({ commits }) => commits[bucket]))),
  ];
}

function sum(counts: readonly number[]): number {
  return counts.reduce((total, count) => total + count, 0);
}

/**
 * The samples of one process, oldest first. Recent samples are LIMITS.activityStepMs apart, and older ones
 * LIMITS.activityCoarseStepMs. Counters are cumulative, so dropping a sample loses detail but no counts.
 */
export class SampleLog {
  private readonly coarse: Sample[] = [];
  private readonly fine: Sample[] = [];

  get all(): Sample[] {
    return [...this.coarse, ...this.fine];
  }

  /** Ignores a sample that is not at least most of a step newer than the last one. Timers can fire early. */
  add(sample: Sample): void {
    const now = sample[Field.atMs];
    if (msBetween(this.fine.at(-1), sample) < 0.9 * LIMITS.activityStepMs) return;
    this.fine.push(sample);
    while (this.fine.length > 1 && now - this.fine[1][Field.atMs] > LIMITS.activityFineMs) {
      const old = this.fine.shift()!;
      // The samples on both sides of a long gap are kept, so that no earlier counts spread into the gap.
      const gapMs = Math.max(msBetween(this.coarse.at(-1), old), msBetween(old, this.fine[0]));
      if (gapMs >= LIMITS.activityCoarseStepMs) this.coarse.push(old);
    }
    while (this.coarse.length > 1 && now - this.coarse[1][Field.atMs] > LIMITS.activityHistoryMs)
      this.coarse.shift();
  }
}

function msBetween(earlier: Sample | undefined, later: Sample): number {
  return earlier === undefined ? Infinity : later[Field.atMs] - earlier[Field.atMs];
}
