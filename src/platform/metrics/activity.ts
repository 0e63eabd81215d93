/**
 * What a process has done since its start, in the few numbers that a page shows live. They
 * are cheap to read, unlike the whole page of metrics, and whoever asks twice has the rates.
 */
import { CODES } from '../errors.ts';
import { KIND_NAMES } from '../op.ts';
import { DURATION_BOUNDS_MS, histogramSize, type WorkerCounters } from './counters.ts';

const ERRORS = Object.entries(CODES);
/** Steps of an op that clients don't see: from here on, ops are sent by fronts only. */
const INNER_KINDS_FROM = KIND_NAMES.indexOf('session.join');

export interface Activity {
  /** Answers without an error, by op. */
  readonly ops: Readonly<Record<string, number>>;
  /** Answers with an error, by code. */
  readonly errors: Readonly<Record<string, number>>;
  /** How many answers took at most as long as each bound, but longer than the one before; the last took longer than all. */
  readonly durations: { readonly boundsMs: readonly number[]; readonly counts: readonly number[] };
  /** Claims and waiters now, in the slots that the process owns. */
  readonly held: number;
  readonly waiters: number;
}

export function activityOf(workers: readonly WorkerCounters[]): Activity {
  const ops: Record<string, number> = {};
  const errors: Record<string, number> = {};
  const durations = new Float64Array(histogramSize(DURATION_BOUNDS_MS));
  let held = 0;
  let waiters = 0;
  for (const worker of workers) {
    for (let kind = 1; kind < INNER_KINDS_FROM; kind++) {
      add(ops, KIND_NAMES[kind], worker.ops(kind, 0));
      for (const [code, { wire }] of ERRORS) add(errors, code, worker.ops(kind, wire));
      worker.addDurations(kind, durations);
    }
    for (let shard = 0; shard < worker.shardNames.length; shard++) {
      held += worker.held(shard);
      waiters += worker.waiters(shard);
    }
  }
  const counts = [...durations.subarray(0, DURATION_BOUNDS_MS.length + 1)];
  return { ops, errors, durations: { boundsMs: DURATION_BOUNDS_MS, counts }, held, waiters };
}

/** Leaves out what never happened. */
function add(counts: Record<string, number>, name: string, count: number): void {
  if (count > 0) counts[name] = (counts[name] ?? 0) + count;
}
