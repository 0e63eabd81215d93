/**
 * Admits requests where they enter the cluster, by the ops that their workers have not decided yet (backlogs.ts).
 *
 *   frame or batch ─► room? ─ yes ─► parsed and routed
 *                      │ no             ▲ lightest caller first
 *                      └─► waits whole ─┤
 *                                       ▼ after too long, if too much waits, or if the queue stands
 *                           its new work is shed, and the process is *shedding*
 *
 * While it is shedding, few frames wait and only briefly, and ops for a full destination are rejected one by one, so
 * that a slow shard delays no other. Renewals and releases are never rejected here.
 */
import type { Routing } from '../../../cluster/routing/routing.ts';
import type { Clock } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { Log } from '../../../platform/log.ts';
import type { OverloadState } from '../../../platform/metrics/overload.ts';
import { isUpkeep, type Op } from '../../../platform/op.ts';
import type { Backlogs } from './backlogs.ts';
import { type Flow, type FlowName, Flows, isMuchLighter, type Verdict, type Waiting } from './flows.ts';
import { ShedReport } from './shed-report.ts';
import { StandingQueue } from './standing-queue.ts';
import { WaitingFlows } from './waiting-flows.ts';

export interface OverloadSettings {
  readonly routing: Pick<Routing, 'locator' | 'countError'>;
  readonly backlogs: Backlogs;
  readonly requestTimeoutMs: number;
  readonly clock: Clock;
  /** Runs a function at the end of the event-loop turn. */
  readonly defer: (run: () => void) => void;
  readonly log: Log<'info' | 'warn' | 'error'>;
}

/** A worker's backlog shrinks without a message, so it is polled while frames wait. */
const POLL_MS = 2;
/** A caller's turn. Its responses can then share a write. */
const QUANTUM_OPS = 256;
/** In one sweep. A process that sheds takes only a turn's worth at a time, or light callers would wait for it. */
const EXPIRED_OPS_MAX = 32_768;
/** The share of the request timeout for which a frame may wait: usually, and soon after an outage. */
const PATIENCE = 1 / 2;
const OUTAGE_PATIENCE = 7 / 8;

export class Overload {
  readonly flows = new Flows();
  readonly report: ShedReport;
  readonly defer: OverloadSettings['defer'];
  isShedding = false;
  private readonly settings: OverloadSettings;
  private readonly waiting = new WaitingFlows();
  private readonly standing = new StandingQueue();
  /** Ops admitted in this event-loop turn, and since the last sweep. */
  private turnOps = 0;
  private sweepOps = 0;
  /** Ops of light callers that were admitted without room since the last sweep. */
  private lightOps = 0;
  /** The highest rank that found no room, since the last sweep and in the interval before. */
  private heaviest = 0;
  private heaviestBefore = 0;
  private shedAt = -Infinity;
  private sweptAt = Infinity;
  private isPolling = false;
  private readonly endTurn = (): void => {
    this.turnOps = 0;
    if (this.waiting.ops > 0) this.drain();
  };
  private readonly poll = (): void => {
    this.isPolling = false;
    this.drain();
    if (this.isShedding) this.trim(LIMITS.turnOpsMax);
  };

  constructor(settings: OverloadSettings) {
    this.settings = settings;
    this.defer = settings.defer;
    this.report = new ShedReport(settings.log);
  }

  get state(): OverloadState {
    const { byPrincipal, callers } = this.report;
    return { queued: this.waiting.ops, shedByPrincipal: byPrincipal, shedCallers: callers };
  }

  /** Decides on `count` requests that have just arrived. If undefined, the caller must pass them to `hold`. */
  decide(flow: Flow, count: number, now: number): Verdict | undefined {
    this.count(flow, count, now);
    return this.waiting.isAhead(flow) ? this.reserve(flow, count) : undefined;
  }

  hold(flow: Flow, requests: Waiting): void {
    const { waiting } = this;
    this.heaviest = Math.max(this.heaviest, flow.rank);
    waiting.add(flow, requests);
    this.pollLater();
    if (waiting.isOverfull) this.defer(() => this.trim(0));
  }

  /** Decides on a request that can't wait. Needed only while the process is shedding. */
  decideSingle(flow: Flow, now: number): Verdict {
    this.count(flow, 1, now);
    return 'check';
  }

  /** Applies a verdict to one op. If false, the caller responds with `overloaded`. */
  admits(op: Op, flow: Flow, verdict: Verdict): boolean {
    if (verdict === 'admit' || isUpkeep(op.kind)) return true;
    if (verdict === 'check') {
      this.settings.routing.locator.place(op);
      if (this.settings.backlogs.fillAt(op.slot) < this.headroom(flow) || this.excuses(flow, 1)) return true;
      this.heaviest = Math.max(this.heaviest, flow.rank);
      this.shedAt = this.sweptAt;
    }
    this.countShed(op.kind, flow.name);
    return false;
  }

  /** Decides on a forward from a version that ignores backlog reports, and has `open` forwards here. */
  admitsForward(op: Op, link: FlowName, open: number): boolean {
    if (open <= LIMITS.olderPeerOpsMax || isUpkeep(op.kind) || this.settings.backlogs.ownFill < 1)
      return true;
    this.countShed(op.kind, link);
    return false;
  }

  countShed(kind: number, caller: FlowName): void {
    this.report.count(caller);
    this.settings.routing.countError(kind, 'overloaded');
  }

  /** Sheds what waits, of one caller or of all. */
  shedWaiting(flow?: Flow): void {
    for (const one of flow ? [flow] : this.waiting.all())
      while (one.first !== undefined) this.serve(one, 'shed');
  }

  /** Called at least ten times per second. */
  sweep(now: number): void {
    const { backlogs, requestTimeoutMs } = this.settings;
    backlogs.sweep(now);
    const isOutage = backlogs.outageAt === now;
    this.sweptAt = now;
    this.lightOps = 0;
    [this.heaviestBefore, this.heaviest] = [this.heaviest, 0];
    const patienceMs =
      requestTimeoutMs * (now - backlogs.outageAt < 2 * requestTimeoutMs ? OUTAGE_PATIENCE : PATIENCE);
    if (this.hasQueueStood(now, patienceMs)) this.shedAt = now;
    this.isShedding = !isOutage && now - this.shedAt < LIMITS.shedCalmMs;
    const oldest = now - Math.min(patienceMs, this.isShedding ? LIMITS.shedAgeMs : Infinity);
    // The search for renewals parses frames, so it gets only the time that serving has left over.
    let budget = LIMITS.searchedOpsMax - 2 * this.sweepOps;
    this.sweepOps = 0;
    this.expire(oldest, isOutage);
    for (const flow of this.waiting.all())
      budget -= flow.advanceRenewals?.(now - LIMITS.renewalWaitMs, budget) ?? 0;
    this.report.sweep(now);
  }

  private hasQueueStood(now: number, patienceMs: number): boolean {
    const { waiting, standing, settings } = this;
    const limitMs = now - this.shedAt < patienceMs ? Math.min(patienceMs, LIMITS.shedAgainMs) : patienceMs;
    const isLong = waiting.ops > LIMITS.shedQueuedOpsMax && waiting.hasOlder(now - LIMITS.shedAgeMs);
    if (isLong && settings.backlogs.areAllWorking) return standing.hasStood(waiting.ops, now, limitMs);
    standing.reset(now);
    return false;
  }

  private count(flow: Flow, requests: number, now: number): void {
    flow.count(requests, now, this.heaviest + this.heaviestBefore === 0);
  }

  /** Takes room for `count` requests. Returns undefined if there is none. */
  private reserve(flow: Flow, count: number): Verdict | undefined {
    const verdict = this.verdictFor(flow, count);
    if (verdict === undefined) return undefined;
    if (this.turnOps === 0) this.defer(this.endTurn);
    this.turnOps += count;
    this.sweepOps += count;
    return verdict;
  }

  private verdictFor(flow: Flow, count: number): Verdict | undefined {
    const headroom = this.headroom(flow);
    // If the main thread is the bottleneck, no worker has a backlog. Short turns let it read all sockets anyway.
    const isTurnFull = this.turnOps >= headroom * LIMITS.turnOpsMax;
    const fullShare = isTurnFull ? 1 : this.settings.backlogs.shareFilledTo(headroom);
    if (fullShare === 0 || this.excuses(flow, count)) return 'admit';
    return this.isShedding && fullShare <= 1 / 2 ? 'check' : undefined;
  }

  /** The multiple of each bound up to which the caller is admitted. */
  private headroom(flow: Flow): number {
    const heaviest = Math.max(this.heaviest, this.heaviestBefore);
    return heaviest > 0 && isMuchLighter(flow.rank, heaviest) ? 2 : 1;
  }

  /** Light callers need no room, unless there are very many. */
  private excuses(flow: Flow, count: number): boolean {
    if (!flow.isLight || this.lightOps + count > LIMITS.lightOpsMax) return false;
    this.lightOps += count;
    return true;
  }

  private drain(): void {
    const { waiting } = this;
    for (let flow = waiting.next; flow?.first !== undefined; flow = waiting.next) {
      let served = 0;
      while (flow.first !== undefined && served < QUANTUM_OPS) {
        const { count } = flow.first;
        const verdict = this.reserve(flow, count);
        if (verdict === undefined) break;
        served += count;
        this.serve(flow, verdict);
      }
      if (served === 0) break;
      waiting.rotate(flow);
    }
    if (waiting.ops > 0) this.pollLater();
    // Timers don't run during a long turn (api/transports/listeners/turn.ts).
    const now = this.settings.clock.now();
    if (now - this.sweptAt > 2 * LIMITS.healthSampleMs) this.sweep(now);
  }

  private pollLater(): void {
    if (!this.isPolling) this.settings.clock.after(POLL_MS, this.poll);
    this.isPolling = true;
  }

  private expire(receivedBefore: number, isOutage: boolean): void {
    const { waiting } = this;
    const opsMin = waiting.ops - (this.isShedding ? LIMITS.turnOpsMax : EXPIRED_OPS_MAX);
    for (const flow of waiting.all().reverse())
      while (flow.first !== undefined && flow.first.receivedAt < receivedBefore && waiting.ops > opsMin) {
        // Only routing and the workers know which error an outage gives.
        if (isOutage) this.serve(flow, 'admit');
        else this.shedFirst(flow);
      }
  }

  /** Sheds the heaviest callers' requests while too many wait, and up to `furtherOps` more from a long queue. */
  private trim(furtherOps: number): void {
    const { waiting } = this;
    const opsMax = Math.max(LIMITS.shedQueuedOpsMax, waiting.ops - furtherOps);
    const isTooLong = (): boolean => waiting.ops > opsMax || waiting.isOverfull;
    for (const flow of isTooLong() ? waiting.all().reverse() : [])
      while (flow.first !== undefined && isTooLong()) this.shedFirst(flow);
  }

  private shedFirst(flow: Flow): void {
    if (this.settings.backlogs.outageAt !== this.sweptAt) this.shedAt = this.settings.clock.now();
    this.serve(flow, 'shed');
  }

  private serve(flow: Flow, verdict: Verdict): void {
    try {
      this.waiting.shift(flow).take(verdict);
    } catch (err) {
      this.settings.log.error({ err }, 'unexpected error while handling a request that has waited');
    }
  }
}
