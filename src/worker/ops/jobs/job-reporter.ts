/** Sends the main thread what the metrics show about the jobs in one worker's slots of one shard. */
import { Buffer } from 'node:buffer';
import type { Job, JobTable } from '../../../lock/table/job-table.ts';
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
        const hasFailed = isFailing(job);
        selection.offer(job, hasFailed, job.size > 1);
        if (hasFailed) counts.failing++;
      }
      counts.jobs += table.jobs.size;
      counts.records += table.count;
      yield table.jobs.size;
    }
    const report = { ...counts, fullness, samples: selection.selected().map(sampleOf) };
    this.host.emit({ kind: 'jobs', source: `${this.host.worker}/${this.shard}`, report });
  }
}

/** Whether the latest attempt that has ended did not succeed. So a job keeps failing while it runs again. */
function isFailing({ newest }: Job): boolean {
  const latest = newest?.outcome === 'running' && newest.attempts === 1 ? newest.older : newest;
  return latest !== undefined && latest.outcome !== 'succeeded';
}

function sampleOf(job: Job): JobSample {
  const { key, lastSuccessAt, failures, size } = job;
  const [name, namespace = 'default'] = Buffer.from(key, 'latin1').toString().split('\0').reverse();
  return { namespace, name, lastSuccessAt, failures, isFailing: isFailing(job), isRecurring: size > 1 };
}
