/** Sends the main thread what the metrics show about the jobs in one worker's slots of one shard. */
import { type Job, type JobTable, splitJobKey } from '../../../lock/table/job-table.ts';
import { type JobSample, JobSelection } from '../../../platform/metrics/job-samples.ts';
import type { WorkerWith } from '../../shard/dependencies.ts';

export class JobReporter {
  private readonly host: WorkerWith<'emit' | 'worker'>;
  private readonly shard: number;

  constructor(host: WorkerWith<'emit' | 'worker'>, shard: number) {
    this.host = host;
    this.shard = shard;
  }

  /** Yields the number of jobs after each table. */
  *report(tables: readonly JobTable[], fullness: number): Generator<number, void> {
    const selection = new JobSelection<Job>();
    const counts = { jobs: 0, failing: 0, records: 0 };
    for (const table of tables) {
      for (const job of table.jobs.values()) {
        const { isFailing } = job;
        selection.offer(job, isFailing, isActive(job));
        if (isFailing) counts.failing++;
      }
      counts.jobs += table.jobs.size;
      counts.records += table.count;
      yield table.jobs.size;
    }
    const report = { ...counts, fullness, samples: selection.selected().map(sampleOf) };
    this.host.emit({ kind: 'jobs', source: `${this.host.worker}/${this.shard}`, report });
  }
}

/** When the attempt that holds the job's lock began, or 0. It may have been skipped meanwhile. */
function runningSince({ latestAttempt }: Job): number {
  return latestAttempt?.fencingToken ? latestAttempt.startedAt : 0;
}

function sampleOf(job: Job): JobSample {
  const { key, lastSuccessAt, failures, isFailing } = job;
  const { namespace = 'default', name } = splitJobKey(key);
  return {
    namespace,
    name,
    lastSuccessAt,
    failures,
    isFailing,
    isActive: isActive(job),
    runningSince: runningSince(job),
  };
}

function isActive(job: Job): boolean {
  return job.size > 1 || runningSince(job) !== 0;
}
