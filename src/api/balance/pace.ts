/**
 * Decides how many connections a process asks to move in each interval. The client checks where to, because a redirect
 * can't name an address behind a balancer. A maximum age of connections would churn a balanced cluster.
 *
 * A process knows the load of the others, but not whether its clients can reach them: a balancer may list only the
 * gateways, or always send a client to the same process. So the tries have fixed bounds, in rate and in time. For
 * each other process:
 *
 *   even ──it is lighter──► attempt: a rising rate, up to the bound ──ATTEMPT_MS──► one try per minute
 *                              ▲                                                          │
 *                              └────── its load has risen since the attempt began ────────┘
 *
 * A process that has caught up is even again.
 */
import { LIMITS } from '../../platform/limits.ts';

/** A process gives up connections if another one's load is lower by more than this fraction. */
const BALANCE_TOLERANCE = 0.15;
/** It goes on until the difference is down to this fraction, so that noise doesn't start it again. */
const BALANCE_GOAL = 0.1;
/** The longest pause between tries to move a connection to processes that no client seems to reach. */
const BALANCE_PAUSE_MS_MAX = 60_000;

/** Long enough for a lighter process to gain load, even behind a balancer that picks among many at random. */
const ATTEMPT_MS = 150_000;
/**
 * An attempt begins with one try, and makes this many times more in each interval. A few busy HTTP connections would
 * otherwise all move at once, since their number is unknown.
 */
const RAMP = 1.4;

export interface LoadKind {
  /** The most tries in one interval, as a fraction of the load. */
  readonly shareMax: number;
  /** Returns the largest difference from a load that moving a connection can't improve. */
  noiseOf(load: number): number;
}

/** WebSockets are counted exactly, but a difference of one can't be evened out. */
export const SOCKETS: LoadKind = { shareMax: 0.08, noiseOf: () => 1 };

/** Independent arrivals vary by the square root of their number. */
export const REQUESTS: LoadKind = { shareMax: 0.015, noiseOf: (requests) => 2 * Math.sqrt(requests) };

interface Attempt {
  readonly intervals: number;
  /** The lighter process's load when the attempt began. */
  readonly firstLoad: number;
}

export class Pace {
  private readonly kind: LoadKind;
  /** By the id of a lighter process. */
  private attempts = new Map<string, Attempt>();

  constructor(kind: LoadKind) {
    this.kind = kind;
  }

  /** Returns the number for the next interval, which may be a fraction. `others` has the loads by process id. */
  next(own: number, others: ReadonlyMap<string, number>): number {
    const before = this.attempts;
    this.attempts = new Map();
    let tries = 0;
    for (const [id, load] of others) {
      const last = before.get(id);
      const tolerance = last === undefined ? BALANCE_TOLERANCE : BALANCE_GOAL;
      if (own - load <= Math.max(own * tolerance, this.kind.noiseOf(own))) continue;
      const beginsAgain = last === undefined || (isOver(last) && load > last.firstLoad * (1 + BALANCE_GOAL));
      const attempt = beginsAgain
        ? { intervals: 0, firstLoad: load }
        : { ...last, intervals: last.intervals + 1 };
      this.attempts.set(id, attempt);
      tries = Math.max(tries, this.triesOf(attempt, own, load));
    }
    return tries;
  }

  private triesOf(attempt: Attempt, own: number, load: number): number {
    // One uneven interval may be chance.
    if (attempt.intervals === 0) return 0;
    // A rare try finds a process that a balancer adds later.
    if (isOver(attempt)) return LIMITS.balanceIntervalMs / BALANCE_PAUSE_MS_MAX;
    // A process without load, such as an owner behind gateways, is probably out of reach, so it gets single tries.
    const most = Math.max(1, Math.min(load, own * this.kind.shareMax));
    return Math.min(RAMP ** (attempt.intervals - 1), most);
  }
}

function isOver({ intervals }: Attempt): boolean {
  return intervals * LIMITS.balanceIntervalMs > ATTEMPT_MS;
}

/** A WebSocket client moves only to a process with fewer sockets than this, so no move reverses the imbalance. */
export function movesBelow(sockets: number): number {
  return Math.floor(sockets * (1 - BALANCE_GOAL / 2));
}
