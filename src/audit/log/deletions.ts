/** Reports what retention deletes from the audit log. */
import type { Report } from '../stage.ts';

/** A log at its limit deletes with every write, so one line covers all deletions of this time. */
const REPORT_EVERY_MS = 60_000;

export interface Deletion {
  /** The setting whose limit was reached. */
  readonly limit: 'audit-days' | 'audit-mib';
  readonly bytes: number;
  /** When the deleted group was written, in ms since the epoch. */
  readonly writtenMs: number;
}

export class DeletionReports {
  private readonly report: Report;
  private readonly unreported = new Map<Deletion['limit'], { bytes: number; fromMs: number; toMs: number }>();
  private reportedAt = -Infinity;

  constructor(report: Report) {
    this.report = report;
  }

  add({ limit, bytes, writtenMs }: Deletion): void {
    const sum = this.unreported.get(limit) ?? { bytes: 0, fromMs: writtenMs };
    this.unreported.set(limit, { bytes: sum.bytes + bytes, fromMs: sum.fromMs, toMs: writtenMs });
  }

  /** @param now on the monotonic clock */
  flushIfDue(now: number): void {
    if (this.unreported.size === 0 || now - this.reportedAt < REPORT_EVERY_MS) return;
    this.reportedAt = now;
    this.flush();
  }

  flush(): void {
    for (const [limit, { bytes, fromMs, toMs }] of this.unreported) {
      const [from, to] = [fromMs, toMs].map((ms) => new Date(ms).toISOString());
      this.report('info', 'deleted the oldest events of the audit log', { limit, bytes, from, to });
    }
    this.unreported.clear();
  }
}
