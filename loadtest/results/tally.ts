/** The counts that a verdict needs. */
import type { ByKind, Demand } from './demand.ts';
import type { Latency } from './latency.ts';

/** What happened to the ops of a run's measured time, or of one step. All counts are in ops. */
export interface Tally {
  readonly seconds: number;
  /** The rate that the user asked for, times the duration; undefined for a closed loop. */
  readonly planned: number | undefined;
  readonly demand: Demand | undefined;
  /** The sum of the demand's slack. */
  readonly slack: number;
  /** A step counts ops by when they were sent, so a stall moves them out of it. A run counts by when they were due. */
  readonly isStep: boolean;
  /** Sent, or `unsent` because no client was free. */
  readonly offered: number;
  readonly unsent: number;
  /** Succeeded before the end. */
  readonly achieved: number;
  /** The rejections that the workload expects, and the ops that would have followed them. */
  readonly rejected: number;
  readonly skipped: number;
  /** The ops that were sent or `skipped`. */
  readonly byKind: ByKind | undefined;
  /** Failed, lost, unanswered or unsent. `allErrors` includes the warm-up, whose cycles may reach into the run. */
  readonly errors: number;
  readonly allErrors: number;
  readonly latency: Latency;
}
