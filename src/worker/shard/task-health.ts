/**
 * Reports a background task that keeps failing on a shard. Tasks are retried, so nothing else would show
 * the cause.
 *
 *   working ──several failures in a row, for some time──► failing: the metric is 1, and the
 *      ▲                                                  log has the cause once a minute
 *      └──────── a success, or another worker takes the task over ────────┘
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { ShardReport } from './shard-report.ts';

/** A failure with a known remedy. Its message replaces the usual one, and is logged only once. */
export class ErrorWithAdvice extends Error {}

export type TaskReport = Pick<ShardReport, 'log' | 'setFailing'>;

export class TaskHealth {
  private readonly task: string;
  private readonly consequence: string;
  private readonly clock: Clock;
  private readonly report: TaskReport;
  private streak:
    { failures: number; readonly since: number; loggedAt?: number; advice?: string | undefined } | undefined;

  constructor(task: string, consequence: string, clock: Clock, report: TaskReport) {
    this.task = task;
    this.consequence = consequence;
    this.clock = clock;
    this.report = report;
    report.setFailing(task, false);
  }

  get hasFailed(): boolean {
    return this.streak !== undefined;
  }

  failed(error: unknown): void {
    const { task } = this;
    const now = this.clock.now();
    const streak = (this.streak ??= { failures: 0, since: now });
    if (++streak.failures < LIMITS.taskFailuresMin || now - streak.since < LIMITS.taskFailingMs) return;
    if (streak.loggedAt !== undefined && now - streak.loggedAt < LIMITS.outageLogIntervalMs) return;
    const [advice, cause] =
      error instanceof ErrorWithAdvice ? [error.message, error.cause] : [undefined, error];
    if (advice !== undefined && advice === streak.advice) return;
    streak.loggedAt = now;
    streak.advice = advice;
    this.report.setFailing(task, true);
    this.report.log(
      'warn',
      advice ?? `the background task ${task} keeps failing: ${this.consequence}`,
      cause,
      {
        task,
      },
    );
  }

  succeeded(): void {
    const { task } = this;
    if (this.clear()) this.report.log('info', `the background task ${task} works again`, undefined, { task });
  }

  /** This worker no longer runs the task. Returns whether it was reported as failing. */
  clear(): boolean {
    const wasReported = this.streak?.loggedAt !== undefined;
    this.streak = undefined;
    if (wasReported) this.report.setFailing(this.task, false);
    return wasReported;
  }
}
