/** What workers report about jobs, and which jobs get series of their own. */

/** The jobs of one process that have series. */
export const JOB_SERIES_MAX = 1_000;

export interface JobSample {
  readonly namespace: string;
  readonly name: string;
  /** Ms since 1970, 0 = never. */
  readonly lastSuccessAt: number;
  readonly failures: number;
  readonly isFailing: boolean;
  /** When the running attempt began, in ms since 1970. 0 = none is running. */
  readonly runningSince: number;
  /** It has several records, or is running. */
  readonly isActive: boolean;
}

/** The jobs in one worker's slots of one shard. The counts include those without a sample. */
export interface JobsReport {
  readonly jobs: number;
  readonly failing: number;
  readonly records: number;
  /** Of the fullest limit of the room for records, from 0 to about 1. */
  readonly fullness: number;
  readonly samples: readonly JobSample[];
}

/**
 * Selects at most JOB_SERIES_MAX jobs: failing ones for up to half of them, then active ones. So a flood of
 * names that fire once, or fail once, doesn't displace the nightly job that somebody watches.
 */
export class JobSelection<Job> {
  private readonly failing: Job[] = [];
  private readonly active: Job[] = [];
  private readonly others: Job[] = [];

  offer(job: Job, isFailing: boolean, isActive: boolean): void {
    if (isFailing && this.failing.length < JOB_SERIES_MAX / 2) this.failing.push(job);
    else if (isActive && this.active.length < JOB_SERIES_MAX) this.active.push(job);
    else if (this.others.length < JOB_SERIES_MAX) this.others.push(job);
  }

  selected(): Job[] {
    return [...this.failing, ...this.active, ...this.others].slice(0, JOB_SERIES_MAX);
  }
}
