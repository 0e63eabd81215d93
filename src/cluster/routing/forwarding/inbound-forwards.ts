/**
 * Ops that other processes forwarded here and that have to wait. They go either to the worker that
 * serves their slot under the term that they were sent to, or back to their sender. They never go to a
 * later term of this process: the sender may have abandoned them when the earlier term ended, and newer
 * ops of the same client may have completed elsewhere since.
 *
 *   waiting ─ a worker serves the slot under that term ─► sent to the worker
 *      └─ the slot was lost, a worker sent an op back, or an op for another term
 *         arrived: all ops of the slot are outdated ─ no older op can come back
 *         any more ─► rejected, in order
 */
import type { Op } from '../../../platform/op.ts';
import { UnroutedOps } from '../unrouted-ops.ts';

export class InboundForwards extends UnroutedOps {
  /** By slot: the term that the ops were sent to. */
  private readonly terms = new Map<number, string>();
  private readonly outdatedSlots = new Set<number>();

  /** Adds an op that was sent to `term`. Returns false if the queue is full. */
  wait(op: Op, term: string): boolean {
    if (!this.has(op.slot)) this.forget(op.slot);
    if (!this.terms.has(op.slot)) this.terms.set(op.slot, term);
    else if (this.terms.get(op.slot) !== term) this.outdate(op.slot);
    return this.add(op);
  }

  /** Adds an op that a worker sent back. Returns false if the queue is full. */
  returned(op: Op): boolean {
    if (!this.has(op.slot)) this.forget(op.slot);
    this.outdatedSlots.add(op.slot);
    return this.addReturned(op);
  }

  /** Marks the slot's waiting ops as outdated, so that they can no longer go to a worker. */
  outdate(slot: number): void {
    if (this.has(slot)) this.outdatedSlots.add(slot);
  }

  isOutdated(slot: number): boolean {
    return this.outdatedSlots.has(slot);
  }

  /** The term that the ops of the slot were sent to; undefined if workers sent all of them back. */
  termOf(slot: number): string | undefined {
    return this.terms.get(slot);
  }

  private forget(slot: number): void {
    this.terms.delete(slot);
    this.outdatedSlots.delete(slot);
  }
}
