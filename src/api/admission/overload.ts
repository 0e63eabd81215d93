/**
 * Sheds load: rejects some requests while the process is offered more than it can handle, so that the
 * rest get a prompt response. As the expected wait grows, acquires are rejected first, then reads, then
 * renewals. Releases are never rejected here: there are no more of them than there were grants, and a
 * lock that stays held causes further requests.
 *
 * Requests wait in two queues, and the longer wait counts: in their sockets for the main thread
 * (main-thread-lag.ts), and in a worker's queue.
 *
 * A worker's expected wait is the number of ops in its queue divided by its rate. The rate equals the
 * worker's capacity only while the queue never runs empty, so it is measured only then. At other times the
 * throughput is a lower bound. Bursts are admitted:
 *
 *   free ─ a long queue for `overloadPatienceMs` ─► full ─ it has caught up ─► free
 *
 * A worker has caught up if its queue is short although nothing was shed for `overloadMeasureMs`, for the
 * sake of any thread. The queue need not stay short: at high rates, every brief pause makes it long.
 *
 * A worker becomes full sooner if it has received more than a burst and its queue still grows fast,
 * because whatever queues up during the grace period takes as long again to drain. Until a worker has
 * decided `overloadWarmOps`, only this rule applies: it is far slower before V8 has optimized its code.
 * Unless requests were shed recently, the rule needs a rise in the load: a worker that has kept up with this
 * load is probably only pausing.
 * A worker that decides nothing for a moment, because its shard does not respond, is not full.
 *
 * As long as rejecting acquires is enough, the wait is long only for moments, and renewals must get
 * through those moments. If the wait stays long (a standing queue), reads or renewals are the cause, and
 * they are rejected at lower thresholds.
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { Kind } from '../../platform/op.ts';
import { isRelease, type Restriction } from './admission.ts';
import { MainThreadLag } from './main-thread-lag.ts';

/** One worker's op counters since startup. */
export interface WorkerLoad {
  sent(): number;
  decided(): number;
}

const keepsLock = (kind: number): boolean =>
  isRelease(kind) || kind === Kind.renew || kind === Kind.sessionRenew;

export class Overload {
  private readonly workers: readonly WorkerQueue[];
  private readonly mainThread: MainThreadLag;
  private readonly clock: Clock;
  private readonly noAcquires: Restriction;
  private readonly onlyHolders: Restriction;
  private readonly onlyReleases: Restriction;
  /** When the wait was last short, and when there last was a standing queue. */
  private shortAt = 0;
  private standingAt = -Infinity;
  /** When the wait in either kind of queue was last long enough to shed requests. */
  private shedAt = -Infinity;

  /**
   * @param rejected called with the kind of each rejected request
   * @param defer runs a callback at the end of the event-loop turn
   */
  constructor(
    workers: readonly WorkerLoad[],
    clock: Clock,
    rejected: (kind: number) => void,
    defer: (run: () => void) => void = setImmediate,
  ) {
    this.workers = workers.map((load) => new WorkerQueue(load));
    this.mainThread = new MainThreadLag(clock, defer);
    this.clock = clock;
    const restrict = (isAllowed: (kind: number) => boolean): Restriction => ({
      code: 'overloaded',
      detail: '',
      allows: (kind) => {
        if (isAllowed(kind)) return true;
        rejected(kind);
        return false;
      },
    });
    this.noAcquires = restrict((kind) => kind !== Kind.acquire && kind !== Kind.sessionOpen);
    this.onlyHolders = restrict(keepsLock);
    this.onlyReleases = restrict(isRelease);
  }

  /**
   * Returns which requests to reject now. Must be called for each frame.
   *
   * @param requests the number of requests in a binary frame. HTTP and JSON pass none: rejecting their
   *   requests costs the main thread about as much as serving them, so they must not start the shedding.
   */
  restriction(now = this.clock.now(), requests = 0): Restriction | undefined {
    this.mainThread.received(requests, now);
    let waitMs = this.mainThread.waitMs;
    for (const worker of this.workers) waitMs = Math.max(waitMs, worker.waitMs(now, this.shedAt));
    if (waitMs <= LIMITS.overloadAcquiresMs) {
      this.shortAt = now;
      return undefined;
    }
    this.shedAt = now;
    this.mainThread.shedding(now);
    if (now - this.shortAt > LIMITS.overloadStandingMs) this.standingAt = now;
    const isStanding = now - this.standingAt < LIMITS.overloadCalmMs;
    if (waitMs <= (isStanding ? LIMITS.overloadStandingReadsMs : LIMITS.overloadReadsMs))
      return this.noAcquires;
    const renewalsMs = isStanding ? LIMITS.overloadStandingRenewalsMs : LIMITS.overloadRenewalsMs;
    return waitMs <= renewalsMs ? this.onlyHolders : this.onlyReleases;
  }
}

class WorkerQueue {
  private readonly load: WorkerLoad;
  /** Ops per millisecond while the worker is full, and 0 while it is free. */
  private rate = 0;
  /** When the worker last made progress, and how many ops it had decided by then. */
  private movedAt = -Infinity;
  private decided = 0;
  /** When the current measurement began, and how many ops were decided and waiting at that time. */
  private fromAt = -Infinity;
  private from = 0;
  private waitingThen = 0;
  /** The longest queue during the current measurement. */
  private longest = 0;
  /** When the throughput was last compared with the rate, and how many ops were decided by then. */
  private comparedAt = -Infinity;
  private compared = 0;
  /** Ops per millisecond at that comparison, and when the queue was last short. */
  private throughput = 0;
  private throughputThen = 0;

  constructor(load: WorkerLoad) {
    this.load = load;
  }

  /** Returns the expected wait for an op that arrives now, or 0 while the worker is free. */
  waitMs(now: number, shedAt: number): number {
    const decided = this.load.decided();
    const waiting = this.load.sent() - decided;
    const isStuck = decided === this.decided && now - this.movedAt > LIMITS.overloadStuckMs;
    if (decided !== this.decided) {
      this.decided = decided;
      this.movedAt = now;
    }
    if (now - this.comparedAt >= LIMITS.overloadMeasureMs) this.raiseToThroughput(now);
    if (waiting < LIMITS.overloadOpsMin) {
      if (now - shedAt > LIMITS.overloadMeasureMs) this.rate = 0;
      this.throughputThen = this.throughput;
      this.measureFrom(now, waiting);
      return 0;
    }
    this.longest = Math.max(this.longest, waiting);
    if (isStuck) this.measureFrom(now, waiting);
    else if (this.isMeasured(now - this.fromAt, waiting, shedAt)) {
      this.rate = (decided - this.from) / (now - this.fromAt);
      this.measureFrom(now, waiting);
    }
    return this.rate === 0 ? 0 : waiting / this.rate;
  }

  /** A rate that is too low sheds so much that the queue keeps running empty, so no measurement corrects it. */
  private raiseToThroughput(now: number): void {
    this.throughput = (this.decided - this.compared) / (now - this.comparedAt);
    if (this.rate !== 0) this.rate = Math.max(this.rate, this.throughput);
    this.comparedAt = now;
    this.compared = this.decided;
  }

  /** Whether a measurement that has run for `ms` gives the rate of a full worker. */
  private isMeasured(ms: number, waiting: number, shedAt: number): boolean {
    if (this.rate !== 0) return ms >= LIMITS.overloadMeasureMs;
    if (ms >= LIMITS.overloadPatienceMs && this.decided >= LIMITS.overloadWarmOps) return true;
    if (waiting < this.longest) return false;
    const decided = this.decided - this.from;
    const growth = waiting - this.waitingThen;
    const wasCalm = this.fromAt - shedAt > LIMITS.overloadCalmMs;
    if (wasCalm && decided + growth <= LIMITS.overloadRiseFactor * this.throughputThen * ms) return false;
    return decided + growth > LIMITS.overloadBurstOps && growth * ms > decided * LIMITS.overloadGrowthMs;
  }

  private measureFrom(now: number, waiting: number): void {
    this.waitingThen = waiting;
    this.longest = waiting;
    this.fromAt = now;
    this.from = this.decided;
  }
}
