/**
 * Admits ops that other processes forwarded to this one. Such an op goes to the
 * worker that serves its slot under the term that the sender named, or back to
 * the sender with `not_owner`. It is never forwarded a second time.
 */
import type { Collector } from '../../../worker/pool/collector.ts';
import { Kind, type Op, OpFlag } from '../../../platform/op.ts';
import { InboundForwards } from './inbound-forwards.ts';
import { NOBODY } from '../local-ownership.ts';
import { NO_REJECTER } from '../rejecter.ts';
import type { SlotOwnership } from '../slot-ownership.ts';

export class ForwardAdmission {
  rejecter = NO_REJECTER;
  private readonly collector: Collector;
  private readonly ownership: SlotOwnership;
  private readonly waiting: InboundForwards;
  private isClosed = false;
  private isDrained = false;
  private readonly rejectNotOwner = (op: Op): void => this.rejecter.notOwner(op);

  /** @param onWaitingSlots called when ops begin to wait for a slot, or no longer do */
  constructor(collector: Collector, ownership: SlotOwnership, onWaitingSlots: () => void) {
    this.collector = collector;
    this.ownership = ownership;
    this.waiting = new InboundForwards(onWaitingSlots);
  }

  /**
   * Takes an op that was sent to `term`. False: this process neither serves the
   * slot under that term nor is about to, and the op had no effect. True: the op
   * will be answered, perhaps with `notOwner` after older ops.
   *
   * @param readyWorker the worker that ops of the slot can go to without waiting, or NOBODY
   */
  submit(op: Op, term: string, readyWorker: number): boolean {
    if (this.isDrained) return false;
    op.flags |= OpFlag.forwarded;
    if (op.kind === Kind.list) return this.submitList(op, term);
    const { slot } = op;
    const { ownership, waiting } = this;
    const isServed = ownership.servingTerm(slot) === term && !this.isClosed;
    if (isServed && readyWorker !== NOBODY) {
      this.collector.add(readyWorker, op);
      return true;
    }
    const mayBeServed = isServed || (!this.isClosed && ownership.mayServeSoon(slot, term));
    if (!waiting.has(slot) && ownership.isSettled(slot)) {
      if (!mayBeServed) return false;
      if (isServed && this.sendToWorker(op)) return true;
    }
    if (!waiting.wait(op, term)) this.rejecter.reject(op.connection, op.id, 'overloaded');
    else if (!mayBeServed) waiting.outdate(slot);
    return true;
  }

  /** Keeps an op that a worker sent back. */
  returned(op: Op): void {
    if (!this.waiting.returned(op)) this.rejecter.reject(op.connection, op.id, 'overloaded');
  }

  /** A worker lost the slot: the ops that wait for it go back to their senders. */
  slotLost(slot: number): void {
    this.waiting.outdate(slot);
  }

  /** Sends the ops that wait for the slot to its worker or back to their senders, as far as possible now. */
  sendWaiting(slot: number): void {
    const { ownership, waiting } = this;
    if (!waiting.has(slot)) return;
    if (!this.canStillBeServed(slot)) waiting.outdate(slot);
    if (!ownership.isSettled(slot)) return;
    if (waiting.isOutdated(slot)) return waiting.release(slot, this.rejectNotOwner);
    for (let op = waiting.peek(slot); op !== undefined; op = waiting.peek(slot)) {
      if (!this.sendToWorker(op)) break;
      waiting.drop(slot);
    }
  }

  isWaiting(slot: number): boolean {
    return this.waiting.has(slot);
  }

  /** The slots that ops wait for. */
  waitingSlots(): IterableIterator<number> {
    return this.waiting.slots();
  }

  /** Hands over the ops that were received before `before`; returns their slots. */
  expire(before: number, give: (op: Op) => void): number[] {
    return this.waiting.expire(before, give);
  }

  /** Drops the waits and watches of a connection that closed; returns their slots. */
  dropOf(connection: number): number[] {
    return this.waiting.dropOf(connection);
  }

  /** Admits no more ops: this process is about to give up its terms. */
  close(): void {
    this.isClosed = true;
  }

  /**
   * No older op can come back any more, so rejections wait for nothing. A worker that stops never
   * says that it has sent everything back.
   */
  drained(): void {
    this.isDrained = true;
  }

  /** A page of a listing goes to the worker of the term, whatever slots that worker serves. */
  private submitList(op: Op, term: string): boolean {
    const own = this.ownership.map.own(term);
    if (own?.info === undefined) return false;
    op.hash = own.shard;
    this.collector.add(own.info.worker, op);
    return true;
  }

  private sendToWorker(op: Op): boolean {
    const worker = this.ownership.workerOf(op.slot);
    if (worker === NOBODY || !this.ownership.isSettled(op.slot)) return false;
    this.collector.add(worker, op);
    return true;
  }

  /** A worker serves the slot under the term that the waiting ops were sent to, or may do so soon. */
  private canStillBeServed(slot: number): boolean {
    const term = this.waiting.termOf(slot) ?? '';
    const serving = this.ownership.servingTerm(slot);
    if (serving !== undefined) return serving === term;
    return !this.isClosed && !this.ownership.isElsewhere(slot) && this.ownership.mayServeSoon(slot, term);
  }
}
