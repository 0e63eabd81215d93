/**
 * Ends a command and its descendants in time: SIGTERM when its lock is about to expire, SIGKILL
 * just before it does.
 *
 *   running ─ termAt ─► terminating ─ killAt ─► killed
 *
 * A later limit is accepted only in the first state: after SIGTERM the command must end.
 */
import type { Descendants } from './descendants.ts';
import { type Moment, msUntil } from './moment.ts';

export interface Limit {
  readonly termAt: Moment;
  readonly killAt: Moment;
}

/** Timers may pause while the machine sleeps, so the clocks are checked at least this often. */
const CHECK_MS = 250;

export class TimeLimit {
  private readonly descendants: Descendants;
  private limit: Limit | undefined;
  private isTerminating = false;
  private timer: NodeJS.Timeout | undefined;

  constructor(descendants: Descendants) {
    this.descendants = descendants;
  }

  set(limit: Limit): void {
    if (!this.isTerminating) this.limit = limit;
    this.check();
  }

  stop(): void {
    clearTimeout(this.timer);
    this.limit = undefined;
  }

  private check(): void {
    clearTimeout(this.timer);
    if (this.limit === undefined) return;
    const { termAt, killAt } = this.limit;
    let nextInMs = CHECK_MS;
    if (msUntil(killAt) <= 0) {
      this.isTerminating = true;
      this.descendants.kill();
    } else {
      if (!this.isTerminating && msUntil(termAt) <= 0) {
        this.isTerminating = true;
        this.descendants.terminate();
      }
      nextInMs = msUntil(this.isTerminating ? killAt : termAt);
    }
    this.timer = setTimeout(() => this.check(), Math.min(CHECK_MS, Math.max(1, nextInMs)));
  }
}
