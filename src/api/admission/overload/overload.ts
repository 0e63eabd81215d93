/**
 * Admits requests where they enter the cluster, by the ops that their workers have not decided yet (backlogs.ts).
 *
 *   calm ◄──► queueing ── a request waits too long, too many wait, ──► shedding ◄─────────┐
 *    ▲ ▲                  or a long queue doesn't shrink                  │ nothing shed   │ as from queueing,
 *    │ └──────────────────────────── 4 s ─────────────────────────── easing ──────────────┘ but sooner
 *    └─ 4–16 s ─ recovering ◄── a destination is back ── outage ◄── all are down, in any state
 *
 * New work waits for up to 4 s, or 7 s in `outage` and `recovering`. In `shedding` little of it waits, for 0.1 s, and
 * ops for a full destination are rejected one by one, so that a slow shard delays no other. load-state.ts has the times.
 *
 * Upkeep has its own queue (waiting-upkeep.ts), which is served first and may fill each bound further than new work can.
 * It gets to a worker only where there is room for it: upkeep that leaves the queue of new work without room, because
 * it is shed there or is a renewal that has waited for LIMITS.renewalWaitMs, moves to this queue.
 */
import type { Routing } from '../../../cluster/routing/routing.ts';
import type { Clock } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { Log } from '../../../platform/log.ts';
import type { OverloadReason } from '../../../platform/metrics/overload-reasons.ts';
import type { OverloadState } from '../../../platform/metrics/overload.ts';
import { isUpkeep, Kind, type Op } from '../../../platform/op.ts';
import type { Steps } from '../../connections/open-request.ts';
import type { Backlogs } from './backlogs.ts';
import { DelayedRejections } from './delayed-rejections.ts';
import type { Flow, Verdict, Waiting, WorkFlow } from './flows.ts';
import {
  ADMIT,
  CHECK,
  Flows,
  LightAllowance,
  shedAllFor,
  shedFor,
  sheds,
  StepFlow,
  TURN_OPS,
  UpkeepFlow,
} from './flows.ts';
import { LoadState } from './load-state.ts';
import { ShedReport } from './shed-report.ts';
import { WaitingFlows } from './waiting-flows.ts';
import { WaitingUpkeep } from './waiting-upkeep.ts';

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
/** In one sweep. A process that sheds takes only a turn's worth at a time, or light callers would wait for it. */
const EXPIRED_OPS_MAX = 32_768;

export class Overload {
  readonly flows = new Flows();
  readonly report: ShedReport;
  readonly delayedRejections: DelayedRejections;
  readonly load: LoadState;
  readonly settings: OverloadSettings;
  private readonly work = new WaitingFlows();
  private readonly upkeep = new WaitingUpkeep();
  private readonly lightUpkeep = new LightAllowance();
  /** Ops admitted in this event-loop turn. */
  private turnOps = 0;
  /** Since the last sweep. */
  private hasShed = false;
  private sweptAt = Infinity;
  private isPolling = false;
  private readonly endTurn = (): void => {
    this.turnOps = 0;
    if (this.queued > 0) this.drain();
  };
  private readonly poll = (): void => {
    this.isPolling = false;
    this.drain();
    if (!this.isShedding) return;
    const opsMax = Math.max(LIMITS.shedQueuedOpsMax, this.work.ops - LIMITS.turnOpsMax);
    if (this.work.ops > opsMax) this.shedWork('queue_full', () => this.work.ops > opsMax);
  };

  constructor(settings: OverloadSettings) {
    this.settings = settings;
    this.report = new ShedReport(settings.log, settings.routing);
    this.delayedRejections = new DelayedRejections(settings);
    this.load = new LoadState(settings.requestTimeoutMs);
  }

  get state(): OverloadState {
    return { name: this.load.name, queued: this.queued, ...this.report.totals };
  }

  get isShedding(): boolean {
    return this.load.name === 'shedding';
  }

  get queued(): number {
    return this.work.ops + this.upkeep.ops;
  }

  /** Takes room for any requests, if nobody waits. The caller must `count` them once it knows their kinds. */
  admitsAtOnce(count: number): boolean {
    if (this.queued > 0 || this.fullShare(1) > 0) return false;
    this.addToTurn(count);
    return true;
  }

  count(flow: Flow, requests: number, now: number): void {
    flow.count(requests, now, this.work.isCalm && this.upkeep.ops === 0);
  }

  /** Decides on requests that have just arrived and been counted. If undefined, the caller must pass them to `hold`. */
  decide(flow: WorkFlow | UpkeepFlow, count: number, hasUpkeep = false): Verdict | undefined {
    if (flow instanceof UpkeepFlow) return this.admitsUpkeep(flow, count) ? ADMIT : undefined;
    const isNext = flow.upkeep.first === undefined && this.work.isAhead(flow);
    return isNext ? this.reserve(flow, count, !hasUpkeep) : undefined;
  }

  hold(flow: WorkFlow | UpkeepFlow, requests: Waiting): void {
    const { work, upkeep, settings } = this;
    this.pollLater();
    if (flow instanceof UpkeepFlow) {
      const wasOverfull = upkeep.isOverfull;
      upkeep.add(flow, requests);
      if (upkeep.isOverfull && !wasOverfull)
        settings.defer(() => this.shedUpkeep('queue_full', () => upkeep.isOverfull));
    } else {
      const wasOverfull = work.isOverfull;
      work.add(flow, requests);
      if (work.isOverfull && !wasOverfull)
        settings.defer(() => this.shedWork('queue_full', () => work.isOverfull));
    }
  }

  /** Calls `run` when the further steps of one of the flow's requests have had their turn, with false if they were shed. */
  admitSteps(flow: WorkFlow, steps: Steps, run: (isAdmitted: boolean) => void): void {
    const { count, receivedAt } = steps;
    const queue = steps.part === 'work' ? flow.steps : flow.upkeep;
    const take = (verdict: Verdict): void => {
      if (verdict === ADMIT || steps.part === 'upkeep') return run(verdict === ADMIT);
      const hasRoom = verdict === CHECK && this.hasRoomAt(steps.slot, flow);
      if (!hasRoom) this.report.countOp(Kind.acquire, verdict.reason, flow.name);
      run(hasRoom);
    };
    // The demand of new work stays in requests, as the manual defines a light caller.
    if (steps.part === 'upkeep') this.count(queue, count, this.settings.clock.now());
    const verdict = this.decide(queue, count);
    if (verdict === undefined) this.hold(queue, { count, size: 0, receivedAt, next: undefined, take });
    else take(verdict);
  }

  /** Applies a verdict to one op. If false, the caller responds with `overloaded`. */
  admits(op: Op, flow: WorkFlow, verdict: Verdict): boolean {
    if (verdict === ADMIT) return true;
    const needsRoom = verdict.action === 'check' && !isUpkeep(op.kind);
    if (needsRoom ? this.hasRoomFor(op, flow) : !sheds(verdict, op.kind)) return true;
    this.report.countOp(op.kind, verdict.reason, flow.name);
    return false;
  }

  /** Sheds the new work that waits, of one caller or of all. Requests that were admitted keep their steps. */
  shedWaiting(flow?: WorkFlow): void {
    for (const one of flow ? [flow] : this.work.all().filter((any) => !(any instanceof StepFlow)))
      while (one.first !== undefined) this.serve(one, shedFor('closing'));
  }

  /** Calls `run` once the upkeep that the flow has sent so far no longer waits. */
  afterUpkeep({ upkeep }: WorkFlow, run: () => void): void {
    if (upkeep.first === undefined) return run();
    this.hold(upkeep, {
      count: 1,
      size: 0,
      receivedAt: this.settings.clock.now(),
      next: undefined,
      take: run,
    });
  }

  /** Called at least ten times per second. */
  sweep(now: number): void {
    const { work, upkeep, load, hasShed } = this;
    const { isOutage, areAllWorking } = this.settings.backlogs.sweep(now);
    const isLong =
      areAllWorking && work.ops > LIMITS.shedQueuedOpsMax && work.hasOlder(now - LIMITS.shedAgeMs);
    load.update({ isOutage, hasShed, isQueueing: this.queued > 0, longQueueOps: isLong ? work.ops : 0 }, now);
    [this.sweptAt, this.hasShed] = [now, false];
    for (const one of [upkeep, this.lightUpkeep, work]) one.sweep();
    const upkeepOpsMin = upkeep.ops - EXPIRED_OPS_MAX;
    this.shedUpkeep('queue_timeout', (first) => this.isUpkeepTooOld(first) && upkeep.ops > upkeepOpsMin);
    for (const flow of work.all()) this.moveLateRenewals(flow, now);
    const oldest = now - (this.isShedding ? LIMITS.shedAgeMs : load.patienceMs);
    const opsMin = work.ops - (this.isShedding ? LIMITS.turnOpsMax : EXPIRED_OPS_MAX);
    this.shedWork('queue_timeout', ({ receivedAt }) => receivedAt < oldest && work.ops > opsMin);
    this.report.sweep(now);
  }

  /** A renewal takes the new work before it along, unless that would delay its connection's other renewals. */
  private moveLateRenewals(flow: WorkFlow, now: number): void {
    while (flow.renewals > 0 && flow.first!.receivedAt <= now - LIMITS.renewalWaitMs) {
      const fits = flow.upkeep.ops < LIMITS.shedQueuedOpsMax;
      this.followUpkeep(flow, this.dequeue(flow), fits ? ADMIT : shedFor('before_renewal'));
    }
  }

  private hasRoomFor(op: Op, flow: WorkFlow): boolean {
    this.settings.routing.locator.locate(op);
    return this.hasRoomAt(op.slot, flow);
  }

  private hasRoomAt(slot: number, flow: WorkFlow): boolean {
    const { work, settings } = this;
    if (settings.backlogs.fillAt(slot) < work.headroomOf(flow) || work.takeAllowance(flow, 1)) return true;
    work.foundNoRoom(flow);
    this.hasShed = true;
    return false;
  }

  /** If the main thread is the bottleneck, no worker has a backlog. Short turns let it read all sockets anyway. */
  private fullShare(headroom: number): number {
    return this.turnOps >= headroom * LIMITS.turnOpsMax ? 1 : this.settings.backlogs.shareFilledTo(headroom);
  }

  private addToTurn(count: number): void {
    if (this.turnOps === 0) this.settings.defer(this.endTurn);
    this.turnOps += count;
  }

  /** Takes room for new work. Returns undefined if there is none. */
  private reserve(flow: WorkFlow, count: number, mayCheck = true): Verdict | undefined {
    const fullShare = this.fullShare(this.work.headroomOf(flow));
    const hasRoom = fullShare === 0 || this.work.takeAllowance(flow, count);
    if (!hasRoom && !(mayCheck && this.isShedding && fullShare <= 1 / 2)) return undefined;
    this.addToTurn(count);
    return hasRoom ? ADMIT : CHECK;
  }

  /** Takes room for upkeep that need not wait for a turn, or returns false. */
  private admitsUpkeep(flow: UpkeepFlow, count: number): boolean {
    if (flow.first !== undefined) return false;
    const hasRoom = this.upkeep.isAhead(flow) && this.hasRoomForUpkeep(flow);
    // Each connection of a flood may be light.
    const isModest = flow.rank === 0 || this.upkeep.hasShare(flow.group);
    if (!hasRoom && !(isModest && this.lightUpkeep.take(flow, count))) return false;
    this.countUpkeep(flow, count);
    return true;
  }

  private hasRoomForUpkeep({ group }: UpkeepFlow): boolean {
    return this.fullShare(this.upkeep.headroomOf(group)) === 0;
  }

  private countUpkeep(flow: UpkeepFlow, count: number): void {
    this.upkeep.countAdmitted(flow, count);
    this.addToTurn(count);
  }

  private isUpkeepTooOld({ receivedAt }: Waiting): boolean {
    return receivedAt < this.settings.clock.now() - this.load.upkeepPatienceMs;
  }

  private drain(): void {
    const { upkeep, work } = this;
    const { ops } = upkeep;
    if (ops > 0) upkeep.takeTurns((flow) => this.serveUpkeep(flow));
    // Otherwise a flood of upkeep would starve all new work.
    if (upkeep.ops > 0) work.owedOps += (ops - upkeep.ops) / 2;
    while (this.serveNext());
    if (this.queued > 0) this.pollLater();
    // Timers don't run during a long turn (api/transports/listeners/turn.ts).
    const now = this.settings.clock.now();
    if (now - this.sweptAt > 2 * LIMITS.healthSampleMs) this.sweep(now);
  }

  /** Serves the flow's first requests. Returns false if there is no room. */
  private serveUpkeep(flow: UpkeepFlow): boolean {
    const requests = flow.first!;
    if (!this.hasRoomForUpkeep(flow)) return false;
    // What has moved here can be older than the requests before it, so the sweep doesn't see it.
    const isTooOld = this.isUpkeepTooOld(requests) && this.load.name !== 'outage';
    this.upkeep.charge(flow);
    this.countUpkeep(flow, requests.count);
    this.take(this.upkeep.shift(flow), isTooOld ? shedAllFor('queue_timeout') : ADMIT);
    return true;
  }

  /** Gives the next caller with new work its turn. Returns false if there is none, or no room. */
  private serveNext(): boolean {
    const flow = this.work.next;
    if (flow === undefined) return false;
    let served = 0;
    while (flow.first !== undefined && served < TURN_OPS) {
      const { count, receivedAt } = flow.first;
      // It could time out on its way, which costs far more than a rejection.
      const isTooOld = this.isShedding && receivedAt < this.sweptAt - this.load.patienceMs;
      const verdict = isTooOld ? shedFor('queue_timeout') : this.reserve(flow, count);
      if (verdict === undefined) break;
      served += count;
      this.serve(flow, verdict);
    }
    if (served > 0) this.work.rotate(flow);
    return served > 0;
  }

  private pollLater(): void {
    if (!this.isPolling) this.settings.clock.after(POLL_MS, this.poll);
    this.isPolling = true;
  }

  /** Sheds each caller's oldest new work while it is in excess, beginning with the heaviest caller. */
  private shedWork(reason: OverloadReason, isExcess: (first: Waiting) => boolean): void {
    const verdict = this.getsErrorOfOutage(reason) ? ADMIT : shedFor(reason);
    for (const flow of this.work.all().reverse())
      while (flow.first !== undefined && isExcess(flow.first)) {
        this.hasShed = true;
        this.serve(flow, verdict);
      }
  }

  /** Sheds each connection's oldest upkeep while it is in excess, beginning where the most waits. */
  private shedUpkeep(reason: OverloadReason, isExcess: (first: Waiting) => boolean): void {
    const verdict = this.getsErrorOfOutage(reason) ? ADMIT : shedAllFor(reason);
    for (const flow of this.upkeep.all())
      while (flow.first !== undefined && isExcess(flow.first)) this.take(this.upkeep.shift(flow), verdict);
  }

  /** Such requests are passed on, because only routing and the workers know which error an outage gives. */
  private getsErrorOfOutage(reason: OverloadReason): boolean {
    return reason === 'queue_timeout' && this.load.name === 'outage';
  }

  /** Takes the flow's first new work, unless it would pass its connection's upkeep, or has upkeep without room. */
  private serve(flow: WorkFlow, verdict: Verdict): void {
    const requests = this.dequeue(flow);
    const isBehindUpkeep = flow.upkeep.first !== undefined && verdict.action !== 'shed';
    if (isBehindUpkeep || (requests.hasUpkeep && verdict !== ADMIT))
      this.followUpkeep(flow, requests, verdict);
    else this.take(requests, verdict);
  }

  private dequeue(flow: WorkFlow): Waiting {
    const requests = this.work.shift(flow);
    requests.dequeued?.();
    return requests;
  }

  /** Treats requests from the queue of new work as upkeep. Their `verdict` applies when they are taken. */
  private followUpkeep({ upkeep }: WorkFlow, requests: Waiting, verdict: Verdict): void {
    const { count, size, receivedAt } = requests;
    if (this.admitsUpkeep(upkeep, count)) return this.take(requests, verdict);
    const take = (late: Verdict): void => requests.take(late === ADMIT ? verdict : late);
    this.hold(upkeep, { count, size, receivedAt, next: undefined, take });
  }

  private take(requests: Waiting, verdict: Verdict): void {
    try {
      requests.take(verdict);
    } catch (err) {
      this.settings.log.error({ err }, 'unexpected error while handling a request that has waited');
    }
  }
}
