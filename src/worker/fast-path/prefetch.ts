/**
 * Loads the index cells and rows of the next ops into the CPU cache before they are decided. Deciding
 * an op waits for one cache miss after the other. The loads of a short loop are independent, so the
 * CPU overlaps them.
 */
import { type BatchBytes, RecordField } from '../channel/op-record.ts';
import type { ServedSlots } from './served-slots.ts';

const { SIZE, HASH, SLOT } = RecordField;
/** More misses than a core can have in flight, and few enough lines to stay in its first-level cache. */
const OPS = 32;

const slots = new Int32Array(OPS);
/** For each op: its home cell, then that cell's row, then what was loaded. Unused loads would be optimized away. */
const found = new Int32Array(OPS);

/** Prefetches for the records from `from` on. Returns the offset of the first record that it left out. */
export function prefetch(served: ServedSlots, { view, length }: BatchBytes, from: number): number {
  const { arenas } = served;
  let count = 0;
  let at = from;
  for (; at < length && count < OPS; at += view.getUint16(at + SIZE, true)) {
    const slot = view.getUint16(at + SLOT, true);
    const arena = arenas[slot];
    if (arena === undefined) continue;
    slots[count] = slot;
    found[count++] = arena.homeCellOf(served.tableOf(slot), view.getInt32(at + HASH, true));
  }
  for (let i = 0; i < count; i++) found[i] = arenas[slots[i]]!.rowIn(found[i]);
  for (let i = 0; i < count; i++) if (found[i] !== 0) found[i] = arenas[slots[i]]!.prefetch(found[i]);
  return at;
}
