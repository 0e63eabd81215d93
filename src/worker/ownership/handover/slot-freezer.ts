/**
 * Freezes slots that go to another term. It does so while a round is prepared
 * for sending, so that this round carries the last state of the slot.
 *
 *   served ──it fits in the commit──► frozen ──the commit is planned──► announced
 *
 * Announcing a slot does three things: it notifies the front that the worker has lost the slot, returns
 * the slot's undecided ops to the front, and arranges for waiters and watchers to get the response
 * `moving` once the round has succeeded.
 */
import type { AttachedClients } from '../../ops/attached-clients.ts';
import type { BouncedOps } from '../../ops/bounced-ops.ts';
import type { Round } from '../../ops/responses/round.ts';
import type { SlotRegistry } from '../../ops/slots/slot-registry.ts';
import type { UndecidedOps } from '../../ops/undecided-ops.ts';
import type { BackgroundBudget } from '../../shard/background-budget.ts';
import type { WorkerWith } from '../../shard/dependencies.ts';
import type { Leaving } from '../../term/checkpoints/checkpoints.ts';
import type { OwnedSlot } from '../../term/owned-slot.ts';
import type { ShardWith } from '../../term/shard-with.ts';
import type { Handovers } from './handovers.ts';
import type { ShardMoves } from './shard-moves.ts';

interface Shard extends ShardWith<'index' | 'ownedSlots' | 'living'> {
  readonly handovers: Handovers;
  readonly moves: ShardMoves;
  readonly undecided: UndecidedOps;
  readonly attached: Pick<AttachedClients, 'leave'>;
}

interface Host extends WorkerWith<'counters'> {
  readonly bounced: BouncedOps;
  readonly budget: Pick<BackgroundBudget, 'isAvailable'>;
  readonly slots: Pick<SlotRegistry, 'freeze'>;
}

export class SlotFreezer {
  private frozen: OwnedSlot[] = [];
  private readonly shard: Shard;
  private readonly host: Host;

  constructor(shard: Shard, host: Host) {
    this.shard = shard;
    this.host = host;
  }

  get isDue(): boolean {
    const { handovers, moves } = this.shard;
    return (handovers.isDue || moves.isDue) && (handovers.isUrgent || this.host.budget.isAvailable);
  }

  /** Freezes the next slot that is due to go to another term or shard, so that it accepts no more ops. */
  next(): Leaving | undefined {
    if (!this.isDue) return undefined;
    const { ownedSlots, handovers, living } = this.shard;
    for (let move = handovers.next(ownedSlots); move !== undefined; move = handovers.next(ownedSlots)) {
      const owned = ownedSlots.get(move.slot);
      if (owned !== undefined && living.has(move.next)) return { owned: this.freeze(owned), next: move.next };
      // Since the plan was made the slot has moved to another shard, or the term has ended.
      handovers.forget(move.slot);
    }
    const move = this.shard.moves.next();
    if (move === undefined) return undefined;
    return { owned: this.freeze(ownedSlots.get(move.slot)!), next: move.term, toShard: move.shard };
  }

  private freeze(owned: OwnedSlot): OwnedSlot {
    this.shard.ownedSlots.delete(owned.slot.number);
    this.frozen.push(owned);
    return owned;
  }

  /**
   * Call this once the commit of `round` is planned. That commit carries the last effects of the frozen
   * slots.
   */
  announce(round: Round, now: number): void {
    const { frozen, host, shard } = this;
    if (frozen.length === 0) return;
    this.frozen = [];
    host.counters.setSlotsOwned(shard.index, shard.ownedSlots.size);
    host.slots.freeze(shard.index, frozen);
    shard.attached.leave(frozen, round, now);
    host.bounced.sendUnserved(shard.undecided, shard.ownedSlots);
  }
}
