/**
 * Ops that can't be sent anywhere yet, for example because their slot has no owner. They wait in order
 * until they can be sent or time out. They have had no effect, so rejecting them is safe.
 *
 * Each slot has two queues. Ops that a worker or another process sent back are
 * older than the ops that already wait here, so they go first, in the order in
 * which they came back unless they are sorted (forwarding/return-order.ts).
 */
import { BatchBytes, readRecord, recordBytes, writeRecord } from '../../worker/channel/op-record.ts';
import { LIMITS } from '../../platform/limits.ts';
import { boundFor, isRenewal, Op } from '../../platform/op.ts';

const FIRST_BYTES = 1_024;
/** Bytes of all records in one UnroutedOps. */
const BYTES_MAX = 64 * 1024 * 1024;

/** Gets an op that is valid only during the call. */
type Give = (op: Op) => void;

const always = (): boolean => true;
const ignore = (): void => {};

/** Op records in the order in which they were added. */
class Fifo {
  /** Set if the ops are not ordered by time of receipt, so that the oldest may be anywhere in the queue. */
  isUnsorted = false;
  private batch = new BatchBytes(new ArrayBuffer(FIRST_BYTES));
  /** Offset of the first record. */
  private at = 0;
  private lastReceivedAt = -Infinity;

  get empty(): boolean {
    return this.at === this.batch.length;
  }

  add(op: Op, size: number): void {
    if (this.batch.length + size > this.batch.bytes.length) this.ensureCapacity(size);
    writeRecord(this.batch, op);
    if (op.receivedAt < this.lastReceivedAt) this.isUnsorted = true;
    this.lastReceivedAt = op.receivedAt;
  }

  /** Points `op` at the first record. */
  peek(op: Op): void {
    readRecord(this.batch, this.at, op);
  }

  /** Removes the first record; returns its size in bytes. */
  drop(): number {
    const size = this.batch.view.getUint16(this.at, true);
    this.at += size;
    return size;
  }

  /** Removes the ops that `which` selects and passes them to `give`, in order. */
  remove(op: Op, which: (op: Op) => boolean, give: Give): void {
    const { batch } = this;
    let to = this.at;
    for (let at = this.at; at < batch.length;) {
      const next = readRecord(batch, at, op);
      if (which(op)) give(op);
      else {
        batch.bytes.copyWithin(to, at, next);
        to += next - at;
      }
      at = next;
    }
    batch.length = to;
  }

  /** Sorts the records by `rankOf`. Those of equal rank keep their order. */
  sort(op: Op, rankOf: (op: Op) => number): void {
    const { batch } = this;
    const records: { bytes: Uint8Array; rank: number }[] = [];
    for (let at = this.at; at < batch.length;) {
      const next = readRecord(batch, at, op);
      records.push({ bytes: batch.bytes.slice(at, next), rank: rankOf(op) });
      at = next;
    }
    let to = this.at;
    for (const { bytes } of records.sort((a, b) => a.rank - b.rank)) {
      batch.bytes.set(bytes, to);
      to += bytes.length;
    }
    this.isUnsorted = true;
  }

  /** Reclaims the space of removed records, or doubles the buffer. */
  private ensureCapacity(size: number): void {
    const { batch, at } = this;
    const left = batch.length - at;
    const target =
      left + size <= batch.bytes.length / 2
        ? batch
        : new BatchBytes(new ArrayBuffer(Math.max(batch.bytes.length * 2, left + size)));
    target.bytes.set(batch.bytes.subarray(at, batch.length));
    target.length = left;
    this.batch = target;
    this.at = 0;
  }
}

/** The ops of one slot. */
interface SlotQueue {
  /** Ops that were sent back; they go first. */
  returned: Fifo | undefined;
  readonly fresh: Fifo;
  /** A renewal has been among them. */
  hasRenewal: boolean;
}

export class UnroutedOps {
  count = 0;
  private bytes = 0;
  private readonly queues = new Map<number, SlotQueue>();
  private readonly op = new Op();
  private readonly onSlotsChanged: () => void;

  /** @param onSlotsChanged called when the set of slots with waiting ops or renewals changes */
  constructor(onSlotsChanged: () => void) {
    this.onSlotsChanged = onSlotsChanged;
  }

  /** The slots that ops wait for. */
  slots(): IterableIterator<number> {
    return this.queues.keys();
  }

  /** The slots that renewals wait for. */
  renewingSlots(): number[] {
    return [...this.queues].filter(([, { hasRenewal }]) => hasRenewal).map(([slot]) => slot);
  }

  has(slot: number): boolean {
    return this.queues.size > 0 && this.queues.has(slot);
  }

  /** Returns false if the queue is full. */
  add(op: Op): boolean {
    return this.addTo(op, false);
  }

  /** Adds an op that a worker or another process sent back. Returns false if the queue is full. */
  addReturned(op: Op): boolean {
    return this.addTo(op, true);
  }

  /** Sorts the ops of `slot` that were sent back, lowest rank first. */
  sortReturned(slot: number, rankOf: (op: Op) => number): void {
    this.queues.get(slot)?.returned?.sort(this.op, rankOf);
  }

  /** The next op of `slot`; valid until the next call. */
  peek(slot: number): Op | undefined {
    const queue = this.queues.get(slot);
    if (queue === undefined) return undefined;
    firstOf(queue).peek(this.op);
    return this.op;
  }

  /** Removes the op that `peek` returns. */
  drop(slot: number): void {
    const queue = this.queues.get(slot)!;
    this.bytes -= firstOf(queue).drop();
    this.count--;
    this.removeIfEmpty(slot, queue);
  }

  /** Removes all ops of `slot` and passes them to `give`, in order. */
  release(slot: number, give: Give): void {
    const queue = this.queues.get(slot);
    if (queue === undefined) return;
    this.removeFrom(queue.returned, always, give);
    this.removeFrom(queue.fresh, always, give);
    this.removeIfEmpty(slot, queue);
  }

  /** Removes the ops that were received before `before` and passes them to `give`. Returns their slots. */
  expire(before: number, give: Give): number[] {
    const slots: number[] = [];
    const late = (op: Op): boolean => op.receivedAt < before;
    for (const [slot, queue] of this.queues) {
      const { count } = this;
      this.expireFrom(queue.returned, late, give);
      this.expireFrom(queue.fresh, late, give);
      if (this.count === count) continue;
      slots.push(slot);
      this.removeIfEmpty(slot, queue);
    }
    return slots;
  }

  /** Drops the waits and watches of a connection that closed; returns their slots. */
  dropOf(connection: number): number[] {
    return this.remove((op) => op.connection === connection && op.isWaitOrWatch, ignore);
  }

  /**
   * Removes the ops that `which` selects and passes them to `give`, in order per slot. Returns their
   * slots.
   */
  remove(which: (op: Op) => boolean, give: Give): number[] {
    const slots: number[] = [];
    for (const [slot, queue] of this.queues) {
      const { count } = this;
      this.removeFrom(queue.returned, which, give);
      this.removeFrom(queue.fresh, which, give);
      if (this.count === count) continue;
      slots.push(slot);
      this.removeIfEmpty(slot, queue);
    }
    return slots;
  }

  private addTo(op: Op, returned: boolean): boolean {
    const size = recordBytes(op);
    const { kind } = op;
    if (this.count >= boundFor(kind, LIMITS.waitingOpsMax) || this.bytes + size > boundFor(kind, BYTES_MAX))
      return false;
    let queue = this.queues.get(op.slot);
    if (queue === undefined) {
      queue = { returned: undefined, fresh: new Fifo(), hasRenewal: false };
      this.queues.set(op.slot, queue);
      this.onSlotsChanged();
    }
    if (!queue.hasRenewal && isRenewal(op.kind)) {
      queue.hasRenewal = true;
      this.onSlotsChanged();
    }
    const fifo = returned ? (queue.returned ??= new Fifo()) : queue.fresh;
    fifo.add(op, size);
    this.count++;
    this.bytes += size;
    return true;
  }

  /** In a sorted queue all late ops are at the front. */
  private expireFrom(fifo: Fifo | undefined, late: (op: Op) => boolean, give: Give): void {
    if (fifo === undefined) return;
    if (fifo.isUnsorted) return this.removeFrom(fifo, late, give);
    while (!fifo.empty) {
      fifo.peek(this.op);
      if (!late(this.op)) return;
      give(this.op);
      this.bytes -= fifo.drop();
      this.count--;
    }
  }

  private removeFrom(fifo: Fifo | undefined, which: (op: Op) => boolean, give: Give): void {
    fifo?.remove(this.op, which, (op) => {
      this.count--;
      this.bytes -= recordBytes(op);
      give(op);
    });
  }

  private removeIfEmpty(slot: number, queue: SlotQueue): void {
    if (queue.returned?.empty === true) queue.returned = undefined;
    if (queue.returned !== undefined || !queue.fresh.empty) return;
    this.queues.delete(slot);
    this.onSlotsChanged();
  }
}

function firstOf(queue: SlotQueue): Fifo {
  return queue.returned ?? queue.fresh;
}
