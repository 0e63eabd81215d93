/**
 * Routes the ops of this process's own clients: to the worker or the process that
 * owns the slot. An op waits while its slot has no owner, and while older ops of
 * the slot are on their way back from one that lost it. Those go first: otherwise
 * requests of one client could overtake each other. It also waits while its TTL has yet
 * to be noted in the shards.
 */
import type { Collector } from '../../worker/pool/collector.ts';
import type { Clock, Timer } from '../../platform/clock.ts';
import { type Op, OpFlag } from '../../platform/op.ts';
import type { TermInfo } from '../../worker/channel/messages.ts';
import { ForwardCleanup } from './forwarding/forward-cleanup.ts';
import { NO_FORWARDER } from './forwarding/forwarder.ts';
import { NOBODY } from './local-ownership.ts';
import { LongTtls } from '../longest-ttl/gate.ts';
import { OpenForwards } from './forwarding/open-forwards.ts';
import type { Term } from './owner-map.ts';
import { NO_REJECTER } from './rejecter.ts';
import type { SlotOwnership } from './slot-ownership.ts';
import { UnroutedOps } from './unrouted-ops.ts';

export class ClientRouter {
  rejecter = NO_REJECTER;
  forwarder = NO_FORWARDER;
  readonly longTtls = new LongTtls();
  private readonly collector: Collector;
  private readonly ownership: SlotOwnership;
  private readonly clock: Clock;
  private readonly forwards: OpenForwards;
  private readonly cleanup: ForwardCleanup;
  private readonly waiting: UnroutedOps;
  private readonly onRetry: (slot: number) => void;
  private retryTimer: Timer | undefined;

  /**
   * @param onWaitingSlots called when ops begin to wait for a slot, or no longer do
   * @param onRetry called when an owner that refused ops of the slot may be asked again
   */
  constructor(
    collector: Collector,
    ownership: SlotOwnership,
    settings: { readonly slots: number; readonly clock: Clock },
    onWaitingSlots: () => void,
    onRetry: (slot: number) => void,
  ) {
    this.collector = collector;
    this.ownership = ownership;
    this.clock = settings.clock;
    this.onRetry = onRetry;
    this.forwards = new OpenForwards(settings.slots);
    this.cleanup = new ForwardCleanup(this.clock, ownership.map, this.forwards, () => this.forwarder);
    this.waiting = new UnroutedOps(onWaitingSlots);
  }

  /** Sends the op to the owner of its slot, or keeps it until that is possible. */
  route(op: Op): void {
    if ((this.waiting.has(op.slot) || !this.send(op)) && !this.waiting.add(op)) this.rejectOverloaded(op);
  }

  /** Keeps an op that a worker sent back. */
  returned(op: Op): void {
    if (!this.waiting.addReturned(op)) this.rejectOverloaded(op);
  }

  /** Sends the ops that wait for the slot, as far as possible now. */
  sendWaiting(slot: number): void {
    const { waiting, rejecter } = this;
    for (let op = waiting.peek(slot); op !== undefined; op = waiting.peek(slot)) {
      if (op.isWaitOrWatch && rejecter.isCancelled(op.connection, op.id))
        rejecter.reject(op.connection, op.id, 'moving');
      else if (!this.send(op)) break;
      waiting.drop(slot);
    }
  }

  /** Ops wait for the slot, or are in flight to another process. */
  isBusy(slot: number): boolean {
    return this.waiting.has(slot) || this.forwards.isOpen(slot);
  }

  /** The slots that ops wait for. */
  waitingSlots(): IterableIterator<number> {
    return this.waiting.slots();
  }

  /** Hands over the ops that were received before `before`; returns their slots. */
  expire(before: number, give: (op: Op) => void): number[] {
    return this.waiting.expire(before, give);
  }

  /** A worker has noted a TTL, or could not. Returns the slots whose ops may go on. */
  noted(ttlMs: number): readonly number[] {
    const { longTtls, waiting, rejecter } = this;
    if (longTtls.noted(ttlMs)) return [...waiting.slots()];
    return waiting.remove(
      (op) => longTtls.isTooLong(op),
      (op) => rejecter.reject(op.connection, op.id, 'shard_unavailable'),
    );
  }

  // ---- forwards

  /** A forward of the slot was answered or given up. True: it was the last one in flight. */
  forwardDone(slot: number): boolean {
    return this.forwards.done(slot);
  }

  /** Keeps a forward that the other process refused with `not_owner`; `forwardDone` follows. */
  forwardReturned(op: Op): void {
    const { slot } = op;
    op.flags &= ~OpFlag.forwarded;
    this.returned(op);
    const term = this.forwards.returned(slot);
    // The map still names the term that refused: the map or the owner is a little behind.
    if (this.ownership.map.remote(slot)?.id === term) {
      this.forwards.backOff(slot, this.clock.now());
      this.retryLater();
    }
  }

  /** The records name another owner than `before`. */
  ownerChanged(slot: number, before: Term | undefined): void {
    if (before !== undefined) this.cleanup.slotMoved(slot, before);
    this.forwards.resetBackOff(slot);
  }

  /** Ends the waits and watches of all slots since the last call that `ownerChanged` named. */
  endMoved(): void {
    this.cleanup.endMoved();
  }

  termEnded(term: TermInfo): void {
    this.cleanup.termEnded(term);
  }

  /** Hands the op to the owner of its slot; false: it has to wait. */
  private send(op: Op): boolean {
    const { slot } = op;
    const { ownership } = this;
    if (!ownership.isSettled(slot)) return false;
    const worker = ownership.workerOf(slot);
    if (worker !== NOBODY) {
      if (this.forwards.isOpen(slot) || this.longTtls.holdBack(op)) return false;
      this.collector.add(worker, op);
      return true;
    }
    const term = ownership.map.remote(slot);
    if (term === undefined || !this.forwards.mayGoTo(slot, term.id)) return false;
    if (this.longTtls.holdBack(op)) return false;
    const outcome = this.forwarder.forward(term, op);
    if (outcome === 'taken') this.forwards.begin(slot, term.id);
    else if (outcome === 'full') this.rejectOverloaded(op);
    return outcome !== 'noLink';
  }

  private rejectOverloaded(op: Op): void {
    this.rejecter.reject(op.connection, op.id, 'overloaded');
  }

  private retryLater(): void {
    const at = this.forwards.nextRetryAt;
    if (this.retryTimer !== undefined || at === Infinity) return;
    this.retryTimer = this.clock.after(Math.max(0, at - this.clock.now()), () => {
      this.retryTimer = undefined;
      for (const slot of this.forwards.takeDue(this.clock.now())) this.onRetry(slot);
      this.retryLater();
    });
  }
}
