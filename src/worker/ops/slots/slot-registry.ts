/**
 * Which slots a worker has, and in which shard. The front learns of each change in a numbered announcement.
 *
 *   absent ──serve──► served ──freeze──► frozen ──forget──► absent
 *                       └───────────────────┴────dropTerm──► absent
 */
import type { Slot, TokenFloor } from '../../../lock/slot.ts';
import type { ContractViolation } from '../../shard/contract.ts';
import type { WorkerWith } from '../../shard/dependencies.ts';
import type { OwnedSlot } from '../../term/owned-slot.ts';
import type { ShardWith } from '../../term/shard-with.ts';
import type { Expiry, RowExpirer } from './expiry.ts';
import { NOT_SERVED, ServedSlots } from './served-slots.ts';
import { clockFloor } from './token-floor.ts';
import { TtlRestarts } from './ttl-restarts.ts';
import { UsageCounter } from './usage-counter.ts';
import { WideSessions } from './wide-sessions.ts';

export interface RegisteredShard
  extends RowExpirer, ShardWith<'store' | 'index' | 'currentTerm' | 'ownedSlots' | 'loseTerm'> {
  isArriving(slot: number): boolean;
}

type Host = WorkerWith<'slots' | 'clock' | 'counters' | 'emit' | 'requestTimeoutMs'>;

export class SlotRegistry {
  readonly served: ServedSlots;
  readonly restarts: TtlRestarts;
  readonly sessions: WideSessions;
  readonly usage = new UsageCounter();
  /** Number of the last announcement to the front. */
  announcements = 0;
  /** When a slot last arrived (monotonic ms). */
  servedAt = 0;
  private readonly dependencies: Host;
  private readonly shards: readonly RegisteredShard[];
  private readonly expiry: Expiry;
  private readonly tokenFloor: TokenFloor;
  /** Slots given to other terms, until the last responses about them are sent. */
  private readonly frozen = new Map<number, { readonly owned: OwnedSlot; readonly shard: RegisteredShard }>();
  /** The oldest announcement of lost slots after which ops may still be sent back; 0: none. */
  private unsettled = 0;
  /** The last announcement of lost slots. */
  private lastLoss = 0;

  constructor(dependencies: Host, shards: readonly RegisteredShard[], expiry: Expiry) {
    this.dependencies = dependencies;
    this.shards = shards;
    this.expiry = expiry;
    this.tokenFloor = clockFloor(dependencies);
    this.served = new ServedSlots(dependencies.slots);
    this.restarts = new TtlRestarts(expiry, dependencies.counters);
    this.sessions = new WideSessions(this, expiry, dependencies.requestTimeoutMs);
  }

  /** True while a slot that was given away still has responses in flight. Only `slotOf` finds such a slot. */
  get hasFrozenSlots(): boolean {
    return this.frozen.size > 0;
  }

  /**
   * Returns the slot that responses from this shard refer to, if the worker still has it.
   * If the slot was given away, responses in flight refer to its old state, even if the worker
   * already serves the slot again, possibly in another shard.
   */
  slotOf(slot: number, shard: number): Slot | undefined {
    if (this.frozen.size > 0) {
      const frozen = this.frozen.get(slot);
      if (frozen?.shard.index === shard) return frozen.owned.slot;
    }
    const owned = this.served.owned[slot];
    return this.served.shardOf(slot) === shard ? owned?.slot : undefined;
  }

  /** Whether the worker serves the slot, or holds its state during a move. */
  keeps(slot: number): boolean {
    if (this.served.owned[slot] !== undefined || this.frozen.has(slot)) return true;
    return this.shards.some((shard) => shard.isArriving(slot));
  }

  /** Starts serving these slots, and restarts their timers. */
  serve(shard: RegisteredShard, ownedSlots: readonly OwnedSlot[]): void {
    for (const { slot } of ownedSlots) {
      const before = this.served.shardOf(slot.number);
      // Another process has moved the slot, so this worker's term in the old shard is over, although it
      // hasn't noticed yet.
      if (before !== NOT_SERVED && before !== shard.index) this.shards[before].loseTerm();
    }
    const now = this.dependencies.clock.now();
    this.servedAt = now;
    const announcement = ++this.announcements;
    for (const owned of ownedSlots) {
      const { slot } = owned;
      this.served.add(owned, shard.index, announcement);
      slot.servedFrom = slot.counter;
      slot.skipped = 0;
      slot.awaitFloor(this.tokenFloor);
      slot.arena.deadlines = this.sessions.deadlines;
      this.expiry.add(owned, shard);
      this.restarts.add(slot, now);
    }
    this.usage.add(ownedSlots.map(({ slot }) => slot));
    this.restarts.sweep();
    const slots = Uint16Array.from(ownedSlots, (owned) => owned.slot.number);
    const term = shard.currentTerm!.id;
    this.dependencies.emit({ kind: 'owned', announcement, shard: shard.store.name, term, slots });
  }

  get needsSweep(): boolean {
    return this.restarts.isPending || this.usage.isPending;
  }

  /** Visits some of the rows that `serve` has left for later. */
  sweep(): void {
    this.restarts.sweep();
    this.usage.sweep();
  }

  /** These slots accept no more ops, but responses about them may still be in flight. */
  freeze(index: number, ownedSlots: readonly OwnedSlot[]): void {
    const shard = this.shards[index];
    for (const owned of ownedSlots) {
      this.frozen.set(owned.slot.number, { owned, shard });
      this.sessions.slotLeaves(owned.slot);
    }
    this.announceLoss(shard, shard.currentTerm!.id, ownedSlots);
  }

  /** The last responses about a frozen slot were sent, so its memory can be freed. */
  forget(owned: OwnedSlot): void {
    if (this.frozen.get(owned.slot.number)?.owned === owned) this.frozen.delete(owned.slot.number);
    owned.slot.claims.dispose();
  }

  loseTerm(shard: number, violation: ContractViolation): void {
    this.shards[shard].loseTerm(violation);
  }

  dropTerm(shard: RegisteredShard, term: string): void {
    for (const [slot, { shard: of }] of this.frozen) if (of === shard) this.frozen.delete(slot);
    this.sessions.termEnded(shard.index);
    this.announceLoss(shard, term, [...shard.ownedSlots.values()]);
  }

  /** Call after a batch that the front routed when it knew the announcements up to `seen`. */
  batchDone(seen: number): void {
    if (this.unsettled === 0 || seen < this.unsettled) return;
    this.dependencies.emit({ kind: 'returnsDone', announcement: seen });
    this.unsettled = this.lastLoss > seen ? seen + 1 : 0;
  }

  private announceLoss(shard: RegisteredShard, term: string, ownedSlots: readonly OwnedSlot[]): void {
    for (const owned of ownedSlots) {
      this.served.remove(owned.slot.number);
      this.expiry.remove(owned.slot);
      this.restarts.remove(owned.slot);
    }
    this.usage.remove(ownedSlots.map(({ slot }) => slot));
    const announcement = ++this.announcements;
    this.lastLoss = announcement;
    if (this.unsettled === 0) this.unsettled = announcement;
    const slots = Uint16Array.from(ownedSlots, (owned) => owned.slot.number);
    this.dependencies.emit({ kind: 'lost', announcement, shard: shard.store.name, term, slots });
  }
}
