/**
 * The slots that a worker serves, by slot number. Their summaries
 * (lock/table/slot-summary.ts) are in one buffer, so the fast path and delivery get from
 * a slot number to a row without loading an object of that slot.
 */
import type { StubName } from '../../../lock/session-state/session-deadlines.ts';
import type { Arena } from '../../../lock/table/arena.ts';
import { findRow } from '../../../lock/table/rows.ts';
import { SummaryField } from '../../../lock/table/slot-summary.ts';
import { hashOfStubKey } from '../../../lock/table/stubs.ts';
import type { OwnedSlot } from '../../term/owned-slot.ts';

const { COUNTER, TABLE, SHARD, ANNOUNCEMENT, SUMMARY_BYTES } = SummaryField;

export const NOT_SERVED = -1;

/** The first index cell of each search of a group. */
const cells = new Int32Array(64);

export class ServedSlots {
  readonly summaries: DataView;
  /** The memory of each slot's rows; undefined: the slot is not served. */
  readonly arenas: (Arena | undefined)[];
  readonly owned: (OwnedSlot | undefined)[];

  /** @param slots the number of slots in the cluster */
  constructor(slots: number) {
    this.summaries = new DataView(new ArrayBuffer(slots * SUMMARY_BYTES));
    this.arenas = new Array<Arena | undefined>(slots).fill(undefined);
    this.owned = new Array<OwnedSlot | undefined>(slots).fill(undefined);
  }

  /**
   * @param shard the index of the slot's shard
   * @param announcement the number of the announcement that tells the front about this slot
   */
  add(owned: OwnedSlot, shard: number, announcement: number): void {
    const { number, arena } = owned.slot;
    const at = number * SUMMARY_BYTES;
    this.remove(number);
    owned.slot.moveSummary(this.summaries, at);
    this.summaries.setInt32(at + SHARD, shard, true);
    this.summaries.setInt32(at + ANNOUNCEMENT, announcement, true);
    this.arenas[number] = arena;
    this.owned[number] = owned;
  }

  /** The Slot object keeps its state, because responses about it may still be in flight. */
  remove(slot: number): void {
    this.owned[slot]?.slot.moveSummary();
    this.arenas[slot] = undefined;
    this.owned[slot] = undefined;
  }

  /** Returns the index of the slot's shard, or NOT_SERVED. */
  shardOf(slot: number): number {
    if (this.arenas[slot] === undefined) return NOT_SERVED;
    return this.summaries.getInt32(slot * SUMMARY_BYTES + SHARD, true);
  }

  /** Like `shardOf`, but NOT_SERVED also if the slot was announced after the announcement `seen`. */
  shardSeenBy(slot: number, seen: number): number {
    const shard = this.shardOf(slot);
    if (shard === NOT_SERVED) return shard;
    return this.summaries.getInt32(slot * SUMMARY_BYTES + ANNOUNCEMENT, true) > seen ? NOT_SERVED : shard;
  }

  /** Loads both ends of the slot's summary, which spans two cache lines. Store the result. */
  prefetch(slot: number): number {
    const at = slot * SUMMARY_BYTES;
    return this.summaries.getInt32(at, true) ^ this.summaries.getInt32(at + ANNOUNCEMENT, true);
  }

  /** Selects the served slots that have this stub. Searches in groups, so that their cache misses overlap. */
  withStub(slots: readonly number[], { view, at, keyLength }: StubName): number[] {
    const { arenas } = this;
    const hash = hashOfStubKey(view, at, keyLength);
    const found: number[] = [];
    for (let from = 0; from < slots.length; from += cells.length) {
      const count = Math.min(cells.length, slots.length - from);
      for (let i = 0; i < count; i++)
        cells[i] = arenas[slots[from + i]]!.homeCellOf(this.stubRegionOf(slots[from + i]), hash);
      for (let i = 0; i < count; i++) cells[i] = arenas[slots[from + i]]!.rowIn(cells[i]);
      for (let i = 0; i < count; i++) {
        const slot = slots[from + i];
        if (
          cells[i] !== 0 &&
          findRow(arenas[slot]!, this.stubRegionOf(slot), hash, view, at, keyLength) !== 0
        )
          found.push(slot);
      }
    }
    return found;
  }

  stubRegionOf(slot: number): number {
    return this.arenas[slot]!.stubRegionOf(this.tableOf(slot));
  }

  /** The number of a served slot's last effect. */
  counterOf(slot: number): number {
    return this.summaries.getFloat64(slot * SUMMARY_BYTES + COUNTER, true);
  }

  /** The index of a served slot's table in its arena. */
  tableOf(slot: number): number {
    return this.summaries.getInt32(slot * SUMMARY_BYTES + TABLE, true);
  }
}
