/** The transitions between the states of admission, which overload.ts draws. */
import { LIMITS } from '../../../platform/limits.ts';
import type { AdmissionState } from '../../../platform/metrics/overload.ts';

/** What a sweep has found. */
export interface Load {
  readonly isOutage: boolean;
  readonly hasShed: boolean;
  readonly isQueueing: boolean;
  /** The length of the queue if it is long and slow although etcd responds, and otherwise 0. */
  readonly longQueueOps: number;
}

export class LoadState {
  name: AdmissionState = 'calm';
  private readonly requestTimeoutMs: number;
  /** When a state that passes by itself ends. */
  private endsAt = -Infinity;
  private outageAt = -Infinity;
  private longQueue: { readonly since: number; readonly firstOps: number; peakOps: number } | undefined;

  constructor(requestTimeoutMs: number) {
    this.requestTimeoutMs = requestTimeoutMs;
  }

  /** How long new work may wait, unless it is being shed. */
  get patienceMs(): number {
    return this.name === 'outage' || this.name === 'recovering'
      ? (this.requestTimeoutMs * 7) / 8
      : this.usualPatienceMs;
  }

  /** Longer, because a rejected renewal loses its position, and may come back too late. */
  get upkeepPatienceMs(): number {
    return Math.max(this.patienceMs, (this.requestTimeoutMs * 3) / 4);
  }

  private get usualPatienceMs(): number {
    return this.requestTimeoutMs / 2;
  }

  update({ isOutage, hasShed, isQueueing, longQueueOps }: Load, now: number): void {
    const hasStood = this.hasStood(longQueueOps, now);
    if (isOutage) this.outageAt = now;
    // The outage's backlog has passed. A later flood must not get its patience, which leaves no time to serve.
    const hasRecovered =
      this.name === 'recovering' && !isQueueing && now - this.outageAt >= this.usualPatienceMs;
    if (isOutage) this.enter('outage', now);
    else if (this.name === 'outage') this.enter('recovering', now + 2 * this.requestTimeoutMs);
    else if (hasShed || hasStood) this.enter('shedding', now + LIMITS.shedCalmMs);
    else if (now < this.endsAt && !hasRecovered) return;
    else if (this.name === 'shedding') this.enter('easing', now + this.patienceMs);
    else this.enter(isQueueing ? 'queueing' : 'calm', now);
  }

  private enter(name: AdmissionState, endsAt: number): void {
    this.name = name;
    this.endsAt = endsAt;
  }

  /**
   * Whether a long queue has failed to halve in time. If callers limit their open requests, their backlog grows in
   * the clients, and the queue here never gets long or old enough to be shed. An outage's backlog only has to shrink.
   */
  private hasStood(ops: number, now: number): boolean {
    const queue = (this.longQueue =
      ops === 0 ? undefined : (this.longQueue ?? { since: now, firstOps: ops, peakOps: 0 }));
    if (queue === undefined) return false;
    queue.peakOps = Math.max(queue.peakOps, ops);
    if (now - queue.since < (this.name === 'easing' ? LIMITS.shedAgainMs : this.usualPatienceMs))
      return false;
    this.longQueue = undefined;
    return ops > (this.name === 'recovering' ? queue.firstOps : queue.peakOps / 2);
  }
}
