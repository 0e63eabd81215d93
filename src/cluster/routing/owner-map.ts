/**
 * Which term owns each slot, over all processes, by the records in the shards.
 * It may be out of date; then the process that gets an op by mistake refuses it
 * with `not_owner`.
 */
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
  /** undefined: the term has ended, or is not known yet. */
  info: TermInfo | undefined;
  /** Number of slots that it owns. */
  slots: number;
}

export class OwnerMap {
  private readonly process: string;
  private readonly shards: readonly string[];
  private readonly bySlot: (Term | undefined)[];
  private readonly byId = new Map<string, Term>();
  /** By slot: its epoch in the message that counted last. Messages of different shards may overtake each other. */
  private readonly epochs: Uint32Array;

  /** @param process this process's id */
  constructor(slots: number, shards: readonly string[], process: string) {
    this.process = process;
    this.shards = shards;
    this.bySlot = new Array<Term | undefined>(slots).fill(undefined);
    this.epochs = new Uint32Array(slots);
  }

  /** Takes the living terms of a shard; calls `ended` for each term that lived before. */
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

  /** Takes new owners of slots; calls `changed` for each slot whose owner changed. */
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
      if (epochs[i] < this.epochs[slot]) continue;
      this.epochs[slot] = epochs[i];
      const after = owner === NO_TERM ? undefined : this.intern(terms[owner], shard);
      if (after === before) continue;
      this.bySlot[slot] = after;
      if (after !== undefined) after.slots++;
      if (before !== undefined) {
        before.slots--;
        this.removeUnused(before);
      }
      changed(slot, before);
    }
  }

  /** The slot's owner, living or not. */
  at(slot: number): Term | undefined {
    return this.bySlot[slot];
  }

  /** The slot's owner, if it is a living term of another process. */
  remote(slot: number): TermInfo | undefined {
    const info = this.bySlot[slot]?.info;
    return info === undefined || info.process === this.process ? undefined : info;
  }

  /** The term, if it is a living one of this process. */
  own(id: string): Term | undefined {
    const term = this.byId.get(id);
    return term?.info?.process === this.process ? term : undefined;
  }

  isOwn(term: Term): boolean {
    return term.info?.process === this.process;
  }

  /** The record of the term, if it lives. */
  alive(id: string): TermInfo | undefined {
    return this.byId.get(id)?.info;
  }

  /** The slots that the term owns, also after its end. */
  slotsOf(id: string): Set<number> {
    const slots = new Set<number>();
    if ((this.byId.get(id)?.slots ?? 0) === 0) return slots;
    for (const [slot, term] of this.bySlot.entries()) if (term?.id === id) slots.add(slot);
    return slots;
  }

  /** All living terms. */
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
