/**
 * The slots of a share that lack earlier records, mostly because they have just come from another shard.
 *
 *   published ──a record after a gap──► parked ──its predecessor is known──► resolved ──rewind──► published
 *
 * The records of a parked slot are skipped, and stay in the shard.
 */
import type { Clock } from '../../../platform/clock.ts';
import type { Gap, SlotFilter } from '../../chain.ts';
import type { LossProof, Predecessor, WaitingSlot } from './predecessors.ts';

/** A moved slot waits this long for the publisher of its last shard, before that shard's entries are searched. */
const PREDECESSOR_WAIT_MS = 3_000;

export class ParkedSlots {
  private readonly clock: Clock;
  /** By slot, in the order of their revisions. */
  private readonly parked = new Map<number, Gap & { readonly parkedAt: number }>();
  private readonly proofs = new Map<number, LossProof>();
  private admitted: Gap[] = [];
  /** The next follower must start at this revision or before it. */
  private rewindTo = Infinity;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  get oldest(): Gap | undefined {
    return this.parked.values().next().value;
  }

  /** The entries after this revision will be read again. */
  get holdsAt(): number {
    return Math.min(this.rewindTo, (this.oldest?.revision ?? Infinity) - 1);
  }

  waiting(): WaitingSlot[] {
    const overdueAt = this.clock.now() - PREDECESSOR_WAIT_MS;
    return Array.from(this.parked.values(), ({ slot, number, parkedAt }) => ({
      slot,
      number,
      isOverdue: parkedAt <= overdueAt,
    }));
  }

  resolve({ slot, proof }: Predecessor): void {
    const gap = this.parked.get(slot);
    if (gap === undefined) return;
    if (proof !== undefined) this.proofs.set(slot, proof);
    this.rewindTo = Math.min(this.rewindTo, gap.revision - 1);
  }

  /** For when the shard's history has changed, so that the revisions mean nothing any more. */
  startOver(): void {
    this.forgetProofs();
    this.rewindTo = 0;
  }

  forgetProofs(): void {
    this.proofs.clear();
  }

  /**
   * Call between two followers. Returns the revision at which the next one starts. It meets the later gaps again.
   *
   * @param delivered how far the last follower has come
   */
  rewind(delivered: number): number {
    const start = Math.min(delivered, this.rewindTo);
    for (const { slot, revision } of this.parked.values()) if (revision > start) this.parked.delete(slot);
    this.rewindTo = Infinity;
    this.admitted = [];
    return start;
  }

  /** @param share by slot: 1 if it belongs to the share */
  filterOf(share: Uint8Array): SlotFilter {
    const slots = share.slice();
    for (const slot of this.parked.keys()) slots[slot] = 0;
    return { slots, admits: (gap) => this.admits(gap) };
  }

  /** Returns the gaps that have become events since the last call. */
  takeAdmitted(): Gap[] {
    return this.admitted.splice(0);
  }

  private admits(gap: Gap): boolean {
    const proof = this.proofs.get(gap.slot);
    const isLoss = proof !== undefined && gap.revision <= proof.revision && gap.number <= proof.number;
    if (isLoss) this.admitted.push(gap);
    else this.parked.set(gap.slot, { ...gap, parkedAt: this.clock.now() });
    return isLoss;
  }
}
