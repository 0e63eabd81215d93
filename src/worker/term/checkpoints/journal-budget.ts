/**
 * Decides when a slot with effects in the journal is due for a checkpoint.
 *
 * A checkpoint lets the journal be deleted, but it costs three operations in the store and an event in
 * every process, however small the slot is. So the journal that follows a slot's oldest effect has two
 * bounds, each in bytes and in entries:
 *
 *   bytes                    entries
 *   journalBytesMax / 2      × PACED_SHARE       the slot gets a checkpoint in its turn, at a pace of all
 *                                                slots per checkpointCycleMs
 *   × coveredJournalFactor   journalEntriesMax   it gets one at once
 *
 * Without group checkpoints, the lower bound in bytes applies at once. Bytes count per worker. Entries count
 * per shard, whose workers divide them by their slots. All bounds grow with the state, so that a large one is
 * not rewritten all the time.
 */
import { LIMITS } from '../../../platform/limits.ts';
import type { StorageSpace } from '../../shard/storage-space.ts';

export type Space = Pick<StorageSpace, 'state' | 'shareBytes' | 'slots' | 'unmeasuredBytes'>;

const PACED_SHARE = 0.8;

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
  /** The bound on entries from before slots began to leave, and until when it still applies. */
  private former = { entriesMax: 0, until: -Infinity };

  constructor(space: Space) {
    this.space = space;
  }

  setSize(slot: number, bytes: number, endedBytes: number): void {
    const before = this.sizes.get(slot);
    this.stateBytes += bytes - (before?.bytes ?? 0);
    this.endedBytes += endedBytes - (before?.endedBytes ?? 0);
    this.sizes.set(slot, { bytes, endedBytes });
  }

  /** The bound on entries falls only later, or slots would get a checkpoint just before they leave too. */
  remove(slot: number, now: number): void {
    this.former = { entriesMax: this.entriesMax(now), until: now + LIMITS.checkpointCycleMs };
    this.setSize(slot, 0, 0);
    this.sizes.delete(slot);
  }

  /** How many entries the term's journal may have. */
  entriesMax(now: number): number {
    const { size } = this.sizes;
    return Math.max(
      (LIMITS.journalEntriesMax * size) / Math.max(1, size, this.space.slots),
      this.stateBytes / LIMITS.checkpointBytesPerEntry / PACED_SHARE,
      now < this.former.until ? this.former.entriesMax : 0,
    );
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
  admit(bytes: number, entries: number, isCovered: boolean, now: number): boolean {
    const hasTurn = this.turns > 0;
    const wanted = (LIMITS.journalBytesMax / 2) * (isCovered && !hasTurn ? LIMITS.coveredJournalFactor : 1);
    const entriesMax = this.entriesMax(now) * (hasTurn ? PACED_SHARE : 1);
    if (bytes < this.adjusted(wanted) && entries < entriesMax) return false;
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
