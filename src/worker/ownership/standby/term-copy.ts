/**
 * The copies of one term's slots, and their position in its journal. It does no I/O.
 *
 * Rows stay unarmed, because renewals are not in the journal. No copy is in the worker's slot registry, so
 * expiry, quotas, listings, metrics and the audit trail don't see it.
 */
import { loadCheckpoint } from '../../../lock/journal/checkpoint.ts';
import { readEffects } from '../../../lock/journal/effects.ts';
import { YoungClaims } from '../../../lock/journal/young-claims.ts';
import { Slot } from '../../../lock/slot.ts';
import { type Arena, Arenas } from '../../../lock/table/arena.ts';
import { SummaryField } from '../../../lock/table/slot-summary.ts';
import type { StartingPoint } from '../takeover/starting-points.ts';
import type { StoredSlot } from '../takeover/stored-slots.ts';
import { type Comparison, SlotCopy } from './slot-copy.ts';

const { SUMMARY_BYTES } = SummaryField;

export class TermCopy {
  readonly slots = new Map<number, SlotCopy>();
  /** The first entry that some copy has not been offered. Adding a copy can move it back. */
  nextSeq = Infinity;
  /** No copy has an effect from a later entry. */
  newestSeq = 0;
  private readonly endedKeepMs: number;
  private readonly allocator = new Arenas();
  /** The arenas that also hold slots that are served by now. */
  private readonly promotedArenas = new Set<Arena>();
  // What a replay needs for each effect, by slot number. In the objects, it would cost several cache misses.
  private readonly states: (Slot | undefined)[];
  private readonly summaries: DataView;
  private readonly changedInSeq: Float64Array;
  private young: YoungClaims | undefined;

  /** @param slots the number of slots in the cluster */
  constructor(slots: number, endedKeepMs: number) {
    this.states = new Array<Slot | undefined>(slots).fill(undefined);
    this.summaries = new DataView(new ArrayBuffer(slots * SUMMARY_BYTES));
    this.changedInSeq = new Float64Array(slots);
    this.endedKeepMs = endedKeepMs;
  }

  get arenas(): Arena[] {
    return [...new Set(Array.from(this.slots.values(), ({ slot }) => slot.arena))];
  }

  /** @param chunks the slot's state at `point` @throws JournalError; all copies must be dropped then */
  add(point: StartingPoint, chunks: readonly Uint8Array[], now: number, wallMs: number): void {
    const { epoch, checkpoint } = point.record;
    const slot = new Slot(point.slot, this.endedKeepMs, this.allocator.next());
    if (chunks.length > 0) loadCheckpoint(slot, chunks, now, false, wallMs);
    const copy = new SlotCopy(slot, epoch);
    if (checkpoint !== null && point.chunk === undefined) copy.checkpointRead(checkpoint, slot.counter);
    this.insert(copy, point.segments[0].from);
  }

  /** Adds a slot that this worker served in the followed term, and that has all effects before the entry `from`. */
  keep(copy: SlotCopy, from: number): void {
    this.insert(copy, from);
    // That proves as much as an effect in that entry.
    this.changedInSeq[copy.slot.number] = from;
  }

  /** Goes on with the journal of another term. */
  beginJournal(): void {
    this.nextSeq = this.slots.size === 0 ? Infinity : 1;
    this.newestSeq = 0;
    this.changedInSeq.fill(0);
  }

  private insert(copy: SlotCopy, from: number): void {
    const { slot } = copy;
    this.settle();
    this.nextSeq = Math.min(this.nextSeq, from);
    this.newestSeq = Math.max(this.newestSeq, from - 1);
    this.slots.set(slot.number, copy);
    this.states[slot.number] = slot;
    this.changedInSeq[slot.number] = 0;
    slot.moveSummary(this.summaries, slot.number * SUMMARY_BYTES);
  }

  /** See `SlotCopy.compareWith`. Returns undefined if the slot has no copy. */
  compareWith({ slot, record }: StoredSlot): Comparison | undefined {
    return this.slots.get(slot)?.compareWith(record, this.changedInSeq[slot]);
  }

  /**
   * Applies the journal's next entry, and drops the copies for which it shows a gap.
   * @throws JournalError; all copies must be dropped then
   */
  apply(seq: number, entry: Uint8Array, now: number, wallMs: number): void {
    const { slots, states, changedInSeq } = this;
    const slotOf = (number: number): Slot | undefined => {
      if (changedInSeq[number] < seq) changedInSeq[number] = seq;
      return states[number];
    };
    this.young ??= new YoungClaims(states);
    if (this.young.replay(entry, slotOf, now, wallMs).early > 0) {
      readEffects(entry, 0, entry.length, ({ slot, number }) => {
        if (number > (states[slot]?.counter ?? Infinity)) this.drop(slot);
      });
    }
    this.nextSeq = slots.size === 0 ? Infinity : seq + 1;
    this.newestSeq = Math.max(this.newestSeq, seq);
  }

  /** Adds the claims that `apply` has deferred. @throws JournalError; all copies must be dropped then */
  settle(): void {
    this.young?.settle();
  }

  forgetEndedTokens(now: number): void {
    for (const { slot } of this.slots.values()) slot.forgetEnded(now);
  }

  /** Removes a copy without freeing it, because the worker is going to serve it. */
  promote({ slot }: SlotCopy): void {
    this.settle();
    this.slots.delete(slot.number);
    this.states[slot.number] = undefined;
    this.promotedArenas.add(slot.arena);
  }

  drop(slot: number): void {
    this.slots.get(slot)?.slot.dispose();
    this.slots.delete(slot);
    this.states[slot] = undefined;
    if (this.slots.size === 0) this.nextSeq = Infinity;
  }

  /** Returns the arenas that nothing uses any more. Their rows are not visited. */
  dropAll(): Arena[] {
    const unused = this.arenas.filter((arena) => !this.promotedArenas.has(arena));
    for (const { slot } of this.slots.values()) if (this.promotedArenas.has(slot.arena)) slot.dispose();
    this.slots.clear();
    this.states.fill(undefined);
    return unused;
  }
}
