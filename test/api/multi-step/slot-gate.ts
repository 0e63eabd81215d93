/**
 * Stands in for routing between coordinators and the production worker, in virtual time. The ops of a
 * slot reach the worker in order, each after a delay, unless `fate` says otherwise.
 */
import { boundRowsOf } from '../../../src/lock/transitions.ts';
import { SessionSlot } from '../../../src/lock/session-state/session-slots.ts';
import type { Slot } from '../../../src/lock/slot.ts';
import { latin1 } from '../../../src/lock/latin1.ts';
import { RowKind } from '../../../src/lock/table/row-kinds.ts';
import type { ErrorCode } from '../../../src/platform/errors.ts';
import { Op } from '../../../src/platform/op.ts';
import { SlotSet } from '../../../src/platform/slot-set.ts';
import { RESPONSE_ID_AT, ResponseBytes } from '../../../src/protocol/binary/response.ts';
import type { WorkerMessage } from '../../../src/worker/channel/messages.ts';
import { BatchBytes, readRecord, recordBytes, writeRecord } from '../../../src/worker/channel/op-record.ts';
import { forEachResponse, LocalWorker } from '../rig/local-worker.ts';
import { createShard } from '../rig/memory-store.ts';
import type { SteppedClock } from '../rig/stepped-clock.ts';

export const SLOTS = 16;

/** What happens to an op on its way. */
export interface Fate {
  readonly delayMs: number;
  /** The op is not executed, and is rejected with this code. */
  readonly reject?: ErrorCode;
  /** The op is executed, but its response is lost: the caller gets outcome_unknown, or nothing. */
  readonly loseResponse?: 'unknown' | 'silent';
  /** The response is outcome_unknown, and the op is executed this much later, out of order. */
  readonly lateMs?: number;
  /** The response is outcome_unknown, and the op is never executed. */
  readonly drop?: boolean;
  /** A copy of the op is executed this much later. Its response is lost. */
  readonly duplicateMs?: number;
}

/** How a process gets the responses to its ops. */
export interface GateListener {
  responses(connection: number, source: ResponseBytes, at: number, end: number): void;
  reject(connection: number, id: number, code: ErrorCode): void;
}

/** As with forwarded ops, responses are in a Buffer, whose `slice` does not copy, and are soon overwritten. */
const delivered = new ResponseBytes(new ArrayBuffer(65_536));
delivered.bytes = Buffer.from(delivered.bytes.buffer);

export class SlotGate {
  readonly clock: SteppedClock;
  fate: (op: Op) => Fate = () => ({ delayMs: 1 });
  /** Lets a test look at the slots before and after an op is decided. */
  around: (op: Op, decide: () => void) => void = (_, decide) => decide();
  /** Lets a test change a response on its way. */
  rewrite: (kind: number, response: Uint8Array) => void = () => {};
  /** By slot: its ops wait until this time. */
  readonly downUntil: Float64Array;
  /** By kind: the number of submitted ops that were executed. */
  readonly done = new Uint32Array(32);
  underWayMax = 0;
  requestTimeoutMs = 2_000;
  /** What the processes know of the cluster. */
  hasOlderProcess = false;
  readonly slots: number;
  readonly allSlots = new SlotSet();
  private readonly turn: Float64Array;
  /** By the id that the worker sees, because the ids of different processes collide. */
  private readonly awaited = new Map<number, (response: Uint8Array) => void>();
  private worker!: LocalWorker;
  private underWay = 0;
  private lastId = 0;

  constructor(clock: SteppedClock, slots = SLOTS) {
    this.clock = clock;
    this.slots = slots;
    for (let slot = 0; slot < slots; slot++) this.allSlots.add(slot);
    this.turn = new Float64Array(slots);
    this.downUntil = new Float64Array(slots);
  }

  /** Starts a worker on an empty shard, in place of any earlier one. */
  async start(): Promise<void> {
    const { clock, slots, requestTimeoutMs } = this;
    const stores = [await createShard('s0', this.turn.keys())];
    const onMessage = (message: WorkerMessage): void => this.receive(message);
    this.worker?.loop.kill();
    this.worker = new LocalWorker({ stores, slots, clock, requestTimeoutMs, onMessage });
    while (!this.worker.isServing) await clock.run(1);
  }

  /** Marks all rows as inherited from another owner. The worker keeps the rest of its memory. */
  pretendHandover(): void {
    for (const slot of this.worker.slots) slot.servedFrom = slot.counter;
  }

  slotOfKey(bytes: Uint8Array, keyAt = 0, keyLength = bytes.length): number {
    return hashOf(bytes, keyAt, keyLength) % this.slots;
  }

  submit(reused: Op, slot: number, listener: GateListener): void {
    const { clock } = this;
    reused.slot = slot;
    const op = copyOf(reused);
    const { connection, id, receivedAt } = op;
    const reject = (code: ErrorCode): void => listener.reject(connection, id, code);
    const fate = this.fate(op);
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

  /** Executes an op of somebody else at once, and ignores the response. */
  inject(original: Op, changes: Partial<Op> = {}): void {
    const slot = this.slotOfKey(original.bytes, original.keyAt, original.keyLength);
    this.worker.submit([
      Object.assign(copyOf(original), { id: 0, slot, receivedAt: this.clock.now() }, changes),
    ]);
  }

  get claims(): Row[] {
    return this.rows(RowKind.claim);
  }

  /** The stubs of sessions and of atomic batches. */
  get stubs(): Row[] {
    return [...this.rows(RowKind.stub), ...this.rows(RowKind.batch)];
  }

  get sessions(): Row[] {
    return this.rows(RowKind.session);
  }

  /** The claim or the session with this key. */
  find(key: string): Row | undefined {
    const bytes = Buffer.from(key);
    const slot = this.worker.slot(this.slotOfKey(bytes));
    return rowOf(slot, slot.find(bytes, 0, bytes.length, hashOf(bytes, 0, bytes.length) | 0));
  }

  stub(number: number, key: string): Row | undefined {
    const slot = this.worker.slot(number);
    return rowOf(slot, slot.findStub(Buffer.from(key, 'latin1'), 0, key.length));
  }

  private rows(kind: RowKind): Row[] {
    return this.worker.slots.flatMap((slot) =>
      slot
        .rows()
        .filter((row) => slot.kind(row) === kind)
        .map((row) => rowOf(slot, row)!),
    );
  }

  private arrive(op: Op, { delayMs, loseResponse, duplicateMs }: Fate, listener: GateListener): void {
    const { connection, id } = op;
    this.underWay--;
    if (duplicateMs !== undefined) this.clock.after(duplicateMs, () => this.execute(op));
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
    op.id = ++this.lastId;
    if (onResponse !== undefined) this.awaited.set(op.id, onResponse);
    this.done[op.kind]++;
    this.around(op, () => this.worker.submit([op]));
  }

  private receive(message: WorkerMessage): void {
    if (message.kind !== 'responses') return;
    forEachResponse(message, (_, { bytes, view }, at, end) => {
      const id = view.getUint32(at + RESPONSE_ID_AT, true);
      this.awaited.get(id)?.(bytes.slice(at, end));
      this.awaited.delete(id);
    });
    this.worker.loop.buffers.give(message.buffer);
  }
}

/** A snapshot of a claim, a session or a stub in the worker. */
export interface Row {
  readonly slot: number;
  readonly key: string;
  readonly token: string;
  readonly fencingToken: number;
  /** The latest expiry that may be reported. A claim that is bound to a stub has the stub's. */
  readonly promisedUntil: number;
  /** The claim belongs to an atomic batch that is not confirmed. */
  readonly isPending: boolean;
  /** Of a stub: the claims that are bound to it now. */
  claims(): Row[];
  /** Of a session: the slots that it has joined now, and whether each is active. */
  slots(): Map<number, boolean>;
}

function rowOf(slot: Slot, row: number): Row | undefined {
  if (row === 0) return undefined;
  return {
    slot: slot.number,
    key: latin1(slot.bytes, slot.keyAt(row), slot.keyLength(row)),
    token: latin1(slot.bytes, slot.tokenAt(row), slot.tokenLength(row)),
    fencingToken: slot.fencingToken(row),
    promisedUntil: slot.promisedUntil(row),
    isPending: slot.isPending(row),
    claims: () => boundRowsOf(slot, row).map((claim) => rowOf(slot, claim)!),
    slots: () =>
      new Map(
        [...slot.extras.sessionSlots.get(row)!].map(([of, state]) => [of, state === SessionSlot.active]),
      ),
  };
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
