/**
 * The production worker behind a gate, at which `fate` can delay, reject, drop or duplicate an op. Ops come in
 * batches from a front (rig.ts), or one by one from coordinators in virtual time (coordinator-rig.ts). The gate
 * passes no announcements on: a test decides what each process believes about the owners of slots.
 */
import { WorkState } from '../../../src/worker/channel/work-state.ts';
import type { ErrorCode } from '../../../src/platform/errors.ts';
import { Kind, Op } from '../../../src/platform/op.ts';
import { ListPage, readListEntry, readListPage } from '../../../src/protocol/binary/page.ts';
import { writeRejection } from '../../../src/protocol/binary/rejection.ts';
import {
  OpResponse,
  readResponse,
  RESPONSE_ID_AT,
  ResponseBytes,
} from '../../../src/protocol/binary/response.ts';
import type { ShardStore } from '../../../src/storage/store.ts';
import {
  GROUP_HEAD_BYTES,
  type WorkerMessage,
  type WorkerResponses,
} from '../../../src/worker/channel/messages.ts';
import { BatchBytes, readRecord, recordBytes, writeRecord } from '../../../src/worker/channel/op-record.ts';
import type { WorkerGate } from '../../../src/worker/channel/pool/collector.ts';
import type { WorkerProgress } from '../../../src/worker/channel/ports.ts';
import type { Fate } from './fate.ts';
import { forEachResponse, LocalWorker } from './local-worker.ts';
import { createShard } from './memory-store.ts';
import { SteppedClock } from './stepped-clock.ts';
import { runningClocks, turnClock } from './turn-clock.ts';
import { type Row, rowOf, WorkerRows } from './worker-rows.ts';

/** The gate sets this bit in the connection of an op whose response it handles, so that a front ignores it. */
const HANDLED = 0x4000_0000;

/** How a process gets the responses to its ops. */
export interface GateListener {
  responses(connection: number, source: ResponseBytes, at: number, end: number): void;
  reject(connection: number, id: number, code: ErrorCode): void;
}

/** As with forwarded ops, responses are in a Buffer, whose `slice` does not copy, and are soon overwritten. */
const delivered = new ResponseBytes(new ArrayBuffer(65_536));
delivered.bytes = Buffer.from(delivered.bytes.buffer);

export class GatedWorker extends WorkerRows implements WorkerGate {
  onMessage: ((message: WorkerMessage) => void) | undefined;
  /** Called for every op of a front, before `fate`. It may change the op. */
  onOp: (op: Op) => void = () => {};
  /** Without a fate, a front's op passes with its batch, and a single op takes 1 ms. */
  fate: (op: Op) => Fate | undefined = () => undefined;
  /** Lets a test look at the slots before and after a single op is decided. */
  around: (op: Op, decide: () => void) => void = (_, decide) => decide();
  /** Lets a test change the response to a single op on its way. */
  rewrite: (kind: number, response: Uint8Array) => void = () => {};
  /** While set, new batches are delayed until `speak`. */
  silent = false;
  /** Long, so that the worker still executes an op that a front has given up on. */
  requestTimeoutMs = 60_000;
  batches = 0;
  ops = 0;
  underWayMax = 0;
  readonly clock: SteppedClock;
  readonly slots: number;
  /** Slots that are dropped from the cover of pages, as if they had just left the worker. */
  readonly uncovered = new Set<number>();
  /** By slot: its single ops wait until this time. */
  readonly downUntil: Float64Array;
  /** By kind: the number of single ops that were executed. */
  readonly done = new Uint32Array(32);
  private readonly layout: readonly Uint16Array[];
  /** By slot: when its last op arrives. The ops of a slot stay in order. */
  private readonly turn: Float64Array;
  /** By the id that the worker sees, because the ids of different processes collide. */
  private readonly awaited = new Map<number, (response: Uint8Array) => void>();
  private readonly delayed: [worker: number, batch: BatchBytes][] = [];
  private readonly passed: number[] = [];
  private readonly listings = new Set<number>();
  private stores: readonly ShardStore[] = [];
  /** Pending while the worker is being replaced. */
  private replacing: Promise<void> | undefined;
  private underWay = 0;
  private lastId = 0;

  private readonly front: GateListener = {
    reject: (connection, id, code) => this.tellFront(connection, (out) => writeRejection(out, id, code)),
    responses: (connection, { bytes }, at, end) =>
      this.tellFront(connection, (out) => {
        out.ensure(end - at);
        out.bytes.set(bytes.subarray(at, end), out.length);
        out.length += end - at;
      }),
  };

  /**
   * @param layout the slots of each shard
   * @param clock one that the test advances. By default, time passes as for the fronts.
   */
  constructor(layout: readonly Uint16Array[], clock?: SteppedClock) {
    super();
    this.layout = layout;
    this.slots = layout.reduce((sum, { length }) => sum + length, 0);
    this.turn = new Float64Array(this.slots);
    this.downUntil = new Float64Array(this.slots);
    this.clock = clock ?? new SteppedClock(turnClock.now(), turnClock.wallMs);
    if (clock === undefined) runningClocks.add(this.clock);
  }

  send(worker: number, buffer: ArrayBuffer, length: number, _seen: number, taken: () => void): void {
    taken();
    if (length === 0) return;
    this.batches++;
    const batch = new BatchBytes(structuredClone(buffer, { transfer: [buffer] }), length);
    if (this.silent) this.delayed.push([worker, batch]);
    else setImmediate(() => this.pass(worker, batch));
  }

  /** Ops count as taken when they pass the gate. */
  progressOf(worker: number): WorkerProgress {
    return { taken: this.passed[worker] ?? 0, state: WorkState.working, overloaded: () => 0 };
  }

  connectionClosed(connection: number): void {
    setImmediate(() => this.withWorker(({ loop }) => loop.disconnected(connection)));
  }

  recordTtl(ttlMs: number): void {
    this.withWorker(({ loop }) => void loop.ttls.record(ttlMs));
  }

  /** Lets the delayed batches pass. */
  speak(): void {
    this.silent = false;
    for (const [worker, batch] of this.delayed.splice(0)) this.pass(worker, batch);
  }

  /** Advances the worker's clock, so that claims expire and waits time out. */
  skip(ms: number): void {
    this.clock.stall(ms);
    this.clock.advance(0);
  }

  /** Starts a worker on empty shards. */
  reset(): Promise<void> {
    return this.replace(() => this.emptyShards());
  }

  /** Ends the terms, which redirects waiters and watchers, and loads the slots from the journal again. */
  restart(): Promise<void> {
    return this.replace(async () => this.stores);
  }

  /** Continues with the shards of another process, which is left with empty ones. */
  async takeOver(other: GatedWorker): Promise<void> {
    const { stores } = other;
    await other.reset();
    await this.replace(async () => stores);
  }

  kill(): void {
    this.withWorker(({ loop }) => {
      loop.kill();
      runningClocks.delete(this.clock);
    });
  }

  /** Starts a worker on empty shards in virtual time, in place of any earlier one. */
  async start(): Promise<void> {
    this.worker?.loop.kill();
    this.startWorker(await this.emptyShards());
    while (!this.worker.isServing) await this.clock.run(1);
  }

  /** Marks all rows as inherited from another owner. The worker keeps the rest of its memory. */
  pretendHandover(): void {
    for (const slot of this.worker.slots) slot.servedFrom = slot.counter;
  }

  /** The slot of a single op. */
  slotOfKey(bytes: Uint8Array, keyAt = 0, keyLength = bytes.length): number {
    return hashOf(bytes, keyAt, keyLength) % this.slots;
  }

  submit(reused: Op, slot: number, listener: GateListener): void {
    reused.slot = slot;
    const op = copyOf(reused);
    this.admit(op, this.fate(op) ?? { delayMs: 1 }, listener);
  }

  /** Executes an op of somebody else at once, and ignores the response. */
  inject(original: Op, changes: Partial<Op> = {}): void {
    const slot = this.slotOfKey(original.bytes, original.keyAt, original.keyLength);
    this.worker.submit([
      Object.assign(copyOf(original), { id: 0, slot, receivedAt: this.clock.now() }, changes),
    ]);
  }

  /** The claim or the session that a single op made with this key. */
  find(key: string): Row | undefined {
    const bytes = Buffer.from(key);
    const slot = this.worker.slot(this.slotOfKey(bytes));
    return rowOf(slot, slot.find(bytes, 0, bytes.length, hashOf(bytes, 0, bytes.length) | 0));
  }

  private emptyShards(): Promise<ShardStore[]> {
    return Promise.all(this.layout.map((slots, i) => createShard(`s${i}`, slots)));
  }

  private startWorker(stores: readonly ShardStore[]): void {
    const { clock, slots, requestTimeoutMs } = this;
    const onMessage = (message: WorkerMessage): void => this.receive(message);
    this.stores = stores;
    this.worker = new LocalWorker({ stores, slots, clock, requestTimeoutMs, onMessage });
  }

  private replace(nextStores: () => Promise<readonly ShardStore[]>): Promise<void> {
    const replacing = Promise.resolve(this.replacing).then(async () => {
      await this.worker?.loop.stop();
      this.startWorker(await nextStores());
      await this.worker.serving;
      if (this.replacing === replacing) this.replacing = undefined;
    });
    return (this.replacing = replacing);
  }

  private withWorker(use: (worker: LocalWorker) => void): void {
    if (this.replacing === undefined) use(this.worker);
    else void this.replacing.then(() => this.withWorker(use));
  }

  private pass(index: number, batch: BatchBytes): void {
    const ops: Op[] = [];
    for (let at = 0; at < batch.length;) {
      const op = new Op();
      at = readRecord(batch, at, op);
      op.receivedAt += this.clock.now() - turnClock.now();
      this.ops++;
      this.passed[index] = (this.passed[index] ?? 0) + 1;
      this.onOp(op);
      if (op.kind === Kind.list) this.listings.add(op.connection);
      const fate = this.fate(op);
      if (fate === undefined) ops.push(op);
      else this.admit(op, fate, this.front);
    }
    this.withWorker((worker) => worker.submit(ops));
  }

  private admit(op: Op, fate: Fate, listener: GateListener): void {
    const { clock } = this;
    const { connection, id, slot, receivedAt } = op;
    const reject = (code: ErrorCode): void => listener.reject(connection, id, code);
    const now = clock.now();
    const at = Math.max(now + fate.delayMs, this.turn[slot], this.downUntil[slot]);
    const tooLate = receivedAt + this.requestTimeoutMs;
    if (fate.reject === 'overloaded') reject('overloaded');
    else if (fate.reject !== undefined) clock.after(fate.delayMs, () => reject(fate.reject!));
    else if (at > Math.max(now, tooLate)) clock.after(tooLate - now, () => reject('moving'));
    else if (fate.drop || fate.lateMs !== undefined) {
      clock.after(fate.delayMs, () => reject('outcome_unknown'));
      if (!fate.drop) clock.after(fate.delayMs + fate.lateMs!, () => this.execute(op));
    } else {
      this.turn[slot] = at;
      this.underWayMax = Math.max(this.underWayMax, ++this.underWay);
      clock.after(at - now, () => this.arrive(op, fate, listener));
    }
  }

  private arrive(
    op: Op,
    { delayMs, loseResponse, duplicateMs, isResent }: Fate,
    listener: GateListener,
  ): void {
    const { connection, id } = op;
    this.underWay--;
    if (duplicateMs !== undefined) this.clock.after(duplicateMs, () => this.execute(op));
    if (isResent) this.execute(op);
    this.execute(op, (response) => {
      if (loseResponse === 'silent') return;
      this.rewrite(op.kind, response);
      if (loseResponse === 'unknown')
        return void this.clock.after(0, () => listener.reject(connection, id, 'outcome_unknown'));
      this.clock.after(delayMs / 2, () => {
        delivered.bytes.set(response);
        delivered.length = response.length;
        delivered.view.setUint32(RESPONSE_ID_AT, id, true);
        listener.responses(connection, delivered, 0, response.length);
        delivered.bytes.fill(0xee, 0, response.length);
      });
    });
  }

  private execute(op: Op, onResponse?: (response: Uint8Array) => void): void {
    const { connection } = op;
    op.id = ++this.lastId;
    if (onResponse !== undefined) this.awaited.set(op.id, onResponse);
    this.done[op.kind]++;
    op.connection |= HANDLED;
    this.around(op, () => this.worker.submit([op]));
    op.connection = connection;
  }

  private receive(message: WorkerMessage): void {
    if (message.kind === 'ttlRecorded') this.onMessage?.(message);
    if (message.kind !== 'responses') return;
    this.uncover(message);
    forEachResponse(message, (connection, { bytes, view }, at, end) => {
      if ((connection & HANDLED) === 0) return;
      const id = view.getUint32(at + RESPONSE_ID_AT, true);
      this.awaited.get(id)?.(bytes.slice(at, end));
      this.awaited.delete(id);
    });
    if (this.onMessage === undefined) this.worker.loop.buffers.give(message.buffer);
    else this.onMessage(message);
  }

  private tellFront(connection: number, write: (out: ResponseBytes) => void): void {
    const out = new ResponseBytes();
    out.ensure(GROUP_HEAD_BYTES);
    out.length = GROUP_HEAD_BYTES;
    write(out);
    out.view.setUint32(0, connection, true);
    out.view.setUint32(4, out.length - GROUP_HEAD_BYTES, true);
    this.onMessage?.({ kind: 'responses', buffer: out.bytes.buffer as ArrayBuffer, length: out.length });
  }

  private uncover(message: WorkerResponses): void {
    if (this.uncovered.size === 0) return;
    const [response, page] = [new OpResponse(), new ListPage()];
    forEachResponse(message, (connection, source, start) => {
      const end = readResponse(source, start, response);
      if (!this.listings.has(connection) || response.code !== 0) return;
      let at = readListPage(source, response.detailAt, end, page);
      for (let i = 0; i < page.count; i++) at = readListEntry(source, at, end, page, response);
      const bits = source.bytes.subarray(at + 2, end);
      for (const slot of this.uncovered) {
        const bit = slot - source.view.getUint16(at, true);
        bits[bit >> 3] &= ~(1 << (bit & 7));
      }
    });
  }
}

function hashOf(bytes: Uint8Array, at: number, length: number): number {
  let hash = 7;
  for (let i = at; i < at + length; i++) hash = (Math.imul(hash, 31) + bytes[i]) >>> 0;
  return (hash ^ (hash >>> 13)) >>> 0;
}

/** Copies share a buffer, because allocating one costs more than deciding an op. */
let copies = new BatchBytes(new ArrayBuffer(0));

function copyOf(op: Op): Op {
  if (copies.length + recordBytes(op) > copies.bytes.length) copies = new BatchBytes(new ArrayBuffer(65_536));
  const [copy, at] = [new Op(), copies.length];
  writeRecord(copies, op);
  readRecord(copies, at, copy);
  copy.hash = hashOf(copy.bytes, copy.keyAt, copy.keyLength);
  return copy;
}
