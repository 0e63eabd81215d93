/**
 * Runs the production admission in virtual time, in steps of 1 ms. The cluster simulation can't show overload,
 * because its work takes no time. Here a main thread pays for each frame, for each op that it sends, and for each
 * rejection; a worker decides a fixed number of ops per ms; and commits take as long as a test says.
 */
import { Backlogs } from '../../../src/api/admission/overload/backlogs.ts';
import { ADMIT, type Verdict, type WorkFlow } from '../../../src/api/admission/overload/flows.ts';
import { Overload } from '../../../src/api/admission/overload/overload.ts';
import { BacklogReporter, LinkBacklog } from '../../../src/cluster/peers/backlog.ts';
import { NOBODY } from '../../../src/cluster/routing/local-ownership.ts';
import { SlotLocator } from '../../../src/cluster/routing/slot-locator.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { isUpkeep, Kind, Op } from '../../../src/platform/op.ts';
import { WorkState } from '../../../src/worker/channel/work-state.ts';
import type { TermInfo } from '../../../src/worker/channel/messages.ts';

const SWEEP_MS = 100;
export const TIMEOUT_MS = 8_000;
const FRAME_OPS_MAX = 64;
/** The costs of a main thread, in ms. It can send 1,000 ops per ms. */
const [FRAME_COST, OP_COST, REJECTION_COST] = [0.002, 0.001, 0.0002];
const op = new Op();

/** Callers choose the slot themselves: it is the number of its owner. */
class GivenSlots extends SlotLocator {
  override locate(): void {}
}

/** Ops of one caller that travel together. */
interface Ops {
  readonly count: number;
  readonly kind: number;
  respond(isServed: boolean, count: number): void;
}

export class Model {
  now = 0;
  readonly owners: Process[];
  readonly callers: Caller[] = [];
  private readonly processes: Process[] = [];
  private readonly timers = new Map<number, (() => void)[]>();

  /** @param capacities of the owners' workers, in ops per ms */
  constructor(...capacities: number[]) {
    this.owners = capacities.map((perMs, slot) => new Process(this, slot, new Worker(this, perMs)));
    this.processes.push(...this.owners);
  }

  addGateway(): Process {
    this.processes.push(new Process(this, this.processes.length, undefined));
    return this.processes.at(-1)!;
  }

  after(delayMs: number, run: () => void): void {
    const at = this.now + Math.max(1, Math.ceil(delayMs));
    if (!this.timers.get(at)?.push(run)) this.timers.set(at, [run]);
  }

  call(perMs: number, options: CallerOptions = {}): Caller {
    this.callers.push(new Caller(this, perMs, options));
    return this.callers.at(-1)!;
  }

  /** Afterwards, the callers' figures describe only this period. */
  run(ms: number): void {
    for (const caller of this.callers) Object.assign(caller, { completed: 0, rejected: 0, slowestMs: 0 });
    for (const until = this.now + ms; this.now < until; this.now++) {
      for (const run of this.timers.get(this.now) ?? []) run();
      this.timers.delete(this.now);
      for (const caller of this.callers) caller.step();
      for (const process of this.processes) process.step();
    }
  }
}

/** Like the real one, it has one commit in flight, and stops deciding when that has stalled. */
class Worker {
  perMs: number;
  latencyMs = 2;
  /** No commit returns before this time. */
  pausedUntil = 0;
  taken = 0;
  state: number = WorkState.working;
  readonly added = [0];
  readonly overloaded = (): number => 0;
  private readonly model: Model;
  private readonly undecided: Ops[] = [];
  private next = 0;
  private decided = 0;
  private credit = 0;
  private open: Ops[] = [];
  private commit: { readonly ops: Ops[]; readonly sentAt: number; readonly dueAt: number } | undefined;

  constructor(model: Model, perMs: number) {
    this.model = model;
    this.perMs = perMs;
  }

  add(ops: Ops): void {
    if (this.added[0] - this.decided >= LIMITS.waitingOpsMax) return ops.respond(false, ops.count);
    this.added[0] += ops.count;
    this.undecided.push(ops);
  }

  step(): void {
    const { now } = this.model;
    if (this.commit !== undefined && now >= Math.max(this.commit.dueAt, this.pausedUntil)) {
      for (const ops of this.commit.ops) ops.respond(true, ops.count);
      this.commit = undefined;
    }
    const inFlightMs = now - (this.commit?.sentAt ?? now);
    this.credit = Math.min(0, this.credit) + (inFlightMs < LIMITS.stallMs ? this.perMs : 0);
    for (; this.credit > 0 && this.next < this.undecided.length; this.next++) {
      const ops = this.undecided[this.next];
      this.open.push(ops);
      this.credit -= ops.count;
      this.decided += ops.count;
    }
    if (this.commit === undefined && this.open.length > 0)
      [this.commit, this.open] = [{ ops: this.open, sentAt: now, dueAt: now + this.latencyMs }, []];
    const isDown = inFlightMs >= LIMITS.outageAfterMs;
    if (isDown) this.state = WorkState.down;
    else this.state = inFlightMs < LIMITS.stallMs ? WorkState.working : WorkState.stalled;
    this.taken = isDown ? this.added[0] : this.decided;
  }
}

export class Process {
  readonly gate: Overload;
  readonly backlogs: Backlogs;
  readonly worker: Worker;
  readonly inbound: Link[] = [];
  /** For a comparison with a server that has no admission. */
  admitsAll = false;
  /** The round trip of its links. */
  distanceMs = 2;
  /** Slows its main thread down. */
  costFactor = 1;
  senders = 1;
  readonly connections = { open: 0 };
  private readonly model: Model;
  private readonly id: number;
  private readonly links = new Map<number, Link>();
  private readonly linkBacklogs = new Map<string, LinkBacklog>();
  /** What the sockets have delivered, and what the current turn of the event loop has yet to do. */
  private inbox: (() => void)[] = [];
  private turn: (() => void)[] = [];
  private readonly deferred: (() => void)[] = [];
  private busyMs = 0;

  constructor(model: Model, id: number, worker: Worker | undefined) {
    this.model = model;
    this.id = id;
    this.worker = worker!;
    this.backlogs = new Backlogs({
      workers: { progressOf: () => worker },
      added: worker?.added ?? [],
      opBytes: [0],
      peers: { backlogs: this.linkBacklogs },
      routing: {
        map: { remote: (slot) => ({ process: String(slot) }) as TermInfo },
        workerOf: (slot) => (slot === id ? 0 : NOBODY),
        lacksOwner: () => false,
      },
      connections: this.connections,
    });
    this.gate = new Overload({
      routing: { locator: new GivenSlots(1, { k0: 1, k1: 2 }), countError: () => this.pay(REJECTION_COST) },
      backlogs: this.backlogs,
      requestTimeoutMs: TIMEOUT_MS,
      clock: {
        now: () => model.now,
        wallMs: () => model.now,
        after: (delayMs, run) => (model.after(delayMs, () => this.deferred.push(run)), { cancel() {} }),
      },
      defer: (run) => this.deferred.push(run),
      log: { info() {}, warn() {}, error: ({ err }) => Promise.reject(err) },
    });
  }

  receive(read: () => void): void {
    this.inbox.push(() => {
      this.pay(FRAME_COST);
      read();
    });
  }

  pay(ms: number): void {
    this.busyMs += this.costFactor * ms;
  }

  send(slot: number, ops: Ops): void {
    this.pay(ops.count * OP_COST);
    this.connections.open += ops.count;
    const respond = (isServed: boolean, count: number): void => {
      this.connections.open -= count;
      ops.respond(isServed, count);
    };
    (slot === this.id ? this.worker : this.links.get(slot)!).add({
      count: ops.count,
      kind: ops.kind,
      respond,
    });
  }

  step(): void {
    const { model } = this;
    if (this.links.size === 0) this.connect();
    if (model.now % SWEEP_MS === 0) {
      this.deferred.push(() => this.gate.sweep(model.now));
      this.senders = Math.max(1, this.inbound.filter(({ open }) => open >= LIMITS.unreadForwardsMin).length);
      for (const link of this.inbound) link.report();
    }
    this.busyMs = Math.max(0, this.busyMs - 1);
    while (this.busyMs < 1 && this.turn.length + this.inbox.length + this.deferred.length > 0) {
      if (this.turn.length === 0) {
        const endTurn = () => this.deferred.splice(0).forEach((run) => run());
        [this.turn, this.inbox] = [[endTurn, ...this.inbox.reverse()], []];
      }
      this.turn.pop()!();
    }
    this.worker?.step();
  }

  private connect(): void {
    for (const [slot, owner] of this.model.owners.entries()) {
      if (owner === this) continue;
      const link = new Link(this.model, this, owner);
      this.links.set(slot, link);
      this.linkBacklogs.set(String(slot), link.backlog);
    }
  }
}

class Link {
  /** The open forwards, as the sender and as the owner count them. */
  count = 0;
  open = 0;
  readonly attachedCount = 0;
  readonly backlog = new LinkBacklog(this);
  private readonly reporter = new BacklogReporter();
  private readonly model: Model;
  private readonly sender: Process;
  private readonly owner: Process;
  private read = 0;

  constructor(model: Model, sender: Process, owner: Process) {
    this.model = model;
    this.sender = sender;
    this.owner = owner;
    this.backlog.restart();
    this.backlog.distanceMs = sender.distanceMs;
    owner.inbound.push(this);
  }

  add(ops: Ops): void {
    this.count += ops.count;
    this.backlog.sent += ops.count;
    this.carry(() => this.owner.receive(() => this.take(ops)));
  }

  report(): void {
    const { owner } = this;
    const report = this.reporter.next(this.read, this.open, owner.senders, owner.backlogs);
    if (report !== undefined) this.carry(() => (this.backlog.report = report));
  }

  private take(ops: Ops): void {
    const { owner } = this;
    const respond = (isServed: boolean, count: number): void => {
      this.open -= count;
      this.report();
      this.carry(() => {
        this.count -= count;
        ops.respond(isServed, count);
      });
    };
    this.read += ops.count;
    this.open += ops.count;
    owner.send(this.model.owners.indexOf(owner), { count: ops.count, kind: ops.kind, respond });
    this.report();
  }

  private carry(arrive: () => void): void {
    this.model.after(this.sender.distanceMs / 2, arrive);
  }
}

interface CallerOptions {
  readonly kind?: number;
  readonly principal?: string;
  /** By default, the first owner. */
  readonly entry?: Process;
  /** By default, the ops of each frame are spread over all owners. */
  readonly owner?: number;
  /** Further ops wait in the client. */
  readonly openMax?: number;
}

export class Caller {
  perMs: number;
  completed = 0;
  rejected = 0;
  slowestMs = 0;
  private readonly model: Model;
  private readonly options: CallerOptions;
  private readonly entry: Process;
  private readonly flow: WorkFlow;
  private due: number;
  private sent = 0;
  private open = 0;
  /** When each frame that waits in the client was due, and its size. */
  private readonly unsent: { dueAt: number; count: number }[] = [];

  constructor(model: Model, perMs: number, options: CallerOptions) {
    const { entry = model.owners[0], principal = '' } = options;
    this.model = model;
    this.perMs = perMs;
    this.options = options;
    this.entry = entry;
    this.flow = entry.gate.flows.ofSocket({ principal, address: '10.0.0.1', connection: 'c' });
    // Slow callers don't all send in the same step.
    this.due = (model.callers.length * 0.618) % 1;
  }

  step(): void {
    this.due += this.perMs;
    if (this.due >= 1) this.send(Math.floor(this.due));
    this.due %= 1;
    this.sendDue();
  }

  send(ops: number): void {
    for (let left = ops; left > 0; left -= FRAME_OPS_MAX)
      this.unsent.push({ dueAt: this.model.now, count: Math.min(left, FRAME_OPS_MAX) });
  }

  private sendDue(): void {
    while (this.unsent.length > 0 && this.open < (this.options.openMax ?? Infinity)) {
      const { dueAt, count } = this.unsent.shift()!;
      this.open += count;
      this.entry.receive(() => this.read(count, dueAt));
    }
  }

  private read(count: number, sentAt: number): void {
    const { entry } = this;
    const { kind = Kind.acquire } = this.options;
    const flow = isUpkeep(kind) ? this.flow.upkeep : this.flow;
    const receivedAt = this.model.now;
    const take = (verdict: Verdict): void => this.take(count, sentAt, verdict);
    entry.gate.count(flow, count, receivedAt);
    const verdict = entry.admitsAll ? ADMIT : entry.gate.decide(flow, count);
    if (verdict !== undefined) take(verdict);
    else
      entry.gate.hold(flow, {
        count,
        size: 0,
        receivedAt,
        next: undefined,
        take,
      });
  }

  private take(ops: number, sentAt: number, verdict: Verdict): void {
    const { model, entry } = this;
    const { kind = Kind.acquire, owner } = this.options;
    const admitted = model.owners.map(() => 0);
    const respond = (isServed: boolean, count: number): void => {
      this.open -= count;
      this[isServed ? 'completed' : 'rejected'] += count;
      if (isServed) this.slowestMs = Math.max(this.slowestMs, model.now - sentAt);
    };
    op.kind = kind;
    for (let i = 0; i < ops; i++) {
      op.hash++;
      op.slot = owner ?? this.sent++ % admitted.length;
      if (verdict === ADMIT || entry.gate.admits(op, this.flow, verdict)) admitted[op.slot]++;
      else respond(false, 1);
    }
    for (const [slot, count] of admitted.entries()) if (count > 0) entry.send(slot, { count, kind, respond });
  }
}
