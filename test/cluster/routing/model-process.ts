/**
 * A process with the real routing, and with models of workers and links. Every
 * message waits in a queue until the test delivers it.
 *
 * The models do what routing relies on. A worker sends ops back by the value of
 * `seen`, and reports when it has sent back all of them (worker/loop/loop.ts). A link
 * keeps the order, and its receiving end rejects ops that would overtake a rejected
 * one (api/transports/sockets/peer-socket.ts).
 */
import { Collector, type WorkerGate } from '../../../src/worker/channel/pool/collector.ts';
import type { Forwarder } from '../../../src/cluster/routing/forwarding/forwarder.ts';
import type { Rejecter } from '../../../src/cluster/routing/rejecter.ts';
import { Routing } from '../../../src/cluster/routing/routing.ts';
import type { Clock } from '../../../src/platform/clock.ts';
import type { ErrorCode } from '../../../src/platform/errors.ts';
import { Buffers } from '../../../src/worker/channel/buffers.ts';
import type { WorkerMessage, TermInfo } from '../../../src/worker/channel/messages.ts';
import { BatchBytes, readRecord, recordBytes, writeRecord } from '../../../src/worker/channel/op-record.ts';
import { Kind, Op, OpFlag } from '../../../src/platform/op.ts';
import { hashBytes, slotOf } from '../../../src/storage/slots/hash.ts';
import { UpgradeGate } from '../../../src/platform/upgrade-gate.ts';

export const SLOTS = 4;
export const TIMEOUT_MS = 1_000;
/** The number of the client's connection. */
export const CLIENT = 1;
const WORKERS = 2;
export const SHARD = 's0';

const HASH_KEY = { k0: 1, k1: 2 };

/** Finds a lock name for each slot, because routing computes the slot from the name. */
function namesOfSlots(): Buffer[] {
  const names: Buffer[] = [];
  for (let i = 0; names.filter(Boolean).length < SLOTS; i++) {
    const name = Buffer.from(`name-${i}`);
    const slot = slotOf(hashBytes(name, 0, name.length, HASH_KEY), SLOTS);
    names[slot] ??= name;
  }
  return names;
}

const NAMES = namesOfSlots();

/** A request of the client; each process has one client. */
export interface Asked {
  readonly process: number;
  readonly id: number;
  readonly slot: number;
  readonly responses: string[];
}

/** The part of the world that a process uses. */
export interface ModelHost {
  readonly clock: Clock;
  readonly asked: Asked[];
  nextId: number;
  newTerm(): string;
  /** The op takes effect. */
  effect(op: Op): void;
}

/** Copies `op`, which is a cursor, with its bytes. */
function copyOf(op: Op): Op {
  const batch = new BatchBytes(new ArrayBuffer(recordBytes(op)));
  writeRecord(batch, op);
  const copy = new Op();
  readRecord(batch, 0, copy);
  return copy;
}

function batchOf(ops: readonly Op[]): BatchBytes {
  const batch = new BatchBytes(new ArrayBuffer(ops.reduce((sum, op) => sum + recordBytes(op), 0)));
  for (const op of ops) writeRecord(batch, op);
  return batch;
}

export class ModelWorker {
  term: string;
  /** By slot: the announcement with which the worker took it. */
  readonly ownedSlots = new Map<number, number>();
  readonly inbox: { ops: Op[]; seen: number; taken: () => void }[] = [];
  readonly outbox: (WorkerMessage | { kind: 'done'; ops: Op[] })[] = [];
  /** Ops that the worker has taken and not decided yet. */
  undecided: Op[] = [];
  readonly process: ModelProcess;
  readonly worker: number;
  private announcements = 0;
  private unsettled: number[] = [];

  constructor(process: ModelProcess, worker: number) {
    this.process = process;
    this.worker = worker;
    this.term = process.world.newTerm();
  }

  takeBatch(): void {
    const batch = this.inbox.shift();
    if (batch === undefined) return;
    batch.taken();
    const bounced: Op[] = [];
    for (const op of batch.ops) {
      const adopted = this.ownedSlots.get(op.slot);
      if (adopted === undefined || adopted > batch.seen) bounced.push(op);
      else this.undecided.push(op);
    }
    this.bounce(bounced);
    const returnsDone = this.unsettled.filter((announcement) => announcement <= batch.seen);
    this.unsettled = this.unsettled.filter((announcement) => announcement > batch.seen);
    if (returnsDone.length > 0)
      this.outbox.push({ kind: 'returnsDone', announcement: Math.max(...returnsDone) });
  }

  decide(): void {
    for (const op of this.undecided) this.process.world.effect(op);
    this.outbox.push({ kind: 'done', ops: this.undecided });
    this.undecided = [];
  }

  adopt(slot: number): void {
    this.ownedSlots.set(slot, ++this.announcements);
    this.announce('owned', [slot]);
  }

  lose(slots: readonly number[]): void {
    for (const slot of slots) this.ownedSlots.delete(slot);
    this.unsettled.push(++this.announcements);
    this.announce('lost', slots);
    this.bounce(this.undecided.filter((op) => slots.includes(op.slot)));
    this.undecided = this.undecided.filter((op) => !slots.includes(op.slot));
  }

  private announce(kind: 'owned' | 'lost', slots: readonly number[]): void {
    const announcement = this.announcements;
    this.outbox.push({ kind, announcement, shard: SHARD, term: this.term, slots: Uint16Array.from(slots) });
  }

  private bounce(ops: readonly Op[]): void {
    if (ops.length === 0) return;
    const { bytes, length } = batchOf(ops);
    this.outbox.push({ kind: 'bounced', buffer: bytes.buffer as ArrayBuffer, length });
  }
}

interface Forward {
  readonly term: string;
  readonly op: Op;
  readonly seenRejections: number;
}

/** One connection from a process to another; a broken one is never used again. */
export class ModelLink {
  up = true;
  /** Forwards and responses on their way through the network. */
  readonly wire: Forward[] = [];
  readonly back: { forward: Op; outcome: string }[] = [];
  /** By forward id: the ops whose response the sender waits for. */
  readonly inFlight = new Map<number, Op>();
  seenRejections = 0;
  rejections = 0;
  readonly rejected = new Map<number, number>();
  readonly from: ModelProcess;
  readonly to: ModelProcess;
  readonly connection: number;

  constructor(from: ModelProcess, to: ModelProcess, connection: number) {
    this.from = from;
    this.to = to;
    this.connection = connection;
  }

  arrive(): void {
    const forward = this.wire.shift();
    if (forward === undefined) return;
    const { op, term, seenRejections } = forward;
    op.connection = this.connection;
    const overtakes = (this.rejected.get(op.slot) ?? 0) > seenRejections;
    if (overtakes || !this.to.routing.submitForwarded(op, term)) this.notOwner(op);
  }

  notOwner(op: Op): void {
    this.rejected.set(op.slot, ++this.rejections);
    this.back.push({ forward: copyOf(op), outcome: 'not_owner' });
  }

  responseArrives(): void {
    const response = this.back.shift();
    if (response === undefined) return;
    const { forward, outcome } = response;
    if (outcome === 'not_owner') this.seenRejections++;
    const original = this.inFlight.get(forward.id);
    if (original === undefined) return;
    this.inFlight.delete(forward.id);
    if (outcome !== 'not_owner') {
      this.from.respond(original.id, outcome);
      return this.from.routing.forwardDone(original.slot);
    }
    const sequence = forward.id;
    forward.connection = original.connection;
    forward.id = original.id;
    forward.receivedAt = original.receivedAt;
    this.from.routing.returned(forward, sequence);
  }

  /** Gives up all forwards in flight; the receiving end reads no more. */
  breakDown(): void {
    this.up = false;
    this.wire.length = 0;
    this.back.length = 0;
    this.giveUp(() => true);
  }

  giveUp(which: (op: Op) => boolean): void {
    for (const [id, op] of this.inFlight) {
      if (!which(op)) continue;
      this.inFlight.delete(id);
      this.from.respond(op.id, 'unknown');
      this.from.routing.forwardDone(op.slot);
    }
  }
}

export class ModelProcess implements WorkerGate, Forwarder, Rejecter {
  readonly world: ModelHost;
  readonly number: number;
  readonly name: string;
  readonly workers: ModelWorker[];
  readonly routing: Routing;
  /** By process: the open link to it. */
  readonly links = new Map<number, ModelLink>();
  readonly inbound = new Map<number, ModelLink>();
  /** Changes of the map that worker 0 of this process has not seen yet. */
  readonly watch: WorkerMessage[] = [];
  readonly asked = new Map<number, Asked>();

  constructor(world: ModelHost, number: number) {
    this.world = world;
    this.number = number;
    this.name = `p${number}`;
    this.workers = Array.from({ length: WORKERS }, (_, worker) => new ModelWorker(this, worker));
    this.routing = new Routing(new Collector(WORKERS, this, new Buffers()), {
      upgrade: UpgradeGate.opened(),
      slots: SLOTS,
      hashKey: HASH_KEY,
      shards: [SHARD],
      requestTimeoutMs: TIMEOUT_MS,
      process: this.name,
      clock: world.clock,
    });
    this.routing.respondWith(this);
    this.routing.forwardTo(this);
  }

  ask(slot: number): void {
    const id = this.world.nextId++;
    const asked: Asked = { process: this.number, id, slot, responses: [] };
    this.asked.set(id, asked);
    this.world.asked.push(asked);
    const op = new Op();
    op.bytes = NAMES[slot];
    op.keyLength = op.bytes.length;
    op.kind = Kind.get;
    op.id = id;
    // This field travels with the op, so it identifies the request everywhere.
    op.argument = id;
    op.connection = CLIENT;
    op.receivedAt = this.world.clock.now();
    this.routing.submit(op);
  }

  send(worker: number, buffer: ArrayBuffer, length: number, seen: number, taken: () => void): void {
    const ops: Op[] = [];
    const batch = new BatchBytes(buffer, length);
    const op = new Op();
    for (let at = 0; at < length;) {
      at = readRecord(batch, at, op);
      ops.push(copyOf(op));
    }
    this.workers[worker].inbox.push({ ops, seen, taken });
  }

  connectionClosed(): void {
    // The model workers have no waits or watches.
  }

  forward(term: TermInfo, op: Op): 'taken' | 'noLink' {
    const link = this.links.get(Number(term.process.slice(1)));
    if (link === undefined) return 'noLink';
    const sent = copyOf(op);
    sent.id = this.world.nextId++;
    link.inFlight.set(sent.id, copyOf(op));
    link.wire.push({ term: term.id, op: sent, seenRejections: link.seenRejections });
    return 'taken';
  }

  abandon(process: string, slots: ReadonlySet<number>): void {
    this.links.get(Number(process.slice(1)))?.giveUp((op) => slots.has(op.slot));
  }

  endWaitsAndWatches(): void {
    // The model client has no waits or watches.
  }

  reject(connection: number, id: number, code: ErrorCode): void {
    if (connection === CLIENT) return this.respond(id, code);
    const forward = new Op();
    forward.id = id;
    this.respondToForward(connection, forward, code);
  }

  private respondToForward(connection: number, forward: Op, outcome: string): void {
    const link = this.inbound.get(connection);
    if (link?.up === true) link.back.push({ forward, outcome });
  }

  notOwner(op: Op): void {
    if ((op.flags & ~OpFlag.full & ~OpFlag.forwarded) !== 0) throw new Error('flags that are no op’s');
    const link = this.inbound.get(op.connection);
    if (link?.up === true) link.notOwner(op);
  }

  isCancelled(): boolean {
    return false;
  }

  respond(id: number, outcome: string): void {
    this.asked.get(id)?.responses.push(outcome);
  }

  hear(worker: number): void {
    const message = this.workers[worker].outbox.shift();
    switch (message?.kind) {
      case 'owned':
      case 'lost':
        return this.routing.workerOwnership(worker, message);
      case 'returnsDone':
        return this.routing.returnsDone(worker, message);
      case 'terms':
        return this.routing.terms(message);
      case 'owners':
        return this.routing.owners(message);
      case 'bounced':
        return this.routing.bounced(message.buffer, message.length, this.world.clock.now());
      case 'done':
        for (const op of message.ops) {
          if (op.connection === CLIENT) this.respond(op.id, 'ok');
          else this.respondToForward(op.connection, op, 'ok');
        }
    }
  }

  /** Worker 0 reports the next change of the map. */
  look(): void {
    const seen = this.watch.shift();
    if (seen !== undefined) this.workers[0].outbox.push(seen);
  }

  sweep(): void {
    const now = this.world.clock.now();
    this.routing.sweep(now);
    for (const link of this.links.values()) {
      link.giveUp((op) => op.receivedAt + TIMEOUT_MS + 200 < now);
    }
  }
}
