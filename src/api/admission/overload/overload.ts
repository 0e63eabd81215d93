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
 * Upkeep has its own queue, which is served first and may fill each bound further than new work can. In every state,
 * a renewal leaves either queue after LIMITS.renewalWaitMs.
 */
import type { Routing } from '../../../cluster/routing/routing.ts';
import type { Clock } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { Log } from '../../../platform/log.ts';
import type { OverloadReason } from '../../../platform/metrics/overload-reasons.ts';
import type { OverloadState } from '../../../platform/metrics/overload.ts';
import type { Op } from '../../../platform/op.ts';
import type { Backlogs } from './backlogs.ts';
import type { Flow, Verdict, Waiting, WorkFlow } from './flows.ts';
import { ADMIT, CHECK, Flows, HURRY, shedFor } from './flows.ts';
import { LoadState } from './load-state.ts';
import { ShedReport } from './shed-report.ts';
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

export class Overload {
  readonly flows = new Flows();
  readonly report: ShedReport;
  readonly load: LoadState;
  readonly settings: OverloadSettings;
  private readonly work = new WaitingFlows({ headroom: (isLighter) => (isLighter ? 2 : 1), isShed: true });
  private readonly upkeep = new WaitingFlows({ headroom: () => this.flows.excess.headroom, isShed: false });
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
    if (this.work.ops > opsMax) this.shed(this.work, 'queue_full', () => this.work.ops > opsMax);
  };

  constructor(settings: OverloadSettings) {
    this.settings = settings;
    this.report = new ShedReport(settings.log, settings.routing);
    this.load = new LoadState(settings.requestTimeoutMs);
  }

  get state(): OverloadState {
    return { name: this.load.name, queued: this.queued, ...this.report.totals };
  }

  get isShedding(): boolean {
    return this.load.name === 'shedding';
  }

  private get queued(): number {
    return this.work.ops + this.upkeep.ops;
  }

  /** Takes room for any requests, if nobody waits. The caller must `count` them once it knows their kinds. */
  admitsAtOnce(count: number): boolean {
    if (this.queued > 0 || this.fullShare(1) > 0) return false;
    this.addToTurn(count);
    return true;
  }

  count(flow: Flow, requests: number, now: number): void {
    flow.count(requests, now, this.work.isCalm);
  }

  /** Decides on requests that have just arrived and been counted. If undefined, the caller must pass them to `hold`. */
  decide(flow: Flow, count: number): Verdict | undefined {
    const isNext = flow.upkeep?.first === undefined && this[flow.queue].isAhead(flow);
    return isNext ? this.reserve(flow, count) : undefined;
  }

  hold(flow: Flow, requests: Waiting): void {
    const queue = this[flow.queue];
    const wasOverfull = queue.isOverfull;
    queue.add(flow, requests);
    this.pollLater();
    if (queue.isOverfull && !wasOverfull)
      this.settings.defer(() => this.shed(queue, 'queue_full', () => queue.isOverfull));
  }

  /** Applies a verdict to one op. If false, the caller responds with `overloaded`. */
  admits(op: Op, flow: WorkFlow, verdict: Verdict): boolean {
    const reason = verdict === ADMIT ? undefined : this.rejectionOf(op, flow, verdict);
    if (reason !== undefined) this.report.countOp(op.kind, reason, flow.name);
    return reason === undefined;
  }

  /** Sheds what waits, of one caller or of all. */
  shedWaiting(flow?: WorkFlow): void {
    for (const one of flow ? [flow.upkeep, flow] : [...this.upkeep.all(), ...this.work.all()])
      while (one.first !== undefined) this.serve(one, shedFor('closing'));
  }

  /** Called at least ten times per second. */
  sweep(now: number): void {
    const { work, upkeep, load, hasShed } = this;
    const { isOutage, areAllWorking } = this.settings.backlogs.sweep(now);
    const isLong =
      areAllWorking && work.ops > LIMITS.shedQueuedOpsMax && work.hasOlder(now - LIMITS.shedAgeMs);
    load.update({ isOutage, hasShed, isQueueing: this.queued > 0, longQueueOps: isLong ? work.ops : 0 }, now);
    [this.sweptAt, this.hasShed] = [now, false];
    for (const queue of [upkeep, work]) {
      queue.sweep();
      for (const flow of queue.all())
        while (flow.renewals > 0 && flow.first!.receivedAt <= now - LIMITS.renewalWaitMs)
          this.serve(flow, HURRY);
      const oldest = now - (this.isShedding && queue.policy.isShed ? LIMITS.shedAgeMs : load.patienceMs);
      const opsMin = queue.ops - (this.isShedding ? LIMITS.turnOpsMax : EXPIRED_OPS_MAX);
      this.shed(queue, 'queue_timeout', ({ receivedAt }) => receivedAt < oldest && queue.ops > opsMin);
    }
    this.flows.excess.sweep(now);
    this.report.sweep(now);
  }

  private rejectionOf(op: Op, flow: WorkFlow, { action, reason }: Verdict): OverloadReason | undefined {
    const isTrusted = flow.misses.trusts(op.kind);
    if (!isTrusted && action === 'shed') return reason;
    this.settings.routing.locator.locate(op);
    const queue = isTrusted || action === 'hurry' ? this.upkeep : this.work;
    if (this.settings.backlogs.fillAt(op.slot) < queue.headroomOf(flow)) return undefined;
    if (isTrusted) return this.flows.excess.rejectionOf(op, flow.misses);
    if (this.work.takeAllowance(flow, 1)) return undefined;
    this.work.foundNoRoom(flow);
    this.hasShed ||= action === 'check';
    return reason;
  }

  /** If the main thread is the bottleneck, no worker has a backlog. Short turns let it read all sockets anyway. */
  private fullShare(headroom: number): number {
    return this.turnOps >= headroom * LIMITS.turnOpsMax ? 1 : this.settings.backlogs.shareFilledTo(headroom);
  }

  private addToTurn(count: number): void {
    if (this.turnOps === 0) this.settings.defer(this.endTurn);
    this.turnOps += count;
  }

  /** Takes room for `count` requests. Returns undefined if there is none. */
  private reserve(flow: Flow, count: number): Verdict | undefined {
    const queue = this[flow.queue];
    const fullShare = this.fullShare(queue.headroomOf(flow));
    const hasRoom = fullShare === 0 || queue.takeAllowance(flow, count);
    if (!hasRoom && !(this.isShedding && queue.policy.isShed && fullShare <= 1 / 2)) return undefined;
    this.addToTurn(count);
    return hasRoom ? ADMIT : CHECK;
  }

  private drain(): void {
    const { upkeep, work } = this;
    const { ops } = upkeep;
    while (this.serveNext(upkeep));
    // Otherwise a flood of upkeep would starve all new work.
    if (upkeep.ops > 0) work.owedOps += (ops - upkeep.ops) / 2;
    while (this.serveNext(work));
    if (this.queued > 0) this.pollLater();
    // Timers don't run during a long turn (api/transports/listeners/turn.ts).
    const now = this.settings.clock.now();
    if (now - this.sweptAt > 2 * LIMITS.healthSampleMs) this.sweep(now);
  }

  /** Gives the next caller its turn. Returns false if there is none, or no room. */
  private serveNext(queue: WaitingFlows): boolean {
    const flow = queue.next;
    if (flow === undefined) return false;
    let served = 0;
    while (flow.first !== undefined && served < QUANTUM_OPS) {
      const { count, receivedAt } = flow.first;
      // It could time out on its way, which costs far more than a rejection.
      const isTooOld = this.isShedding && receivedAt < this.sweptAt - this.load.patienceMs;
      const verdict = isTooOld ? shedFor('queue_timeout') : this.reserve(flow, count);
      if (verdict === undefined) break;
      served += count;
      this.serve(flow, verdict);
    }
    if (served > 0) queue.rotate(flow);
    return served > 0;
  }

  private pollLater(): void {
    if (!this.isPolling) this.settings.clock.after(POLL_MS, this.poll);
    this.isPolling = true;
  }

  /** Sheds each caller's oldest requests while they are in excess, beginning with the heaviest caller. */
  private shed(queue: WaitingFlows, reason: OverloadReason, isExcess: (first: Waiting) => boolean): void {
    // Only routing and the workers know which error an outage gives.
    const verdict = reason === 'queue_timeout' && this.load.name === 'outage' ? ADMIT : shedFor(reason);
    for (const flow of queue.all().reverse())
      while (flow.first !== undefined && isExcess(flow.first)) {
        this.hasShed ||= queue.policy.isShed;
        this.serve(flow, verdict);
      }
  }

  private serve(flow: Flow, verdict: Verdict): void {
    const requests = this[flow.queue].shift(flow);
    while (flow.upkeep?.first && flow.upkeep.first.receivedAt <= requests.receivedAt)
      this.serve(flow.upkeep, CHECK);
    try {
      requests.take(verdict);
    } catch (err) {
      this.settings.log.error({ err }, 'unexpected error while handling a request that has waited');
    }
  }
}
