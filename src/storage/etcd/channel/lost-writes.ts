/**
 * Detects writes that were lost in a change of etcd's leader. A member forwards writes to the leader. A
 * leader that has lost its role, or is transferring it, drops them silently, so their callers would wait
 * until the timeout.
 *
 *   open ─ response ─► forgotten
 *    │ └─ no response for lostWriteMs ─► query the member's Raft term ─ unchanged ─► open
 *    └─ the term has risen since the write began ─► lost. It may still have taken effect
 */
import { LIMITS } from '../../../platform/limits.ts';

export interface OpenWrite {
  lost(reason: string): void;
}

export class LostWrites {
  private readonly queryTerm: () => void;
  private readonly open = new Map<OpenWrite, { readonly term: number; readonly sentAt: number }>();
  /** The latest Raft term that the member has reported, or 0 before its first response. */
  private term = 0;
  private timer: NodeJS.Timeout | undefined;

  /** @param queryTerm sends the member a request, whose response leads to a call of `observeTerm` */
  constructor(queryTerm: () => void) {
    this.queryTerm = queryTerm;
  }

  begin(write: OpenWrite): void {
    this.open.set(write, { term: this.term, sentAt: performance.now() });
    this.scheduleCheck();
  }

  end(write: OpenWrite): void {
    this.open.delete(write);
  }

  /** Called with the Raft term of each response. */
  observeTerm(term: number): void {
    if (term <= this.term) return;
    this.term = term;
    this.endLost();
  }

  stop(): void {
    clearTimeout(this.timer);
  }

  private scheduleCheck(): void {
    this.timer ??= setTimeout(() => {
      this.timer = undefined;
      this.endLost();
      if (this.late().length > 0) this.queryTerm();
      if (this.open.size > 0) this.scheduleCheck();
    }, LIMITS.lostWriteMs / 4);
  }

  private endLost(): void {
    for (const write of this.late()) {
      const { term } = this.open.get(write)!;
      if (term !== 0 && term < this.term) write.lost('leader changed before it responded');
    }
  }

  private late(): OpenWrite[] {
    const before = performance.now() - LIMITS.lostWriteMs;
    return [...this.open].flatMap(([write, { sentAt }]) => (sentAt <= before ? [write] : []));
  }
}
