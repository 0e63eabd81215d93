/**
 * Writes the state of a term's dirty slots, one group of slots after the other, so that a successor
 * replays only the end of the journal.
 *
 * A group checkpoint is one write that no record names and no worker watches, so it is far cheaper than the
 * checkpoints of its slots. It does not replace them: the journal stays complete without it.
 */
import { type Clock, momentOf } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { encodeGroup, GROUPS } from '../../../lock/journal/group-checkpoint.ts';
import type { Slot } from '../../../lock/slot.ts';
import { groupCheckpointKey } from '../../../storage/slots/records.ts';
import type { Change } from '../../../storage/store.ts';
import type { ChunkBuffers } from './chunk-buffers.ts';
import type { Space } from './journal-budget.ts';

/** The part of a worker's space in the store that all its group checkpoints may take. */
const SPACE_SHARE = 1 / 8;

export class GroupCheckpoints {
  private readonly term: string;
  private readonly clock: Pick<Clock, 'now' | 'wallMs'>;
  private readonly space: Space;
  private readonly buffers: ChunkBuffers;
  private readonly dirty = Array.from({ length: GROUPS }, () => new Set<Slot>());
  private next = 0;
  /** The next group is due at this time (monotonic ms), and once the journal has had this many bytes. */
  private dueAt = 0;
  private dueAtBytes: number = LIMITS.journalReplayBytes;
  /** How many more groups must be written until every one is recent. */
  private missing = 0;

  constructor(term: string, space: Space, buffers: ChunkBuffers, clock: Pick<Clock, 'now' | 'wallMs'>) {
    this.clock = clock;
    this.term = term;
    this.space = space;
    this.buffers = buffers;
  }

  /** False if a group was left out in its last turn, so that a successor would read the whole journal. */
  get coverJournal(): boolean {
    return this.missing === 0;
  }

  /** The slot has an effect in the journal that its checkpoint lacks. */
  add(slot: Slot): void {
    this.dirty[slot.number % GROUPS].add(slot);
  }

  remove(slot: Slot): void {
    this.dirty[slot.number % GROUPS].delete(slot);
  }

  /**
   * Returns the change to commit with the entry `seq`, if a group is due. A successor skips the journal up
   * to `seq` for the whole group, so the checkpoint of each removed slot must be complete with this commit.
   *
   * @param written bytes of all journal entries of the term
   */
  plan(seq: number, written: number, spareBytes: number, now: number): Change | undefined {
    if (written < this.dueAtBytes || now < this.dueAt) return undefined;
    const group = this.next;
    const value = this.encode(seq, this.dirty[group], spareBytes, now);
    this.next = (group + 1) % GROUPS;
    this.dueAt = now + LIMITS.groupCycleMs / GROUPS;
    // Group checkpoints add no more bytes than the journal does.
    this.dueAtBytes = written + Math.max(LIMITS.journalReplayBytes / GROUPS, value?.length ?? 0);
    this.missing = value === undefined ? GROUPS : Math.max(0, this.missing - 1);
    if (value === undefined) return undefined;
    return { put: groupCheckpointKey(this.term, group), value: this.buffers.copy(value), unwatched: true };
  }

  private encode(seq: number, slots: Set<Slot>, spareBytes: number, now: number): Uint8Array | undefined {
    const { state, shareBytes } = this.space;
    const fits = Math.floor((SPACE_SHARE * shareBytes) / GROUPS);
    const bytesMax = Math.min(LIMITS.checkpointChunkBytes, spareBytes, fits);
    let estimate = 0;
    for (const slot of slots) estimate += slot.sizeBytes;
    if (estimate > bytesMax || state !== 'enough') return undefined;
    for (const slot of slots) slot.forgetEnded(now);
    return encodeGroup(seq, slots, bytesMax, momentOf(this.clock));
  }
}
