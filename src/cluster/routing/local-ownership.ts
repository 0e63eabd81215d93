/**
 * Which lane of this process serves each slot, as the lanes announced it.
 *
 *   no lane ─ owned ─► a lane ─ lost ─► returning ─ returnsDone ─► no lane
 *                         │
 *                         └ another lane announces the slot as owned: the first
 *                           lane has lost it, and its own announcement follows
 *
 * Returning: batches that were sealed before this process knew of the loss may
 * hold ops of the slot, and the lane sends these back. Until it has, new ops of
 * the slot go nowhere.
 */
import type { LaneOwnership } from '../../worker/channel/messages.ts';

/** In place of a lane's number. */
export const NOBODY = -1;

/** A lane that announced a slot before the previous lane announced the loss. */
interface Successor {
  readonly lane: number;
  readonly shard: number;
  readonly term: string;
}

export class LocalOwnership {
  /** By slot: the lane that serves it, or NOBODY. */
  readonly laneOf: Int16Array;
  /** By slot: the last shard that it was announced for. Kept after the slot is lost. */
  readonly shardOf: Int16Array;
  /** Slots that lanes of this process serve. */
  count = 0;
  private readonly termOf: (string | undefined)[];
  /** By term of this process: 1 for each slot that it lost and was not given again. */
  private readonly losses = new Map<string, Uint8Array>();
  /** By slot: the lane that may still send ops back, and the announcement of its loss. */
  private readonly returningLane: Int16Array;
  private readonly returningFrom: Float64Array;
  private readonly successors = new Map<number, Successor>();

  constructor(slots: number) {
    this.laneOf = new Int16Array(slots).fill(NOBODY);
    this.shardOf = new Int16Array(slots).fill(NOBODY);
    this.returningLane = new Int16Array(slots).fill(NOBODY);
    this.returningFrom = new Float64Array(slots);
    this.termOf = new Array<string | undefined>(slots).fill(undefined);
  }

  owned(lane: number, shard: number, slot: number, term: string): void {
    this.recordOwner(slot, term, true);
    const before = this.laneOf[slot];
    if (before !== NOBODY && before !== lane) {
      this.successors.set(slot, { lane, shard, term });
      return;
    }
    if (before === NOBODY) this.count++;
    this.laneOf[slot] = lane;
    this.shardOf[slot] = shard;
    this.termOf[slot] = term;
  }

  /** False: the slot still belongs to another lane, whose own announcement has not arrived. */
  lost(lane: number, shard: number, slot: number, { term, announcement }: LaneOwnership): boolean {
    this.recordOwner(slot, term, false);
    const successor = this.successors.get(slot);
    if (successor?.lane === lane && successor.term === term) this.successors.delete(slot);
    if (this.laneOf[slot] !== lane || this.shardOf[slot] !== shard) return false;
    this.count--;
    this.laneOf[slot] = NOBODY;
    this.termOf[slot] = undefined;
    if (this.returningLane[slot] === NOBODY) {
      this.returningLane[slot] = lane;
      this.returningFrom[slot] = announcement;
    }
    if (successor === undefined || successor.lane === lane) return true;
    this.successors.delete(slot);
    this.owned(successor.lane, successor.shard, slot, successor.term);
    return true;
  }

  /** The lane has sent back all ops of the slots that it lost, up to this announcement. Returns those slots. */
  returnsDone(lane: number, announcement: number): number[] {
    const slots: number[] = [];
    for (let slot = 0; slot < this.returningLane.length; slot++) {
      if (this.returningLane[slot] !== lane || this.returningFrom[slot] > announcement) continue;
      this.returningLane[slot] = NOBODY;
      slots.push(slot);
    }
    return slots;
  }

  /** Ops of the slot may go to its lane, or on to another process. */
  isSettled(slot: number): boolean {
    return this.returningLane[slot] === NOBODY && !this.successors.has(slot);
  }

  /** The term under which a lane serves the slot. */
  servingTerm(slot: number): string | undefined {
    return this.termOf[slot];
  }

  /** The term owned the slot, lost it, and was not given it again. */
  hasLost(slot: number, term: string): boolean {
    return this.losses.get(term)?.[slot] === 1;
  }

  /** Records that `term` now owns the slot, or no longer does. */
  recordOwner(slot: number, term: string, owns: boolean): void {
    let losses = this.losses.get(term);
    if (losses === undefined) {
      if (owns) return;
      losses = new Uint8Array(this.laneOf.length);
      this.losses.set(term, losses);
    }
    losses[slot] = owns ? 0 : 1;
  }

  /** The term ended: nobody sends ops to it any more. */
  forgetTerm(term: string): void {
    this.losses.delete(term);
  }
}
