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
import type { TermRecord } from '../../storage/slots/records.ts';
import { recordsTtls } from '../../storage/slots/longest-ttl.ts';
import type { Leaving } from '../maintenance/checkpoints.ts';
import type { Handovers } from './handovers.ts';
import type { ShardMoves } from './shard-moves.ts';
import type { OwnedSlot, ServingShard } from '../ownership/owned-slot.ts';
import type { WorkerHost } from '../worker-host.ts';
import type { UndecidedOps } from '../undecided-ops.ts';
import type { Round } from '../responses/round.ts';
import type { AttachedClients } from '../attached-clients.ts';

interface Freezable extends ServingShard {
  readonly index: number;
  readonly ownedSlots: Map<number, OwnedSlot>;
  readonly handovers: Handovers;
  readonly moves: ShardMoves;
  readonly living: ReadonlyMap<string, TermRecord>;
}

export class SlotFreezer {
  private frozen: OwnedSlot[] = [];
  private readonly shard: Freezable;
  private readonly host: WorkerHost;
  private readonly undecided: UndecidedOps;
  private readonly attached: AttachedClients;

  constructor(shard: Freezable, host: WorkerHost, undecided: UndecidedOps, attached: AttachedClients) {
    this.shard = shard;
    this.host = host;
    this.undecided = undecided;
    this.attached = attached;
  }

  /** Freezes the next slot that is due to go to another term or shard, so that it accepts no more ops. */
  next(): Leaving | undefined {
    const { ownedSlots, handovers, moves, living } = this.shard;
    const mayLeave = (slot: number): boolean => ownedSlots.get(slot)?.lacksRecord !== true;
    for (let move = handovers.next(mayLeave); move !== undefined; move = handovers.next(mayLeave)) {
      const owned = ownedSlots.get(move.slot);
      const term = living.get(move.next);
      if (owned !== undefined && term !== undefined) {
        const notesTtls = recordsTtls(term) ? move.next : undefined;
        return { owned: this.freeze(owned), next: move.next, notesTtls };
      }
      // Since the plan was made the slot has moved to another shard, or the term has ended.
      handovers.forget(move.slot);
    }
    const move = moves.next();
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
    const { frozen, host, shard, undecided } = this;
    if (frozen.length === 0) return;
    this.frozen = [];
    host.counters.setSlotsOwned(shard.index, shard.ownedSlots.size);
    host.freeze(shard, frozen);
    for (const owned of frozen) this.attached.leave(owned, round, now);
    undecided.takeMatching(
      (op) => !shard.ownedSlots.has(op.slot),
      (op) => host.bounceOne(op),
    );
    host.flushBounced();
  }
}
