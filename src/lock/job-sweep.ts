/** Deletes expired firing records, and periodically stores the running time by which they expire. */
import type { Decision } from './decision.ts';
import { changeJobs } from './firings.ts';
import { type Firing, FIRINGS_RETAINED, type JobTable, SKIPS_RETAINED } from './table/job-table.ts';

const SAVE_EVERY_MS = { min: 500, max: 600_000 } as const;

export type Sweeping = Pick<Decision, 'slot' | 'effects' | 'now'>;

/**
 * Whether the record may be deleted when room is short. Within its keep, a success must block its firing, and the
 * job's newest failure must raise its alert.
 */
export function isSpare(firing: Firing, clockMs: number, newestFailure: Firing | undefined): boolean {
  const isNeeded = firing.outcome === 'succeeded' || firing === newestFailure;
  return firing.fencingToken === 0 && (!isNeeded || firing.keptUntil <= clockMs);
}

/**
 * Drops the records whose time is over. Returns false if it must be called again.
 *
 * @param hasSpace whether the entry takes one more effect
 * @param spareUntil also drops the spare records that ended at or before this time (ms since 1970)
 */
export function sweepJobs(sweeping: Sweeping, hasSpace: () => boolean, spareUntil = 0): boolean {
  const table = sweeping.slot.jobTable();
  const clockMs = table.clockAt(sweeping.now);
  table.dueAtMs = table.shortestKeepMs = Infinity;
  for (const job of table.jobs.values()) {
    const { newestFailure } = job;
    const left = { firings: FIRINGS_RETAINED, skips: SKIPS_RETAINED };
    for (let firing = job.newest; firing !== undefined; firing = firing.older) {
      const isOver = firing.fencingToken === 0 && firing.keptUntil <= clockMs;
      const kind = firing.isSkipped ? 'skips' : 'firings';
      const isRetained = firing.keepMs === 0 && left[kind] > 0;
      if (
        (!isOver || isRetained) &&
        !(firing.endedAt <= spareUntil && isSpare(firing, clockMs, newestFailure))
      ) {
        left[kind]--;
        if (!isOver && firing.fencingToken === 0) table.expects(firing);
      } else if (hasSpace()) changeJobs(sweeping, { kind: 'dropped', jobKey: job.key, key: firing.key });
      else {
        table.dueAtMs = table.shortestKeepMs = 0;
        return false;
      }
    }
  }
  return true;
}

/** Whether a keep is running, and so much running time is not stored that a crash would prolong it noticeably. */
export function isClockDue(table: JobTable, now: number): boolean {
  const intervalMs = table.saveIntervalMs(now, SAVE_EVERY_MS, table.shortestKeepMs);
  return table.dueAtMs < Infinity && table.uncountedMs(now) >= intervalMs;
}

export function storeClock(sweeping: Sweeping): void {
  changeJobs(sweeping, { kind: 'clock' });
}
