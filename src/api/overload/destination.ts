/**
 * Limits the ops in flight from this process to one term, which is one worker on one shard. Further ops wait here,
 * where they can still be reordered. The queues of links and workers thus stay short, and need no priorities.
 */
import { LIMITS } from '../../platform/limits.ts';
import { Op } from '../../platform/op.ts';
import { Capacity } from './capacity.ts';
import { type Flow, Priority } from './flows.ts';
import { InFlightCounter, type InFlightObserver, type Markers } from './in-flight.ts';
import type { OpQueue, QueuedOps } from './op-queue.ts';
import { RankedQueues } from './ranked-queues.ts';

export interface DestinationHost {
  readonly markers: Markers;
  readonly queued: QueuedOps;
  /** Whether the process runs optimized code by now. */
  readonly isWarm: boolean;
  /** Routes an op that has waited. */
  send(op: Op): void;
  /** Responds to an op that has waited with `overloaded`. */
  shed(op: Op, flow: Flow): void;
  /** Calls `drain` at the end of the event-loop turn. */
  drainLater(destination: Destination): void;
}

/** An op waits for the commit that is in flight, and then for its own. */
const ROUND_TRIPS = 1.5;
/** While more ops in flight don't add latency, the limit grows by this factor per round trip. */
const RISING_ROUND_TRIPS = 3;
/** Upkeep may exceed the limit by this factor, so that it rarely waits at all. */
const UPKEEP_HEADROOM = 1.5;
/** Between two sweeps, light callers may send this share of the limit on top of it. */
const LIGHT_SHARE = 1 / 4;
/** New work gets one of this many turns even if upkeep waits, so that a flood of renewals can't stop it. */
const TURNS = 8;

const op = new Op();

export class Destination implements InFlightObserver {
  limit = 0;
  readonly inFlight: InFlightCounter;
  /** By priority. */
  readonly waiting: readonly RankedQueues[];
  private readonly host: DestinationHost;
  private readonly capacity = new Capacity();
  /** The backlog that a caller may join while shedding. */
  private allowance = 0;
  private turn = 0;
  private lightOps = 0;
  private completedAt = -Infinity;
  /** When a sweep last found that no ops were being completed. */
  private stalledAt = -Infinity;
  /** Whether the last sweep found an op that had waited for `saturatedAfterMs`. */
  private isFarBehind = false;
  /** When the owner last rejected a forward. It counts as crowded until ops get through freely again. */
  private rejectedAt = -Infinity;
  private isCrowded = false;
  private isProbeTime = false;

  constructor(host: DestinationHost) {
    this.host = host;
    this.inFlight = new InFlightCounter(host.markers, this);
    this.waiting = [Priority.upkeep, Priority.newWork].map((one) => new RankedQueues(host.queued, one));
    this.adapt(host.markers.now());
  }

  get hasBacklog(): boolean {
    return (this.waiting[Priority.upkeep].first ?? this.waiting[Priority.newWork].first) !== undefined;
  }

  get isShedding(): boolean {
    return this.waiting[Priority.upkeep].isShedding || this.waiting[Priority.newWork].isShedding;
  }

  /** Whether heavy callers are being rejected. */
  private isFull(priority: Priority): boolean {
    return this.waiting[priority].isShedding || this.host.queued.counts[priority] >= LIMITS.queuedOpsMax;
  }

  /** Whether a new op of the flow is rejected, because more than `share` of the allowance is ahead of it. */
  rejects(flow: Flow, priority: Priority, share = 1): boolean {
    const waiting = this.waiting[priority];
    if (!this.isFull(priority) || !waiting.isFullFor(flow.rank(priority), share * this.allowance))
      return false;
    waiting.hasRejected = true;
    return true;
  }

  /** Returns the queue for a new op of the flow, or undefined if the op can be sent now. */
  queueFor(flow: Flow, priority: Priority): OpQueue | undefined {
    const waiting = this.waiting[priority];
    if (this.inFlight.count < this.limit && waiting.queues.length === 0) return undefined;
    const rank = flow.rank(priority);
    return waiting.aheadOf(rank) === 0 && this.hasRoomFor(flow, priority)
      ? undefined
      : waiting.queueFor(rank);
  }

  /** Sends waiting ops, as far as the limit allows. */
  drain(): void {
    const [upkeep, newWork] = this.waiting;
    while (this.inFlight.count < this.limit) {
      this.turn = (this.turn + 1) % TURNS;
      const queue = this.turn === 0 ? (newWork.first ?? upkeep.first) : (upkeep.first ?? newWork.first);
      if (queue === undefined) return;
      this.waiting[queue.priority].served(queue.rank);
      this.takeFirst(queue, false);
    }
  }

  completed(inFlight: number, latencyMs: number, now: number): void {
    this.completedAt = now;
    this.capacity.record(inFlight, latencyMs, now);
    this.adapt(now);
  }

  failed(isCrowded: boolean, now: number): void {
    if (isCrowded) this.rejectedAt = now;
    this.adapt(now);
  }

  /** The size of an old backlog, unless the destination is stalled or could take more than its limit. */
  excess(priority: number, now: number): number {
    const waiting = this.waiting[priority];
    const isAtFullSpeed = this.isWorking(now) && this.capacity.hasQueue && !this.capacity.mayBeDistant;
    return isAtFullSpeed && waiting.isOld(now) ? waiting.aheadOf(Infinity) : 0;
  }

  sweep(now: number, { isOverloaded, isProbeTime, overdueAt, expiringAt }: SweepFacts): void {
    if (!this.isWorking(now)) this.stalledAt = now;
    // The backlog of an outage stays here, where renewals can overtake it afterwards.
    const receivedBefore = this.stalledAt > overdueAt ? expiringAt : overdueAt;
    this.isProbeTime = isProbeTime;
    this.lightOps = 0;
    this.inFlight.markNext();
    for (const [priority, waiting] of this.waiting.entries()) {
      waiting.sweep(now, isOverloaded[priority] || (this.isCrowded && priority === Priority.newWork));
      if (waiting.isShedding) this.trim(waiting, now - LIMITS.shedAgeMs);
      for (const queue of waiting.queues) this.endOverdue(queue, receivedBefore, now);
    }
    this.isFarBehind = this.waiting.some((waiting) => waiting.isOld(now, LIMITS.saturatedAfterMs));
    this.capacity.update(now);
    this.adapt(now);
  }

  private hasRoomFor(flow: Flow, priority: Priority): boolean {
    const { limit, inFlight } = this;
    const upkeepLimit = Math.max(UPKEEP_HEADROOM * limit, LIMITS.inFlightSaturatedMin);
    if (inFlight.count < (priority === Priority.upkeep ? upkeepLimit : limit)) return true;
    return flow.isLight(priority) && ++this.lightOps <= LIGHT_SHARE * limit;
  }

  private adapt(now: number): void {
    const { hasBacklog, isShedding } = this;
    if (hasBacklog) this.host.drainLater(this);
    const { opsPerMs, usualOpsPerMs, baseLatencyMs, hasQueue } = this.capacity;
    const isSaturated = isShedding || (hasQueue && this.isFarBehind && this.host.isWarm);
    const wasRejected = now - this.rejectedAt < LIMITS.crowdedPauseMs;
    this.isCrowded = wasRejected || (this.isCrowded && (hasBacklog || isShedding));
    const min = this.minimum(isSaturated);
    const enough = isSaturated
      ? usualOpsPerMs * Math.max(ROUND_TRIPS * baseLatencyMs, LIMITS.inFlightSlackMs)
      : opsPerMs * ((hasQueue ? ROUND_TRIPS : RISING_ROUND_TRIPS) * baseLatencyMs + LIMITS.inFlightSlackMs);
    // A saturated destination always has a queue, which would pass for distance unless it ran empty now and then.
    const isProbing = isSaturated && this.isProbeTime && ROUND_TRIPS * baseLatencyMs > LIMITS.inFlightSlackMs;
    const wanted = wasRejected || isProbing ? 0 : enough;
    this.limit = Math.round(Math.min(LIMITS.inFlightMax, Math.max(min, wanted)));
    this.allowance = Math.round(Math.max(min, enough) / 2);
  }

  private minimum(isSaturated: boolean): number {
    if (this.isCrowded) return LIMITS.inFlightCrowdedMin;
    if (isSaturated) return LIMITS.inFlightSaturatedMin;
    return this.host.isWarm ? LIMITS.inFlightMin : LIMITS.inFlightColdMin;
  }

  /** Rejects the old ops beyond the allowance, which were queued before shedding began or have been overtaken. */
  private trim(waiting: RankedQueues, receivedBefore: number): void {
    let left: number = LIMITS.shedStepOps;
    for (const queue of waiting.queues) {
      while (queue.oldestAt < receivedBefore && waiting.isFullFor(queue.rank, this.allowance) && left-- > 0) {
        this.takeFirst(queue, true);
        waiting.hasRejected = true;
      }
    }
  }

  /** The ops of a stalled destination are sent, because only routing and the worker know which error they get. */
  private endOverdue(queue: OpQueue, receivedBefore: number, now: number): void {
    const shouldShed = queue.priority === Priority.newWork && this.isWorking(now);
    while (queue.oldestAt < receivedBefore) this.takeFirst(queue, shouldShed);
  }

  private isWorking(now: number): boolean {
    return now - this.completedAt < LIMITS.stallMs;
  }

  /** Sends the first op, unless it should and may be shed. */
  private takeFirst(queue: OpQueue, shouldShed: boolean): void {
    const flow = queue.shift(op);
    if (shouldShed && flow !== undefined) return this.host.shed(op, flow);
    this.inFlight.add(op, this.limit);
    this.host.send(op);
  }
}

export interface SweepFacts {
  /** By priority. */
  readonly isOverloaded: readonly boolean[];
  /** Whether it is time to measure the latency without a queue. */
  readonly isProbeTime: boolean;
  /** Ops that were received before this time wait no longer. */
  readonly overdueAt: number;
  /** The same for ops that a stall has delayed. */
  readonly expiringAt: number;
}
