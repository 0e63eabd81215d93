/**
 * Admits requests where they enter the cluster, by the work that is in flight to their destination.
 *
 *   request ─► admits ─► its coordinator, if any ─► routing: holds ─► worker or link
 *                │                                       └─► queue ─┘
 *                └─► `overloaded` ◄────────────────────────────┘
 *
 * Only the first op of a request is limited. Its later steps and retries are sent at once, unless an earlier op for
 * the same lock is still queued.
 */
import { type Deliver, ResponseGroups } from '../../cluster/peers/response-groups.ts';
import type { Term } from '../../cluster/routing/owner-map.ts';
import type { OpGate, Routing } from '../../cluster/routing/routing.ts';
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Log } from '../../platform/log.ts';
import type { OverloadState } from '../../platform/metrics/overload.ts';
import { Kind, type Op, OpFlag } from '../../platform/op.ts';
import { writeRejection } from '../../protocol/binary/rejection.ts';
import { ResponseBytes } from '../../protocol/binary/response.ts';
import { isRelease } from '../admission/admission.ts';
import type { Connections, ResponseObserver } from '../connections.ts';
import { Destination, type DestinationHost } from './destination.ts';
import { type Flow, type FlowName, Flows, Priority, priorityOf } from './flows.ts';
import { ForwardLimit } from './forward-limit.ts';
import { Markers } from './in-flight.ts';
import { QueuedOps } from './op-queue.ts';
import { ShedReport } from './shed-report.ts';
import { StandingBacklog } from './standing-backlog.ts';

/** The part of OwnerMap that admission uses. */
interface Terms {
  at(slot: number): Term | undefined;
  living(): Iterable<Term>;
}

export interface OverloadSettings {
  readonly routing: Pick<Routing, 'slots' | 'locator' | 'dispatch' | 'countError'> & { readonly map: Terms };
  readonly connections: Pick<Connections, 'deliver' | 'reject' | 'isCancelled'>;
  readonly requestTimeoutMs: number;
  readonly clock: Pick<Clock, 'now' | 'wallMs'>;
  /** Runs a function at the end of the event-loop turn. */
  readonly defer: (run: () => void) => void;
  readonly log: Log<'info' | 'warn'>;
}

interface TermLimits {
  /** Undefined for the slots without an owner. */
  readonly term: Term | undefined;
  readonly ops: Destination;
  /** Most cached reads skip the worker's queue, so they would hide it. */
  readonly cachedReads: Destination;
  readonly forwards: ForwardLimit;
}

/** Whole frames are shed from this share of the allowance on, so that few ops are parsed only to be shed. */
const FRAME_SHARE = 1 / 2;

export class Overload implements OpGate, ResponseObserver, DestinationHost {
  readonly flows = new Flows();
  readonly markers: Markers;
  readonly queued = new QueuedOps();
  private readonly settings: OverloadSettings;
  private readonly map: Terms;
  private readonly report: ShedReport;
  private readonly byTerm = new Map<Term | undefined, TermLimits>();
  /** A cache of `byTerm`. */
  private readonly bySlot: (TermLimits | undefined)[];
  /** The flow that was admitted last, and how many of its admitted ops routing has not seen yet. */
  private flow: Flow | undefined;
  private expected = 0;
  private sent = 0;
  private sentAtCheck = 0;
  private isShedding = false;
  /** Whether the last sweep found neither a backlog nor an overload. */
  private isCalm = true;
  /** By priority. */
  private readonly backlogs = [new StandingBacklog(), new StandingBacklog()];
  private sweptAt = Infinity;
  private ownedSlots = 0;
  private checkedAt = -Infinity;
  private readonly undrained = new Set<Destination>();
  private readonly rejections = new ResponseBytes();
  private readonly rejectionGroups = new ResponseGroups();
  private readonly deliver: Deliver = (...responses) => this.settings.connections.deliver(...responses);
  private readonly drainAll = (): void => {
    const destinations = [...this.undrained];
    this.undrained.clear();
    for (const destination of destinations) destination.drain();
    // Timers don't run during a long turn (api/server/turn.ts).
    const now = this.settings.clock.now();
    if (now - this.sweptAt > 2 * LIMITS.healthSampleMs) this.sweep(now);
  };

  constructor(settings: OverloadSettings) {
    const { routing, clock, log } = settings;
    this.settings = settings;
    this.map = routing.map;
    this.markers = new Markers(() => clock.now());
    this.report = new ShedReport(log);
    this.bySlot = new Array<TermLimits | undefined>(routing.slots).fill(undefined);
  }

  /** Whether it matters who sends a request. */
  get isContended(): boolean {
    return this.isShedding || this.queued.size > 0;
  }

  get state(): OverloadState {
    const { byPrincipal, callers } = this.report;
    return { queued: this.queued.size, shedByPrincipal: byPrincipal, shedCallers: callers };
  }

  /** Decides on a client's op, whose time is set. The caller must submit it next, or respond with `overloaded`. */
  admits(op: Op, flow: Flow): boolean {
    flow.count(priorityOf(op.kind), op.receivedAt, this.isCalm);
    if (this.mayReject && this.rejects(op, flow)) return this.countShed(op, flow.name);
    if (this.flow !== flow) {
      this.flow = flow;
      this.expected = 0;
    }
    this.expected++;
    return true;
  }

  /**
   * Whether the acquires of a frame with `count` requests can be shed unparsed, with `shedUnparsed`. Their
   * destinations don't matter if all are overloaded, and most have enough to do.
   */
  shedsFrame(flow: Flow, count: number): boolean {
    if (!this.mayReject || count <= this.byTerm.size) return false;
    let balance = 0;
    let slots = 0;
    for (const { term, ops } of this.byTerm.values()) {
      slots += term?.slots ?? 0;
      if (ops.rejects(flow, Priority.newWork, FRAME_SHARE)) balance++;
      else if (ops.waiting[Priority.newWork].isShedding) balance--;
      else return false;
    }
    // A term that has had no op yet has no entry.
    return balance > 0 && slots === this.ownedSlots;
  }

  shedUnparsed(flow: Flow, acquires: number, now: number): void {
    flow.count(Priority.newWork, now, false, acquires);
    this.report.count(flow.name, acquires);
    this.backlogs[Priority.newWork].shed += acquires;
    for (let i = 0; i < acquires; i++) this.settings.routing.countError(Kind.acquire, 'overloaded');
  }

  /** Decides on an op from a link with `open` requests, which is one of `links`. */
  admitsForward(op: Op, link: FlowName, open: number, links: number): boolean {
    const { forwards } = this.limitsOf(op.slot);
    if (forwards.rejects(open, links) && beginsWork(op)) return this.countShed(op, link);
    if (!op.isCachedRead && op.kind !== Kind.list) forwards.add(op);
    return true;
  }

  /** Responds with `overloaded` at the next sweep, together with the connection's other rejections. */
  rejectSoon(connection: number, id: number): void {
    const at = this.rejections.length;
    writeRejection(this.rejections, id, 'overloaded');
    this.rejectionGroups.add(connection, at, this.rejections.length);
  }

  holds(op: Op): boolean {
    const flow = this.expected > 0 ? this.flow : undefined;
    if (flow !== undefined) this.expected--;
    const destination = this.destinationOf(op);
    const isFree = this.queued.size === 0 && destination.inFlight.count < destination.limit;
    if (!isFree && this.enqueues(op, flow, destination)) return true;
    this.sent++;
    destination.inFlight.add(op, destination.limit);
    return false;
  }

  private enqueues(op: Op, flow: Flow | undefined, destination: Destination): boolean {
    const queue = this.queued.queueOf(op) ?? (flow && destination.queueFor(flow, priorityOf(op.kind)));
    if (queue === undefined) return false;
    // A renewal that has to wait behind acquires of its lock is not shed with them.
    queue.push(op, isRelease(op.kind) || priorityOf(op.kind) < queue.priority ? undefined : flow);
    return true;
  }

  responded(connection: number, source: ResponseBytes, at: number, end: number): void {
    this.expected = 0;
    this.markers.responses(connection, source, at, end);
  }

  rejected(connection: number, id: number): void {
    this.expected = 0;
    this.markers.rejected(connection, id);
  }

  /** Called at least ten times per second. */
  sweep(now: number): void {
    const { clock, requestTimeoutMs } = this.settings;
    if (now - this.checkedAt >= LIMITS.overloadCheckMs && this.isWarm) this.checkBacklogs(now);
    const facts = {
      isOverloaded: this.backlogs.map(({ isOverloaded }) => isOverloaded),
      // By the wall clock, so that all processes let an owner's queue run empty together.
      isProbeTime: clock.wallMs() % LIMITS.latencyProbeEveryMs < LIMITS.latencyProbeMs,
      overdueAt: now - requestTimeoutMs * LIMITS.queuedTimeoutShare,
      expiringAt: now - requestTimeoutMs * LIMITS.stalledTimeoutShare,
    };
    this.expected = 0;
    this.isShedding = false;
    this.sweptAt = now;
    this.markers.expire(now - requestTimeoutMs);
    for (const { term, ops, cachedReads } of this.byTerm.values()) {
      ops.sweep(now, facts);
      cachedReads.sweep(now, facts);
      this.isShedding ||= ops.isShedding || cachedReads.isShedding;
      const isInUse = term === undefined ? ops.inFlight.count > 0 : term.slots > 0;
      if (isInUse || ops.hasBacklog || cachedReads.hasBacklog) continue;
      this.byTerm.delete(term);
      this.bySlot.fill(undefined);
    }
    if (this.mayReject) this.ownedSlots = [...this.map.living()].reduce((sum, { slots }) => sum + slots, 0);
    this.isCalm = !this.isContended && !facts.isOverloaded.includes(true);
    this.rejectionGroups.deliver(this.rejections, this.deliver);
    this.rejections.reset();
    this.report.sweep(now);
  }

  // ---- for the destinations

  get isWarm(): boolean {
    return this.sent >= LIMITS.warmOps;
  }

  send(op: Op): void {
    const { connections, routing } = this.settings;
    this.sent++;
    if (op.isWaitOrWatch && connections.isCancelled(op.connection, op.id))
      connections.reject(op.connection, op.id, 'moving');
    else routing.dispatch(op);
  }

  shed(op: Op, flow: Flow): void {
    this.rejectSoon(op.connection, op.id);
    this.countShed(op, flow.name);
  }

  drainLater(destination: Destination): void {
    if (this.undrained.size === 0) this.settings.defer(this.drainAll);
    this.undrained.add(destination);
  }

  private get mayReject(): boolean {
    const { size } = this.queued;
    return this.isShedding || (size > 0 && size >= LIMITS.queuedOpsMax);
  }

  private rejects(op: Op, flow: Flow): boolean {
    if (isRelease(op.kind)) return false;
    this.settings.routing.locator.place(op);
    return this.destinationOf(op).rejects(flow, priorityOf(op.kind));
  }

  private checkBacklogs(now: number): void {
    const all = [...this.byTerm.values()].flatMap(({ ops, cachedReads }) => [ops, cachedReads]);
    this.checkedAt = now;
    for (const [priority, backlog] of this.backlogs.entries()) {
      const ops = all.reduce((sum, one) => sum + one.excess(priority, now), 0);
      backlog.check(ops, this.sent - this.sentAtCheck, now);
    }
    this.sentAtCheck = this.sent;
  }

  private countShed(op: Op, name: FlowName): false {
    this.report.count(name);
    this.backlogs[priorityOf(op.kind)].shed++;
    this.settings.routing.countError(op.kind, 'overloaded');
    return false;
  }

  private destinationOf(op: Op): Destination {
    const limits = this.limitsOf(op.slot);
    return op.isCachedRead ? limits.cachedReads : limits.ops;
  }

  private limitsOf(slot: number): TermLimits {
    const term = this.map.at(slot);
    const cached = this.bySlot[slot];
    return cached !== undefined && cached.term === term ? cached : this.findLimits(slot, term);
  }

  private findLimits(slot: number, term: Term | undefined): TermLimits {
    const limits = this.byTerm.get(term) ?? {
      term,
      ops: new Destination(this),
      cachedReads: new Destination(this),
      forwards: new ForwardLimit(this.markers),
    };
    this.byTerm.set(term, limits);
    this.bySlot[slot] = limits;
    return limits;
  }
}

/** Whether the forward is neither upkeep nor a later step of a request. */
function beginsWork({ kind, flags }: Op): boolean {
  if (kind === Kind.acquire) return (flags & OpFlag.resumed) === 0;
  return kind === Kind.get || kind === Kind.verify || kind === Kind.sessionOpen;
}
