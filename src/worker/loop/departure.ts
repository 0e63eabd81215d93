/**
 * How a stopping worker leaves one shard. It serves each slot until that slot's turn comes.
 *
 *   staying ─► announced ─► handing over ─┬─ no slot is left, or nobody could take one ─► ended
 *              (gets no slots)            ├─ the shard is silent ───────────────────────► ended, with a warning
 *                                         └─ no progress for the request timeout,
 *                                            or the stop's deadline has come ───────────► ended late, with a warning
 *
 * The slots that remain are taken over when the term ends, as after a crash.
 */
import type { Handovers } from '../ownership/handover/handovers.ts';
import type { WorkerWith } from '../shard/dependencies.ts';
import type { ShardWith } from '../term/shard-with.ts';
import type { TermLoop } from './term-loop.ts';

const PROGRESS_LOG_MS = 5_000;
const TIMED_OUT = 'the handover timed out; the remaining slots will be taken over as after a crash';

interface Shard extends ShardWith<'currentTerm' | 'ownedSlots' | 'report'> {
  readonly handovers: Handovers;
  readonly isSilent: boolean;
}

type Host = WorkerWith<'clock' | 'requestTimeoutMs'>;
type Terms = Pick<TermLoop, 'show' | 'wake' | 'isHandedOverSince'>;

export class Departure {
  private readonly shard: Shard;
  private readonly host: Host;
  private readonly terms: Terms;
  /** When the handover began (monotonic ms). Undefined before that. */
  private begunAt: number | undefined;
  /** The slots that no other term had taken at the last step, and when that number last changed. */
  private left = { slots: 0, since: 0 };
  private loggedAt = 0;

  constructor(shard: Shard, host: Host, terms: Terms) {
    this.shard = shard;
    this.host = host;
    this.terms = terms;
  }

  announce(): void {
    this.shard.handovers.isSuspended = this.begunAt === undefined;
    this.terms.show('leaving');
  }

  /**
   * Call this every few milliseconds, from when the handover should begin. Returns true if it is no use waiting.
   * @param isReachable false if peers can't reach the remaining slots, so that a takeover is better than slow progress
   */
  advance(isReachable: boolean): boolean {
    const { ownedSlots, handovers, report } = this.shard;
    const now = this.host.clock.now();
    if (this.begunAt === undefined) this.begin(now);
    const slots = ownedSlots.size + handovers.openCount;
    if (slots !== this.left.slots) this.left = { slots, since: isReachable ? now : this.left.since };
    if (this.isHandedOver || this.shard.isSilent || this.isStalled) return true;
    if (now - this.loggedAt >= PROGRESS_LOG_MS) {
      this.loggedAt = now;
      report.log('info', 'handing slots over', undefined, { slotsLeft: slots, ms: this.elapsedMs });
    }
    return false;
  }

  /** Leaves the remaining slots to the successor. Returns false if the departure has ended late. */
  end(): boolean {
    const { ownedSlots, handovers, report, isSilent } = this.shard;
    const { isHandedOver } = this;
    const fields = { slots: ownedSlots.size, ms: this.elapsedMs };
    handovers.isSuspended = true;
    if (fields.slots > 0 && !isHandedOver)
      report.log('warn', TIMED_OUT, undefined, { ...fields, cause: this.cause });
    else if (fields.slots === 0 && this.shard.currentTerm !== undefined && this.loggedAt !== this.begunAt)
      report.log('info', 'all slots handed over');
    return isHandedOver || isSilent;
  }

  private begin(now: number): void {
    this.begunAt = this.loggedAt = this.left.since = now;
    this.shard.handovers.resume(now);
    this.terms.wake();
  }

  private get isHandedOver(): boolean {
    return this.terms.isHandedOverSince(this.begunAt ?? Infinity);
  }

  private get isStalled(): boolean {
    return this.host.clock.now() - this.left.since >= this.host.requestTimeoutMs;
  }

  private get elapsedMs(): number {
    return Math.round(this.host.clock.now() - (this.begunAt ?? 0));
  }

  private get cause(): string {
    if (this.shard.isSilent) return 'the shard does not respond';
    return this.isStalled
      ? 'other processes take no slots, or cannot reach this one'
      : '--stop-timeout is too short';
  }
}
