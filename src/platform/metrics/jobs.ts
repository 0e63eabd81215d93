/**
 * The metrics of the jobs in this process's slots. They are the only ones with names in their labels, so each caller
 * gets the series of the jobs that it may see.
 */
import { Counter, Gauge, Registry } from 'prom-client';
import { type JobSample, JobSelection, type JobsReport } from './job-samples.ts';

type SeesJob = (namespace: string, name: string) => boolean;

/** Prometheus itself adds the labels `job` and, on Kubernetes, `namespace`. */
const LABEL_NAMES = ['lock_namespace', 'name'] as const;

export class JobMetrics {
  private readonly reports = new Map<string, JobsReport>();

  /** Replaces the last report of this source. */
  receive(source: string, report: JobsReport): void {
    this.reports.set(source, report);
  }

  /** In the Prometheus text format 0.0.4. */
  metricsText(sees: SeesJob): Promise<string> {
    const registry = new Registry();
    this.addTotals(registry);
    const perJob = { labelNames: LABEL_NAMES, registers: [registry] };
    const lastSuccess = new Gauge({
      name: 'holdfast_job_last_success_timestamp_seconds',
      help: 'When a firing of the job last succeeded, or was skipped without leaving the job failing; 0 if none has.',
      ...perJob,
    });
    const failures = new Counter({
      name: 'holdfast_job_failures_total',
      help: 'Attempts of the job that failed or were lost.',
      ...perJob,
    });
    const failing = new Gauge({
      name: 'holdfast_job_failing',
      help: "1 if the job's latest attempt that has ended failed or was lost.",
      ...perJob,
    });
    const running = new Gauge({
      name: 'holdfast_job_running_seconds',
      help: "The age of the job's running attempt; 0 if none is running.",
      ...perJob,
    });
    for (const sample of this.samples(sees)) {
      const labels = { lock_namespace: sample.namespace, name: sample.name };
      lastSuccess.set(labels, sample.lastSuccessAt / 1_000);
      failures.inc(labels, sample.failures);
      failing.set(labels, Number(sample.isFailing));
      running.set(labels, sample.runningSince && Math.max(0, Date.now() - sample.runningSince) / 1_000);
    }
    return registry.metrics();
  }

  private addTotals(registry: Registry): void {
    const reports = [...this.reports.values()];
    const sum = (field: 'jobs' | 'failing' | 'records'): number =>
      reports.reduce((total, report) => total + report[field], 0);
    const add = (name: string, help: string, value: number): void =>
      new Gauge({ name, help, registers: [registry] }).set(value);
    add('holdfast_jobs', 'Jobs with records, in the slots this process owns.', sum('jobs'));
    add('holdfast_jobs_failing', 'Jobs that are failing, including those without series.', sum('failing'));
    add('holdfast_firing_records', 'Records of firings, in the slots this process owns.', sum('records'));
    add(
      'holdfast_firing_room_used_ratio',
      'Use of the fullest limit on records: memory, shard or slot. From 0.75 on, some firings are rejected.',
      Math.max(0, ...reports.map(({ fullness }) => fullness)),
    );
  }

  private samples(sees: SeesJob): JobSample[] {
    // Two workers report a slot that has just moved between them.
    const byKey = new Map<string, JobSample>();
    for (const { samples } of this.reports.values())
      for (const sample of samples) byKey.set(`${sample.namespace}\0${sample.name}`, sample);
    const selection = new JobSelection<JobSample>();
    for (const sample of byKey.values())
      if (sees(sample.namespace, sample.name)) selection.offer(sample, sample.isFailing, sample.isActive);
    return selection.selected();
  }
}
