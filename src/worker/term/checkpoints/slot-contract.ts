/**
 * What must hold for the slots of one term:
 *
 *   - Only a slot that the term owns is decided or checkpointed.
 *   - A slot's counter and epoch never fall, even if the slot leaves and comes back.
 *
 * Nothing is compared across terms: the end of a term undoes its unconfirmed effects, and a restore may undo
 * moves. The first violation is kept instead of thrown, because it may be found in the middle of an op.
 * RoundTrips ends the term before it sends another round.
 */
import { ContractViolation } from '../../shard/contract.ts';
import type { OwnedSlot } from '../owned-slot.ts';

export class SlotContract {
  violation: ContractViolation | undefined;
  private readonly term: string;
  /** All three by slot number. */
  private readonly owned: (OwnedSlot | undefined)[] = [];
  private readonly counters: number[] = [];
  private readonly epochs: number[] = [];

  constructor(term: string) {
    this.term = term;
  }

  served(owned: OwnedSlot): void {
    const { slot, record } = owned;
    while (this.owned.length <= slot.number) {
      this.owned.push(undefined);
      this.counters.push(0);
      this.epochs.push(0);
    }
    if (record.owner !== this.term) this.violate(owned, `is served, but its owner is ${record.owner}`);
    this.owned[slot.number] = owned;
    this.check(owned, 'served');
  }

  /** Call with a slot's first effect after it was served or checkpointed, and when a checkpoint begins. */
  check(owned: OwnedSlot, action: 'served' | 'decided' | 'checkpointed'): void {
    const { number, counter } = owned.slot;
    const { epoch } = owned.record;
    if (this.owned[number] !== owned) return this.violate(owned, `is ${action}, but not owned`);
    if (counter < this.counters[number])
      this.violate(owned, `has its counter fall from ${this.counters[number]} to ${counter}`);
    if (epoch < this.epochs[number])
      this.violate(owned, `has its epoch fall from ${this.epochs[number]} to ${epoch}`);
    this.counters[number] = counter;
    this.epochs[number] = epoch;
  }

  /** The slot is frozen, and its last checkpoint has begun. */
  left({ slot }: OwnedSlot): void {
    this.owned[slot.number] = undefined;
  }

  private violate({ slot }: OwnedSlot, what: string): void {
    this.violation ??= new ContractViolation(`slot ${slot.number} of term ${this.term} ${what}`);
  }
}
