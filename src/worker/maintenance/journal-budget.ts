/**
 * Decides when a slot with effects in the journal is due for a checkpoint.
 *
 * A checkpoint lets the journal be deleted, but it costs three operations in the store and an event in
 * every worker, however small the slot is. So there are two bounds on the journal that follows a slot's
 * oldest effect:
 *
 *   journalBytesMax / 2      the slot gets a checkpoint in its turn, at a pace of all slots per
 *                            checkpointCycleMs; at once if a successor would have to replay that journal
 *   × coveredJournalFactor   it gets one at once
 *
 * Both grow with the state, so that checkpoints add no more bytes than the journal does.
 */
import { LIMITS } from '../../platform/limits.ts';
import type { StorageSpace } from './storage-space.ts';

export type Space = Pick<StorageSpace, 'state' | 'shareBytes'>;

export class JournalBudget {
  private readonly space: Space;
  /** For each slot, the size of its last checkpoint, and the part of it that is ended tokens. */
  private readonly sizes = new Map<number, { readonly bytes: number; readonly endedBytes: number }>();
  private stateBytes = 0;
  private endedBytes = 0;
  /** How many checkpoints the pace allows, and how many of them the current commit may still begin. */
  private credit = 0;
  private turns = 0;
  private creditedAt = 0;

  constructor(space: Space) {
    this.space = space;
  }

  setSize(slot: number, bytes: number, endedBytes: number): void {
    const before = this.sizes.get(slot);
    this.stateBytes += bytes - (before?.bytes ?? 0);
    this.endedBytes += endedBytes - (before?.endedBytes ?? 0);
    this.sizes.set(slot, { bytes, endedBytes });
  }

  remove(slot: number): void {
    this.setSize(slot, 0, 0);
    this.sizes.delete(slot);
  }

  /** Call this before the checkpoints of each commit are planned. */
  beginCommit(now: number): void {
    const earned = ((now - this.creditedAt) * this.sizes.size) / LIMITS.checkpointCycleMs;
    this.creditedAt = now;
    this.credit = Math.min(LIMITS.pacedCheckpointsMax, this.credit + earned);
    this.turns = this.credit < LIMITS.pacedCheckpointsMin ? 0 : Math.floor(this.credit);
  }

  /**
   * Returns true, and uses up a turn, if a slot that needs this much of the journal gets a checkpoint now.
   * @param isCovered whether group checkpoints spare a successor the replay
   */
  admit(journalBytes: number, isCovered: boolean): boolean {
    const hasTurn = this.turns > 0;
    const wanted = (LIMITS.journalBytesMax / 2) * (isCovered && !hasTurn ? LIMITS.coveredJournalFactor : 1);
    if (journalBytes < this.adjusted(wanted)) return false;
    if (hasTurn) {
      this.turns--;
      this.credit--;
    }
    return true;
  }

  /** Adjusts a bound to the size of the state and to the space in the store. */
  private adjusted(bytes: number): number {
    if (this.space.state === 'low') return 0;
    // Ended tokens count twice. At high rates they can be nearly the whole state, and rewriting
    // them once per budget would double the bytes that the store has to write and compact.
    const wanted = Math.max(bytes, this.stateBytes + this.endedBytes);
    // The journal grows to twice the budget, and history that is not compacted yet needs space as well.
    const fits = (this.space.shareBytes - this.stateBytes) / 4;
    return Math.min(wanted, Math.max(LIMITS.workerSpaceBytesMin / 4, fits));
  }
}
