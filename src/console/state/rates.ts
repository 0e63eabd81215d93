/** Computes rates from two samples of the counters. */
import type { ProcessActivity } from '../../protocol/responses.ts';

export interface Rates {
  /** All responses per second. */
  readonly requests: number;
  /** Errors per second that are faults of the service, as opposed to rejections. */
  readonly failures: number;
  /** The most frequent code among these faults. */
  readonly failure: string | undefined;
  /** Rejections per second because another client holds the lock. */
  readonly rejected: number;
  /** Latencies in ms, or undefined if there was no request. They leave out waits for locks. */
  readonly p50: number | undefined;
  readonly p95: number | undefined;
  readonly p99: number | undefined;
}

/** The error codes that the alerts count as faults of the service. */
export const FAULTS: readonly string[] = [
  'internal',
  'shard_unavailable',
  'overloaded',
  'moving',
  'outcome_unknown',
];
export const HELD: readonly string[] = ['lock_held', 'wait_timeout', 'mode_conflict', 'queue_full'];

/**
 * Computes each process's rates between its last two samples, and sums them.
 *
 * @param before the previous sample of each process
 * @returns undefined if no process has two samples
 */
export function ratesBetween(
  before: ReadonlyMap<string, ProcessActivity>,
  now: readonly ProcessActivity[],
): Rates | undefined {
  const errors = new Map<string, number>();
  const durations: number[] = [];
  let requests = 0;
  let responded = 0;
  for (const activity of now) {
    const last = before.get(activity.process);
    const seconds = last === undefined ? 0 : (activity.atMs - last.atMs) / 1_000;
    if (last === undefined || seconds <= 0) continue;
    responded++;
    requests += (sum(activity.ops) - sum(last.ops) + sum(activity.errors) - sum(last.errors)) / seconds;
    for (const [code, count] of Object.entries(activity.errors))
      errors.set(code, (errors.get(code) ?? 0) + (count - (last.errors[code] ?? 0)) / seconds);
    for (const [i, count] of activity.latencies.entries())
      durations[i] = (durations[i] ?? 0) + (count - last.latencies[i]) / seconds;
  }
  if (responded === 0) return undefined;
  const rateOf = (codes: readonly string[]): number =>
    codes.reduce((all, code) => all + (errors.get(code) ?? 0), 0);
  const faults = FAULTS.filter((code) => rateOf([code]) > 0);
  const at = (share: number): number | undefined => percentile(now[0].durations.boundsMs, durations, share);
  return {
    requests,
    failures: rateOf(FAULTS),
    failure: faults.sort((a, b) => rateOf([b]) - rateOf([a]))[0],
    rejected: rateOf(HELD),
    p50: at(0.5),
    p95: at(0.95),
    p99: at(0.99),
  };
}

export function sum(counts: Readonly<Record<string, number>> | readonly number[]): number {
  return Object.values(counts).reduce((all, one) => all + one, 0);
}

/**
 * Assumes that values are spread evenly within their bucket. A percentile above the last bound is reported as
 * that bound.
 */
export function percentile(
  bounds: readonly number[],
  counts: readonly number[],
  share: number,
): number | undefined {
  const total = sum(counts);
  if (total <= 0) return undefined;
  let left = total * share;
  for (const [i, bound] of bounds.entries()) {
    if (counts[i] >= left && counts[i] > 0) {
      const from = i === 0 ? 0 : bounds[i - 1];
      return from + ((bound - from) * left) / counts[i];
    }
    left -= counts[i] ?? 0;
  }
  return bounds[bounds.length - 1];
}
