/**
 * Refuses requests while the workers are offered more than they can decide, so that the
 * others are answered soon. The newest acquires are refused first, then reads, then
 * renewals. Releases are never refused here: they are no more than there were grants, and
 * a lock that stays held costs further requests.
 *
 * A worker tells how many ops it has decided. The others that it was sent wait, for as long
 * as it takes to decide them at its present rate. That rate is its limit only while ops
 * wait without a break, so it is measured then. A burst is let in, and a process that is
 * still getting warm:
 *
 *   free ─ ops have waited for `overloadPatienceMs` ─► full ─ few for `overloadCalmMs` ─► free
 *
 * A worker that has just started is far slower than it will be once V8 has optimized its code,
 * so until `overloadWarmOps` only the following rule makes it full.
 *
 * If more than a burst has come and the queue still grows fast, the worker is full sooner: what
 * queues up while the front is patient takes as long again to be decided.
 *
 * While refusing acquires is enough, the queue is long only for moments, and renewals have to
 * get through these. If it stays long, reads or renewals are the cause, and are refused sooner.
 *
 * A worker that decides nothing for a moment, because its shard doesn't answer, is not full.
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { Kind } from '../../platform/op.ts';
import type { Restriction } from './admission.ts';

/** The ops of one worker since its start. */
export interface WorkerLoad {
  sent(): number;
  decided(): number;
}

const givesBack = (kind: number): boolean => kind === Kind.release || kind === Kind.sessionEnd;
const keepsLock = (kind: number): boolean =>
  givesBack(kind) || kind === Kind.renew || kind === Kind.sessionRenew;

export class Overload {
  private readonly workers: readonly WorkerQueue[];
  private readonly clock: Clock;
  private readonly noAcquires: Restriction;
  private readonly onlyHolders: Restriction;
  private readonly onlyReleases: Restriction;
  /** When the queue was short, and when it was a standing one, for the last time. */
  private shortAt = 0;
  private standingAt = -Infinity;

  /** @param refused called with the kind of each request that is refused */
  constructor(workers: readonly WorkerLoad[], clock: Clock, rejected: (kind: number) => void) {
    this.workers = workers.map((load) => new WorkerQueue(load));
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
    this.onlyReleases = restrict(givesBack);
  }

  /** Says which requests are refused now. To be asked for each frame. */
  restriction(now = this.clock.now()): Restriction | undefined {
    let waitMs = 0;
    for (const worker of this.workers) waitMs = Math.max(waitMs, worker.waitMs(now));
    if (waitMs <= LIMITS.overloadAcquiresMs) {
      this.shortAt = now;
      return undefined;
    }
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
  /** Ops a millisecond while the worker is full; 0: it is free. */
  private rate = 0;
  /** When LIMITS.overloadOpsMin or more ops waited for the last time. */
  private longAt = -Infinity;
  /** When the worker decided something for the last time, and how much it had decided then. */
  private movedAt = -Infinity;
  private decided = 0;
  /** The same for the begin of the measurement, and how many ops waited then. */
  private fromAt = -Infinity;
  private from = 0;
  private waitingThen = 0;
  /** The most ops that have waited since. */
  private longest = 0;

  constructor(load: WorkerLoad) {
    this.load = load;
  }

  /** How long an op that comes now is expected to wait; 0 while the worker is free. */
  waitMs(now: number): number {
    const decided = this.load.decided();
    const waiting = this.load.sent() - decided;
    const isStuck = decided === this.decided && now - this.movedAt > LIMITS.overloadStuckMs;
    if (decided !== this.decided) {
      this.decided = decided;
      this.movedAt = now;
    }
    if (waiting < LIMITS.overloadOpsMin) {
      if (now - this.longAt > LIMITS.overloadCalmMs) this.rate = 0;
      this.measureFrom(now, waiting);
      return 0;
    }
    this.longAt = now;
    this.longest = Math.max(this.longest, waiting);
    if (isStuck) this.measureFrom(now, waiting);
    else if (this.isMeasured(now - this.fromAt, waiting)) {
      this.rate = (decided - this.from) / (now - this.fromAt);
      this.measureFrom(now, waiting);
    }
    return this.rate === 0 ? 0 : waiting / this.rate;
  }

  /** Whether a measurement that has taken `ms` tells the rate of a full worker. */
  private isMeasured(ms: number, waiting: number): boolean {
    if (this.rate !== 0) return ms >= LIMITS.overloadMeasureMs;
    if (ms >= LIMITS.overloadPatienceMs && this.decided >= LIMITS.overloadWarmOps) return true;
    if (waiting < this.longest) return false;
    const decided = this.decided - this.from;
    const growth = waiting - this.waitingThen;
    return decided + growth > LIMITS.overloadBurstOps && growth * ms > decided * LIMITS.overloadGrowthMs;
  }

  private measureFrom(now: number, waiting: number): void {
    this.waitingThen = waiting;
    this.longest = waiting;
    this.fromAt = now;
    this.from = this.decided;
  }
}
