/**
 * Restores the order of forwards that another process rejected with `not_owner`. They can come back in
 * another order than they were sent: a stopping process rejects a new forward at once, and so does any
 * process with one that arrives late, while older ones still wait in a worker that returns them later.
 */
import type { Op } from '../../../platform/op.ts';
import type { UnroutedOps } from '../unrouted-ops.ts';

export class ReturnOrder {
  /** For each slot that still has forwards in flight: the sequence numbers of its returned ops. */
  private readonly slots = new Map<number, Map<string, number>>();

  /** @param sequence the position of the op among the forwards of its link */
  returned(op: Op, sequence: number): void {
    const sequences = this.slots.get(op.slot) ?? new Map<string, number>();
    this.slots.set(op.slot, sequences.set(keyOf(op), sequence));
  }

  /** Sorts the slot's returned ops in `waiting`. Call when its last forward in flight is done. */
  restore(slot: number, waiting: UnroutedOps): void {
    if (this.slots.size === 0) return;
    const sequences = this.slots.get(slot);
    if (sequences === undefined) return;
    this.slots.delete(slot);
    // An op without a number was returned earlier and not sent again, so it is newer than those that were.
    waiting.sortReturned(slot, (op) => sequences.get(keyOf(op)) ?? Number.MAX_VALUE);
  }
}

function keyOf({ connection, id }: Op): string {
  return `${connection} ${id}`;
}
