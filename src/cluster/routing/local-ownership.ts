/**
 * Which worker of this process serves each slot, as the workers announced it.
 *
 *   no worker ─ owned ─► a worker ─ lost ─► returning ─ returnsDone ─► no worker
 *                           │
 *                           └ another worker announces the slot as owned: the first
 *                             worker has lost it, and its own announcement follows
 *
 * In the returning state, batches that were sealed before this process learned of the loss may still
 * contain ops for the slot, which the worker sends back. New ops for the slot wait until it has done
 * so.
 */
import type { WorkerOwnership } from '../../worker/channel/messages.ts';

/** Used instead of a worker's number when there is no worker. */
export const NOBODY = -1;

/** A worker that announced a slot before the previous worker announced the loss. */
interface Successor {
  readonly worker: number;
  readonly shard: number;
  readonly term: string;
}

export class LocalOwnership {
  /** By slot: the worker that serves it, or NOBODY. */
  readonly workerOf: Int16Array;
  /** By slot: the last shard that it was announced for. Kept after the slot is lost. */
  readonly shardOf: Int16Array;
  /** The number of slots that workers of this process serve. */
  count = 0;
  private readonly termOf: (string | undefined)[];
  /** For each term of this process, a 1 for every slot that the term lost and has not regained. */
  private readonly losses = new Map<string, Uint8Array>();
  /** By slot: the worker that may still send ops back, and the announcement of its loss. */
  private readonly returningWorker: Int16Array;
  private readonly returningFrom: Float64Array;
  private readonly successors = new Map<number, Successor>();

  constructor(slots: number) {
    this.workerOf = new Int16Array(slots).fill(NOBODY);
    this.shardOf = new Int16Array(slots).fill(NOBODY);
    this.returningWorker = new Int16Array(slots).fill(NOBODY);
    this.returningFrom = new Float64Array(slots);
    this.termOf = new Array<string | undefined>(slots).fill(undefined);
  }

  owned(worker: number, shard: number, slot: number, term: string): void {
    this.recordOwner(slot, term, true);
    const before = this.workerOf[slot];
    if (before !== NOBODY && before !== worker) {
      this.successors.set(slot, { worker, shard, term });
      return;
    }
    if (before === NOBODY) this.count++;
    this.workerOf[slot] = worker;
    this.shardOf[slot] = shard;
    this.termOf[slot] = term;
  }

  /**
   * Returns false if the slot still belongs to another worker, whose own announcement has not arrived
   * yet.
   */
  lost(worker: number, slot: number, { term, announcement }: WorkerOwnership): boolean {
    this.recordOwner(slot, term, false);
    const successor = this.successors.get(slot);
    if (successor?.worker === worker && successor.term === term) this.successors.delete(slot);
    // The term identifies the shard, even if that shard has been removed in the meantime.
    if (this.workerOf[slot] !== worker || this.termOf[slot] !== term) return false;
    this.count--;
    this.workerOf[slot] = NOBODY;
    this.termOf[slot] = undefined;
    if (this.returningWorker[slot] === NOBODY) {
      this.returningWorker[slot] = worker;
      this.returningFrom[slot] = announcement;
    }
    if (successor === undefined || successor.worker === worker) return true;
    this.successors.delete(slot);
    this.owned(successor.worker, successor.shard, slot, successor.term);
    return true;
  }

  /**
   * The worker has sent back all ops of the slots that it lost, up to this announcement. Returns those
   * slots.
   */
  returnsDone(worker: number, announcement: number): number[] {
    const slots: number[] = [];
    for (let slot = 0; slot < this.returningWorker.length; slot++) {
      if (this.returningWorker[slot] !== worker || this.returningFrom[slot] > announcement) continue;
      this.returningWorker[slot] = NOBODY;
      slots.push(slot);
    }
    return slots;
  }

  /** Whether ops for the slot may be sent to its worker or to another process. */
  isSettled(slot: number): boolean {
    return this.returningWorker[slot] === NOBODY && !this.successors.has(slot);
  }

  /** The term under which a worker serves the slot. */
  servingTerm(slot: number): string | undefined {
    return this.termOf[slot];
  }

  /** Whether the term owned the slot, lost it, and has not regained it. */
  hasLost(slot: number, term: string): boolean {
    return this.losses.get(term)?.[slot] === 1;
  }

  /** Records that `term` now owns the slot, or no longer does. */
  recordOwner(slot: number, term: string, owns: boolean): void {
    let losses = this.losses.get(term);
    if (losses === undefined) {
      if (owns) return;
      losses = new Uint8Array(this.workerOf.length);
      this.losses.set(term, losses);
    }
    losses[slot] = owns ? 0 : 1;
  }

  /** Call when the term has ended, so that no more ops are sent to it. */
  forgetTerm(term: string): void {
    this.losses.delete(term);
  }
}
