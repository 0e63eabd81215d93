/**
 * Reports a worker's background tasks on one shard when they keep failing. The tasks retry by
 * themselves, so nothing else would show the cause.
 *
 *   working ──several failures in a row, for some time──► failing: the metric is 1, and the
 *      ▲                                                  log has the cause once a minute
 *      └──────── a success, or another worker takes the task over ────────┘
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { BackgroundTask } from '../../platform/metrics/counters.ts';

const EFFECTS: Readonly<Record<BackgroundTask, string>> = {
  compaction: 'the history of etcd is not compacted, so its database grows',
  cleanup: 'old journals and checkpoints are not deleted, so the store grows',
  size_check: 'the size of the store is unknown, so it can fill up without a warning',
  watch: 'changes of slot owners are noticed late, so handovers are slow',
  moves: 'moves of slots to other shards are not finished',
  ttl_records: 'the longest TTLs are not recorded',
  leader_check: 'the leader of etcd is not moved to the region of the slots',
  usage_exchange: 'quotas are checked against outdated counts of other workers',
  takeover: 'slots are not claimed or loaded, so their locks are unavailable',
};

export interface BackgroundTasksHost {
  readonly clock: Pick<Clock, 'now'>;
  log(level: 'info' | 'warn', message: string, error: unknown, fields: { task: BackgroundTask }): void;
  setFailing(task: BackgroundTask, isFailing: boolean): void;
}

interface Streak {
  failures: number;
  readonly since: number;
  loggedAt?: number;
  advice?: string | undefined;
}

export class BackgroundTasks {
  private readonly host: BackgroundTasksHost;
  private readonly streaks = new Map<BackgroundTask, Streak>();

  constructor(host: BackgroundTasksHost) {
    this.host = host;
  }

  /** @param advice replaces the usual message if the cause has a known remedy, and is logged only once */
  failed(task: BackgroundTask, error: unknown, advice?: string): void {
    const now = this.host.clock.now();
    const streak: Streak = this.streaks.get(task) ?? { failures: 0, since: now };
    this.streaks.set(task, streak);
    if (++streak.failures < LIMITS.taskFailuresMin || now - streak.since < LIMITS.taskFailingMs) return;
    if (streak.loggedAt !== undefined && now - streak.loggedAt < LIMITS.outageLogIntervalMs) return;
    if (advice !== undefined && advice === streak.advice) return;
    streak.loggedAt = now;
    streak.advice = advice;
    this.host.setFailing(task, true);
    const message = advice ?? `the background task ${task} keeps failing: ${EFFECTS[task]}`;
    this.host.log('warn', message, error, { task });
  }

  succeeded(task: BackgroundTask): void {
    if (this.clear(task))
      this.host.log('info', `the background task ${task} works again`, undefined, { task });
  }

  /** This worker no longer runs the task. Returns whether it was reported as failing. */
  clear(task: BackgroundTask): boolean {
    const wasReported = this.streaks.get(task)?.loggedAt !== undefined;
    this.streaks.delete(task);
    if (wasReported) this.host.setFailing(task, false);
    return wasReported;
  }

  /** Runs the task once and records the result. Resolves with whether it succeeded. */
  async run(task: BackgroundTask, work: () => Promise<void>): Promise<boolean> {
    try {
      await work();
      this.succeeded(task);
      return true;
    } catch (error) {
      this.failed(task, error);
      return false;
    }
  }
}
