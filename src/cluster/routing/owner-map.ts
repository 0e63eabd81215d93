/**
 * Maps each slot to its owning term across all processes, according to the records in the shards. The
 * map may be stale, in which case the process that wrongly receives an op rejects it with `not_owner`.
 */
import { SlotSet } from '../../platform/slot-set.ts';
import {
  type WorkerOwners,
  type WorkerTerms,
  NO_TERM,
  type TermInfo,
} from '../../worker/channel/messages.ts';

export interface Term {
  readonly id: string;
  /** Index of its shard. */
  readonly shard: number;
  /** Undefined if the term has ended or is not known yet. */
  info: TermInfo | undefined;
  /** Number of slots that it owns. */
  slots: number;
}

export class OwnerMap {
  /** By shard: true while no worker of this process reaches it. Its terms are then those of the last read. */
  readonly isShardDown: (boolean | undefined)[] = [];
  private readonly process: string;
  private readonly shards: readonly string[];
  private readonly bySlot: (Term | undefined)[];
  private readonly byId = new Map<string, Term>();
  /** The results of `slotsWithOwnerOf` since an owner last changed. */
  private readonly slotsByOwner = new Map<Term | undefined, SlotSet>();
  /**
   * By slot: its epoch in the last accepted message. Messages from different shards may arrive out of
   * order.
   */
  private readonly epochs: Uint32Array;
  /** By slot: the shard that sent that message. Its own messages are in order. */
  private readonly epochShards: Uint16Array;

  /** @param process this process's id */
  constructor(slots: number, shards: readonly string[], process: string) {
    this.process = process;
    this.shards = shards;
    this.bySlot = new Array<Term | undefined>(slots).fill(undefined);
    this.epochs = new Uint32Array(slots);
    this.epochShards = new Uint16Array(slots);
  }

  /** Updates the live terms of a shard. Calls `ended` for each term that is no longer among them. */
  terms(message: WorkerTerms, ended: (term: TermInfo) => void): void {
    const shard = this.shards.indexOf(message.shard);
    if (shard < 0) return;
    const living = new Set(message.terms.map(({ id }) => id));
    for (const term of this.byId.values()) {
      const { info } = term;
      if (term.shard !== shard || info === undefined || living.has(term.id)) continue;
      term.info = undefined;
      ended(info);
      this.removeUnused(term);
    }
    for (const info of message.terms) this.intern(info.id, shard).info = info;
  }

  /** Updates the owners of slots. Calls `changed` for each slot whose owner changed. */
  owners(message: WorkerOwners, changed: (slot: number, before: Term | undefined) => void): void {
    const shard = this.shards.indexOf(message.shard);
    if (shard < 0) return;
    const { slots, epochs, owners, terms } = message;
    for (let i = 0; i < slots.length; i++) {
      const slot = slots[i];
      const before = this.bySlot[slot];
      const owner = owners[i];
      // A shard that lacks the slot also reports it as not owned: only the owner's shard counts.
      if (owner === NO_TERM && before?.shard !== shard) continue;
      // A shard lowers an epoch if a restore has undone a move before the slot arrived elsewhere.
      if (epochs[i] < this.epochs[slot] && shard !== this.epochShards[slot]) continue;
      this.epochShards[slot] = shard;
      this.epochs[slot] = epochs[i];
      const after = owner === NO_TERM ? undefined : this.intern(terms[owner], shard);
      if (after === before) continue;
      this.bySlot[slot] = after;
      if (this.slotsByOwner.size > 0) this.slotsByOwner.clear();
      if (after !== undefined) after.slots++;
      if (before !== undefined) {
        before.slots--;
        this.removeUnused(before);
      }
      changed(slot, before);
    }
  }

  /** A restore can undo moves, and so lower the epochs. */
  forgetEpochs(): void {
    this.epochs.fill(0);
  }

  /** The slot's owner, even if that term has ended. */
  at(slot: number): Term | undefined {
    return this.bySlot[slot];
  }

  /** The slot's owner, if it is a live term of another process. */
  remote(slot: number): TermInfo | undefined {
    const info = this.bySlot[slot]?.info;
    return info === undefined || info.process === this.process ? undefined : info;
  }

  /** The term, if it is a live one of this process. */
  own(id: string): Term | undefined {
    const term = this.byId.get(id);
    return term?.info?.process === this.process ? term : undefined;
  }

  isOwn(term: Term): boolean {
    return term.info?.process === this.process;
  }

  /** The record of the term, if the term is live. */
  alive(id: string): TermInfo | undefined {
    return this.byId.get(id)?.info;
  }

  /** The slots that the term owns, even after it has ended. */
  slotsOf(id: string): Set<number> {
    const slots = new Set<number>();
    if ((this.byId.get(id)?.slots ?? 0) === 0) return slots;
    for (const [slot, term] of this.bySlot.entries()) if (term?.id === id) slots.add(slot);
    return slots;
  }

  /** The slots with the same owner as this one, or without an owner like it. Don't change the result. */
  slotsWithOwnerOf(slot: number): SlotSet {
    const owner = this.bySlot[slot];
    let slots = this.slotsByOwner.get(owner);
    if (slots === undefined) {
      slots = new SlotSet();
      for (let other = 0; other < this.bySlot.length; other++)
        if (this.bySlot[other] === owner) slots.add(other);
      this.slotsByOwner.set(owner, slots);
    }
    return slots;
  }

  /** All live terms. */
  *living(): IterableIterator<Term & { readonly info: TermInfo }> {
    for (const term of this.byId.values()) {
      if (term.info !== undefined) yield term as Term & { readonly info: TermInfo };
    }
  }

  private intern(id: string, shard: number): Term {
    let term = this.byId.get(id);
    if (term === undefined) {
      term = { id, shard, info: undefined, slots: 0 };
      this.byId.set(id, term);
    }
    return term;
  }

  private removeUnused(term: Term): void {
    if (term.info === undefined && term.slots === 0) this.byId.delete(term.id);
  }
}
