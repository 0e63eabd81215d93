/**
 * Runs the background tasks of one worker on one shard. Runs of one task never overlap, and no task waits
 * for another.
 *
 * Tasks start after a successful read of the living terms. So they act on a current list, pause while
 * the shard is down, and don't wake an idle thread. Only a task with `pauseMs` has a timer.
 */
import type { Clock, Timer } from '../../platform/clock.ts';
import { TaskHealth, type TaskReport } from './task-health.ts';

export interface BackgroundTask {
  /** A label value of holdfast_background_task_failing, so it must not change. */
  readonly name: string;
  /** What goes wrong while the task fails, for the log. */
  readonly consequence: string;
  /** Whether this worker is responsible for the task now. Default: always. */
  isActive?(): boolean;
  onInactive?(): void;
  /** Default: always. @param sinceMs the time since the last run began */
  isDue?(sinceMs: number, hasFailed: boolean): boolean;
  /** The time from the end of a run to the next run, whether or not the terms are read. */
  readonly pauseMs?: number;
  /** Rejects on a failure. A skipped run counts as neither a success nor a failure. */
  run(): Promise<void | 'skipped'>;
}

interface Entry {
  readonly task: BackgroundTask;
  readonly health: TaskHealth;
  startedAt: number;
  running?: Promise<void> | undefined;
  pause?: Timer | undefined;
}

export class Scheduler {
  private readonly clock: Clock;
  private readonly entries = new Map<string, Entry>();
  private stopped = false;

  constructor(tasks: readonly BackgroundTask[], clock: Clock, report: TaskReport) {
    this.clock = clock;
    for (const task of tasks) {
      const health = new TaskHealth(task.name, task.consequence, clock, report);
      this.entries.set(task.name, { task, health, startedAt: -Infinity });
    }
  }

  runDue(): void {
    for (const name of this.entries.keys()) this.runIfDue(name);
  }

  /** Never throws, because the caller would take that for a failure of the shard. */
  runIfDue(name: string): void {
    const entry = this.entries.get(name)!;
    try {
      this.startIfDue(entry);
    } catch (error) {
      entry.health.failed(error);
    }
  }

  private startIfDue(entry: Entry): void {
    const { task, health } = entry;
    if (this.stopped || task.isActive?.() === false) {
      entry.pause?.cancel();
      entry.pause = undefined;
      health.clear();
      return task.onInactive?.();
    }
    if (entry.running !== undefined || entry.pause !== undefined) return;
    const now = this.clock.now();
    if (task.isDue?.(now - entry.startedAt, health.hasFailed) === false) return;
    entry.startedAt = now;
    entry.running = runOnce(entry).then(() => this.ended(entry));
  }

  /** Resolves once the task is not running. */
  async idle(name: string): Promise<void> {
    const entry = this.entries.get(name)!;
    while (entry.running !== undefined) await entry.running;
  }

  /** Starts no further run. Runs that have begun continue. */
  stop(): void {
    this.stopped = true;
    for (const { pause } of this.entries.values()) pause?.cancel();
  }

  private ended(entry: Entry): void {
    const { name, pauseMs } = entry.task;
    entry.running = undefined;
    if (pauseMs === undefined || this.stopped) return;
    entry.pause = this.clock.after(pauseMs, () => {
      entry.pause = undefined;
      this.runIfDue(name);
    });
  }
}

async function runOnce({ task, health }: Entry): Promise<void> {
  try {
    if ((await task.run()) !== 'skipped') health.succeeded();
  } catch (error) {
    health.failed(error);
  }
}
