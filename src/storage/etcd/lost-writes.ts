/**
 * Finds writes that were lost when etcd got another leader. A member passes writes on to the
 * leader. If that one has lost its role, or is giving it away, it drops them and tells nobody:
 * their callers would wait for the timeout.
 *
 *   open ─ answered ─► forgotten
 *    │ └─ no answer for lostWriteMs ─► the member is asked for Raft's term ─ as before ─► open
 *    └─ the term has risen since the write began ─► lost. It may still have taken effect
 */
import { LIMITS } from '../../platform/limits.ts';

export interface OpenWrite {
  lost(reason: string): void;
}

export class LostWrites {
  private readonly askTerm: () => void;
  private readonly open = new Map<OpenWrite, { readonly term: number; readonly sentAt: number }>();
  /** Raft's term, as the member knew it last; 0: it has said nothing yet. */
  private term = 0;
  private timer: NodeJS.Timeout | undefined;

  /** @param askTerm has the member say something, so that `heard` gets its term */
  constructor(askTerm: () => void) {
    this.askTerm = askTerm;
  }

  begin(write: OpenWrite): void {
    this.open.set(write, { term: this.term, sentAt: performance.now() });
    this.lookLater();
  }

  end(write: OpenWrite): void {
    this.open.delete(write);
  }

  /** The member has answered something in this term. */
  heard(term: number): void {
    if (term <= this.term) return;
    this.term = term;
    this.endLost();
  }

  stop(): void {
    clearTimeout(this.timer);
  }

  private lookLater(): void {
    this.timer ??= setTimeout(() => {
      this.timer = undefined;
      this.endLost();
      if (this.late().length > 0) this.askTerm();
      if (this.open.size > 0) this.lookLater();
    }, LIMITS.lostWriteMs / 4);
  }

  private endLost(): void {
    for (const write of this.late()) {
      const { term } = this.open.get(write)!;
      if (term !== 0 && term < this.term) write.lost('leader changed before it answered');
    }
  }

  private late(): OpenWrite[] {
    const before = performance.now() - LIMITS.lostWriteMs;
    return [...this.open].flatMap(([write, { sentAt }]) => (sentAt <= before ? [write] : []));
  }
}
