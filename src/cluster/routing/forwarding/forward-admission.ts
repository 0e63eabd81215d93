/**
 * Admits ops that other processes forwarded to this one. Such an op goes to the
 * worker that serves its slot under the term that the sender named, or back to
 * the sender with `not_owner`. It is never forwarded a second time.
 */
import type { Collector } from '../../../worker/channel/pool/collector.ts';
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

  /** @param onWaitingSlots called when the set of slots with waiting ops changes */
  constructor(collector: Collector, ownership: SlotOwnership, onWaitingSlots: () => void) {
    this.collector = collector;
    this.ownership = ownership;
    this.waiting = new InboundForwards(onWaitingSlots);
  }

  /**
   * Admits an op that was sent to `term`. Returns false if this process neither serves the slot under
   * that term nor is about to; the op then had no effect. Otherwise the op will get a response, which
   * may be `notOwner` once older ops have been returned.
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

  /** Queues an op that a worker sent back. */
  returned(op: Op): void {
    if (!this.waiting.returned(op)) this.rejecter.reject(op.connection, op.id, 'overloaded');
  }

  /** A worker lost the slot: the ops that wait for it go back to their senders. */
  slotLost(slot: number): void {
    this.waiting.outdate(slot);
  }

  /** Sends as many of the slot's waiting ops as possible to its worker, or back to their senders. */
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

  renewingSlots(): number[] {
    return this.waiting.renewingSlots();
  }

  /** Removes the ops that were received before `before` and passes them to `give`. Returns their slots. */
  expire(before: number, give: (op: Op) => void): number[] {
    return this.waiting.expire(before, give);
  }

  /** Drops the waits and watches of a connection that closed; returns their slots. */
  dropOf(connection: number): number[] {
    return this.waiting.dropOf(connection);
  }

  /** Stops admitting ops, because this process is about to end its terms. */
  close(): void {
    this.isClosed = true;
  }

  /**
   * No older op can be returned any more, so rejections are sent immediately. This call is needed
   * because a stopping worker never reports that it has returned all ops.
   */
  drained(): void {
    this.isDrained = true;
  }

  /** A page of a listing goes to the worker of the term, whatever slots that worker serves. */
  private submitList(op: Op, term: string): boolean {
    const own = this.ownership.map.own(term);
    if (own?.info === undefined) return false;
    op.queriedShard = own.shard;
    this.collector.add(own.info.worker, op);
    return true;
  }

  private sendToWorker(op: Op): boolean {
    const worker = this.ownership.workerOf(op.slot);
    if (worker === NOBODY || !this.ownership.isSettled(op.slot)) return false;
    this.collector.add(worker, op);
    return true;
  }

  /** Whether a worker serves the slot, or may soon, under the term that the waiting ops were sent to. */
  private canStillBeServed(slot: number): boolean {
    const term = this.waiting.termOf(slot) ?? '';
    const serving = this.ownership.servingTerm(slot);
    if (serving !== undefined) return serving === term;
    return !this.isClosed && !this.ownership.isElsewhere(slot) && this.ownership.mayServeSoon(slot, term);
  }
}
