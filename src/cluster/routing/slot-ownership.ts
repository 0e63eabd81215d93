/**
 * Follows who owns each slot. It has two sources:
 *
 *   workers of this process   announce each slot that they serve or lose;
 *                             exact (local-ownership.ts)
 *   records in the shards     name the owning term, of any process;
 *                             may be stale (owner-map.ts)
 */
import type { ErrorCode } from '../../platform/errors.ts';
import type { WorkerOwners, WorkerOwnership, WorkerTerms, TermInfo } from '../../worker/channel/messages.ts';
import { LocalOwnership, NOBODY } from './local-ownership.ts';
import { OwnerMap, type Term } from './owner-map.ts';
import { type OwnerShare, sharesOf } from './owner-shares.ts';

export class SlotOwnership {
  /** The owners according to the records in the shards. */
  readonly map: OwnerMap;
  /** Living processes that this one can't connect to. */
  unreachable: readonly string[] = [];
  private readonly slots: number;
  private readonly shards: readonly string[];
  private readonly local: LocalOwnership;

  /** @param process this process's id */
  constructor(slots: number, shards: readonly string[], process: string) {
    this.slots = slots;
    this.shards = shards;
    this.map = new OwnerMap(slots, shards, process);
    this.local = new LocalOwnership(slots);
  }

  // ---- updates

  /** A worker has started serving slots, or has lost them. Calls `changed` for each slot. */
  workerOwnership(
    worker: number,
    message: WorkerOwnership,
    changed: (slot: number, isLost: boolean) => void,
  ): void {
    const { slots, kind, term } = message;
    const shard = this.shards.indexOf(message.shard);
    for (let i = 0; i < slots.length; i++) {
      const slot = slots[i];
      let isLost = false;
      if (kind === 'owned') this.local.owned(worker, shard, slot, term);
      else isLost = this.local.lost(worker, slot, message);
      changed(slot, isLost);
    }
  }

  /**
   * The worker has sent back all ops of the slots that it lost, up to this announcement. Returns those
   * slots.
   */
  returnsDone(worker: number, announcement: number): number[] {
    return this.local.returnsDone(worker, announcement);
  }

  /** Updates the live terms of a shard. Calls `ended` for each term that is no longer among them. */
  terms(message: WorkerTerms, ended: (term: TermInfo) => void): void {
    this.map.terms(message, (term) => {
      this.local.forgetTerm(term.id);
      ended(term);
    });
  }

  /** Updates the owners from the records of a shard. Calls `changed` for each slot whose owner changed. */
  owners(message: WorkerOwners, changed: (slot: number, before: Term | undefined) => void): void {
    this.map.owners(message, (slot, before) => {
      if (before !== undefined && this.map.isOwn(before)) this.local.recordOwner(slot, before.id, false);
      const after = this.map.at(slot);
      if (after !== undefined) this.local.recordOwner(slot, after.id, true);
      changed(slot, before);
    });
  }

  shardDown(name: string, isDown: boolean): void {
    const shard = this.shards.indexOf(name);
    if (shard >= 0) this.map.isShardDown[shard] = isDown;
  }

  isShardDown(shard: number): boolean {
    return this.map.isShardDown[shard] ?? false;
  }

  get downShards(): ReadonlyMap<number, string> {
    return new Map(
      [...this.shards.entries()].filter(([shard, name]) => name !== '' && this.isShardDown(shard)),
    );
  }

  // ---- one slot

  /** Whether a local worker serves the slot, or its record names a live term of another process. */
  hasOwner(slot: number): boolean {
    return this.local.workerOf[slot] !== NOBODY || this.map.remote(slot) !== undefined;
  }

  /** The worker of this process that serves the slot, or NOBODY. */
  workerOf(slot: number): number {
    return this.local.workerOf[slot];
  }

  /** False while ops of the slot may be on their way back from a worker: newer ops have to wait for them. */
  isSettled(slot: number): boolean {
    return this.local.isSettled(slot);
  }

  /** The term under which a worker of this process serves the slot. */
  servingTerm(slot: number): string | undefined {
    return this.local.servingTerm(slot);
  }

  /**
   * Whether `term` is a live term of this process that has not lost the slot, and so may announce it
   * soon.
   */
  mayServeSoon(slot: number, term: string): boolean {
    return this.map.own(term) !== undefined && !this.local.hasLost(slot, term);
  }

  /** Whether the slot's record names a term of another process, or an unknown term. */
  isElsewhere(slot: number): boolean {
    const owner = this.map.at(slot);
    return owner !== undefined && !this.map.isOwn(owner);
  }

  /** The index of the slot's shard, or NOBODY if it is unknown. */
  shardOf(slot: number): number {
    return this.workerOf(slot) === NOBODY
      ? (this.map.at(slot)?.shard ?? this.local.shardOf[slot])
      : this.local.shardOf[slot];
  }

  /** Whether the slot's owner is a living process that this one can't connect to. */
  isUnreachable(slot: number): boolean {
    return this.unreachable.includes(this.map.remote(slot)?.process ?? '');
  }

  /** The error for an op that found no owner before its timeout. */
  errorWithoutOwner(slot: number): ErrorCode {
    // Clients respond to `shard_unavailable` by trying another process.
    if (this.isUnreachable(slot)) return 'shard_unavailable';
    const shard = this.map.at(slot)?.shard ?? this.local.shardOf[slot];
    const isDown = shard === NOBODY ? this.map.isShardDown.includes(true) : this.isShardDown(shard);
    return isDown ? 'shard_unavailable' : 'moving';
  }

  // ---- all slots

  /** The number of slots that workers of this process serve. */
  get ownedCount(): number {
    return this.local.count;
  }

  /** How many slots each worker and each term serves, as far as this process knows. */
  shares(from: number): OwnerShare[] {
    return sharesOf(this.slots, this.local, this.map, from);
  }

  /** Whether any slot in use has no owner, as far as this process knows. */
  lacksOwner(isUsed: (slot: number) => boolean): boolean {
    for (let slot = 0; slot < this.slots; slot++) if (!this.hasOwner(slot) && isUsed(slot)) return true;
    return false;
  }
}
