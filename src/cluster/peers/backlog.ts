/**
 * The flow control of a link. The owner reports how many forwards it has read and how full its workers are, and the
 * sender's admission holds its own callers back accordingly (api/admission/overload/). The link itself delays nothing.
 */
import { LIMITS } from '../../platform/limits.ts';
import { WorkState } from '../../worker/channel/work-state.ts';

export interface BacklogReport {
  /** Forwards that the owner has read from this socket, modulo 2^32. */
  readonly read: number;
  /** The links with at least the smallest window of open forwards, which share the owner's bounds. At least 1. */
  readonly senders: number;
  /** The backlog of the fullest worker as a multiple of its bound, rounded down. At most 3. */
  readonly fill: number;
  /** The `WorkState` of its workers. */
  readonly state: number;
}

/** The owner's side of a `BacklogReport`. */
export interface OwnBacklog {
  readonly ownFill: number;
  readonly ownState: number;
}

const NOTHING_READ: BacklogReport = { read: 0, senders: 1, fill: 0, state: WorkState.working };

/** The window covers a round trip of this length. */
const NEARBY_MS = 2;

/** The forwards that a link may have on their way to a nearby owner. */
function windowOf(senders: number): number {
  return Math.max(LIMITS.unreadForwardsMin, LIMITS.unreadForwardsMax / senders);
}

/** Decides when the owner reports: when its state has changed, and after each quarter of a busy link's window. */
export class BacklogReporter {
  private last: BacklogReport | undefined;

  /** Returns a report if one is due. */
  next(
    read: number,
    open: number,
    senders: number,
    { ownFill, ownState: state }: OwnBacklog,
  ): BacklogReport | undefined {
    const { last } = this;
    const fill = Math.min(LIMITS.upkeepHeadroom, Math.floor(ownFill));
    const isSame = last?.fill === fill && last.state === state && (fill === 0 || last.senders === senders);
    if (isSame && Math.min(open, (read - last.read) >>> 0) < windowOf(last.senders) / 4) return undefined;
    return (this.last = { read: read >>> 0, senders, fill, state });
  }
}

/** What a sender knows about the backlog of its link's owner. */
export class LinkBacklog {
  /** Undefined until the first has arrived on the current wire. */
  report: BacklogReport | undefined;
  /** Forwards that were added on the current wire. */
  sent = 0;
  /** Whether the link is down, or has been silent for as long as an outage. */
  isSilent = true;
  /** The link's fastest round trip. */
  distanceMs = 0;
  private readonly forwards: { readonly count: number; readonly attachedCount: number };

  constructor(forwards: LinkBacklog['forwards']) {
    this.forwards = forwards;
  }

  get state(): number {
    return this.isSilent ? WorkState.down : (this.report?.state ?? WorkState.working);
  }

  /** 1 means full. A link with less than its share of the owner's backlog is not held back by the other links. */
  get fill(): number {
    if (this.state === WorkState.down) return 0;
    const { report = NOTHING_READ, forwards } = this;
    const open = forwards.count - forwards.attachedCount;
    const underWay = Math.max(0, this.distanceMs - NEARBY_MS) * LIMITS.forwardsPerMs;
    const unread = Math.min(open, (this.sent - report.read) >>> 0);
    // The owner's own callers count as one more sender. They stop at the bound, so links could otherwise lock them out.
    const share = (open * (report.senders + 1)) / LIMITS.backlogOpsMax;
    return Math.max(unread / (windowOf(report.senders) + underWay), Math.min(report.fill, share));
  }

  /** The link is up on a new wire. */
  restart(): void {
    this.report = undefined;
    this.sent = 0;
    this.isSilent = false;
  }
}
