/**
 * Routes the ops of this process's own clients to the worker or process that owns the slot.
 *
 * An op waits while its slot has no owner, and while older ops for the slot are being returned by a
 * previous owner. The older ops go first, or else one client's requests could be reordered. An op also
 * waits until its TTL has been recorded in the shards.
 */
import type { Collector } from '../../worker/channel/pool/collector.ts';
import type { Clock, Timer } from '../../platform/clock.ts';
import type { ErrorCode } from '../../platform/errors.ts';
import { type Op, OpFlag } from '../../platform/op.ts';
import type { TermInfo } from '../../worker/channel/messages.ts';
import { ForwardCleanup } from './forwarding/forward-cleanup.ts';
import { NO_FORWARDER } from './forwarding/forwarder.ts';
import { NOBODY } from './local-ownership.ts';
import { TtlGate } from './ttl-gate.ts';
import { OpenForwards } from './forwarding/open-forwards.ts';
import { ReturnOrder } from './forwarding/return-order.ts';
import type { Term } from './owner-map.ts';
import { NO_REJECTER } from './rejecter.ts';
import type { SlotOwnership } from './slot-ownership.ts';
import { UnroutedOps } from './unrouted-ops.ts';

export class ClientRouter {
  rejecter = NO_REJECTER;
  forwarder = NO_FORWARDER;
  readonly ttlGate = new TtlGate();
  private readonly collector: Collector;
  private readonly ownership: SlotOwnership;
  private readonly clock: Clock;
  private readonly forwards: OpenForwards;
  private readonly returnOrder = new ReturnOrder();
  private readonly cleanup: ForwardCleanup;
  private readonly waiting: UnroutedOps;
  private readonly reject: (op: Op, code: ErrorCode) => void;
  private readonly onRetry: (slot: number) => void;
  private retryTimer: Timer | undefined;

  /**
   * @param reject responds with an error, and counts it
   * @param onWaitingSlots called when the set of slots with waiting ops changes
   * @param onRetry called when the slot's ops may be sent again to an owner that rejected them
   */
  constructor(
    collector: Collector,
    ownership: SlotOwnership,
    settings: { readonly slots: number; readonly clock: Clock },
    reject: (op: Op, code: ErrorCode) => void,
    onWaitingSlots: () => void,
    onRetry: (slot: number) => void,
  ) {
    this.collector = collector;
    this.ownership = ownership;
    this.clock = settings.clock;
    this.reject = reject;
    this.onRetry = onRetry;
    this.forwards = new OpenForwards(settings.slots);
    this.cleanup = new ForwardCleanup(this.clock, ownership.map, this.forwards, () => this.forwarder);
    this.waiting = new UnroutedOps(onWaitingSlots);
  }

  /** Sends the op to the owner of its slot, or queues it until that is possible. */
  route(op: Op): void {
    if ((this.waiting.has(op.slot) || !this.send(op)) && !this.waiting.add(op)) this.reject(op, 'overloaded');
  }

  /** Queues an op that a worker sent back. */
  returned(op: Op): void {
    if (!this.waiting.addReturned(op)) this.reject(op, 'overloaded');
  }

  /** Sends as many of the slot's waiting ops as can be sent now. */
  sendWaiting(slot: number): void {
    const { waiting, rejecter } = this;
    if (!waiting.has(slot)) return;
    for (let op = waiting.peek(slot); op !== undefined; op = waiting.peek(slot)) {
      if (op.isWaitOrWatch && rejecter.isCancelled(op.connection, op.id))
        rejecter.reject(op.connection, op.id, 'moving');
      else if (!this.send(op)) break;
      waiting.drop(slot);
    }
  }

  /** Whether any op is waiting for the slot or is in flight to another process. */
  isBusy(slot: number): boolean {
    return this.waiting.has(slot) || this.forwards.isOpen(slot);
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

  /** Removes the waiting ops that `which` selects and passes them to `give`. Returns their slots. */
  remove(which: (op: Op) => boolean, give: (op: Op) => void): number[] {
    return this.waiting.remove(which, give);
  }

  /** A worker has recorded a TTL, or failed to. Returns the slots whose ops can proceed. */
  ttlRecorded(ttlMs: number): readonly number[] {
    const { ttlGate, waiting } = this;
    if (ttlGate.ttlRecorded(ttlMs)) return [...waiting.slots()];
    return waiting.remove(
      (op) => ttlGate.isTooLong(op),
      (op) => this.reject(op, 'shard_unavailable'),
    );
  }

  // ---- forwards

  /** A forward for the slot completed or was abandoned. Returns whether it was the last one in flight. */
  forwardDone(slot: number): boolean {
    const isLast = this.forwards.done(slot);
    if (isLast) this.returnOrder.restore(slot, this.waiting);
    return isLast;
  }

  /** Queues a forward that the other process rejected with `not_owner`. `forwardDone` follows. */
  forwardReturned(op: Op, sequence: number): void {
    const { slot } = op;
    op.flags &= ~OpFlag.forwarded;
    this.returnOrder.returned(op, sequence);
    this.returned(op);
    const term = this.forwards.returned(slot);
    // The map still shows the term that rejected the op, so either the map or the owner is slightly
    // behind.
    if (this.ownership.map.remote(slot)?.id === term) {
      this.forwards.backOff(slot, this.clock.now());
      this.retryLater();
    }
  }

  /** The slot's record now names a different owner than `before`. */
  ownerChanged(slot: number, before: Term | undefined): void {
    if (before !== undefined) this.cleanup.slotMoved(slot, before);
    this.forwards.resetBackOff(slot);
  }

  /** Ends the waits and watches of all slots that were passed to `ownerChanged` since the last call. */
  endMoved(): void {
    this.cleanup.endMoved();
  }

  termEnded(term: TermInfo): void {
    this.cleanup.termEnded(term);
  }

  /** Sends the op to the owner of its slot. Returns false if the op has to wait. */
  private send(op: Op): boolean {
    const { slot } = op;
    const { ownership } = this;
    if (!ownership.isSettled(slot)) return false;
    const worker = ownership.workerOf(slot);
    if (worker !== NOBODY) {
      if (this.forwards.isOpen(slot) || this.ttlGate.holdBack(op)) return false;
      this.collector.add(worker, op);
      return true;
    }
    const term = ownership.map.remote(slot);
    if (term === undefined || !this.forwards.mayGoTo(slot, term.id)) return false;
    if (this.ttlGate.holdBack(op)) return false;
    const outcome = this.forwarder.forward(term, op);
    if (outcome === 'taken') this.forwards.begin(slot, term.id);
    else if (outcome === 'full') this.reject(op, 'overloaded');
    return outcome !== 'noLink';
  }

  private retryLater(): void {
    if (this.retryTimer !== undefined) return;
    const at = this.forwards.nextRetryAt;
    if (at === Infinity) return;
    this.retryTimer = this.clock.after(Math.max(0, at - this.clock.now()), () => {
      this.retryTimer = undefined;
      for (const slot of this.forwards.takeDue(this.clock.now())) this.onRetry(slot);
      this.retryLater();
    });
  }
}
