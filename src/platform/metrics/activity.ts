/**
 * A few totals since the start of the process, for the console's live view. They are much cheaper to read
 * than the full metrics page, and two readings give the rates.
 */
import { CODES } from '../errors.ts';
import { KIND_NAMES } from '../op.ts';
import { DURATION_BOUNDS_MS, histogramSize, type WorkerCounters } from './counters.ts';

const ERRORS = Object.entries(CODES);
/** Op kinds from this index on are internal steps that only fronts send. Clients never see them. */
const INNER_KINDS_FROM = KIND_NAMES.indexOf('session.join');

export interface Activity {
  /** Successful responses, by op. */
  readonly ops: Readonly<Record<string, number>>;
  /** Error responses, by code. */
  readonly errors: Readonly<Record<string, number>>;
  /** Non-cumulative histogram of response times. The last count is for responses slower than every bound. */
  readonly durations: { readonly boundsMs: readonly number[]; readonly counts: readonly number[] };
  /** Current claims and waiters in the slots that this process owns. */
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

/** Omits zero counts. */
function add(counts: Record<string, number>, name: string, count: number): void {
  if (count > 0) counts[name] = (counts[name] ?? 0) + count;
}
