/**
 * Loads the index cells and rows of the next ops into the CPU cache before they are decided. Deciding
 * an op waits for one cache miss after the other. The loads of a short loop are independent, so the
 * CPU overlaps them.
 */
import { homeOf } from '../../lock/table/row-index.ts';
import { type BatchBytes, RecordField } from '../channel/op-record.ts';
import type { ServedSlots } from './served-slots.ts';

const { SIZE, HASH, SLOT } = RecordField;
/** More misses than a core can have in flight, and few enough lines to stay in its first-level cache. */
const OPS = 32;
const WORDS_PER_LINE = 16;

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
    const table = served.tableOf(slot);
    slots[count] = slot;
    found[count++] = arena.startOf(table) + 2 * homeOf(view.getInt32(at + HASH, true), arena.maskOf(table));
  }
  for (let i = 0; i < count; i++) found[i] = arenas[slots[i]]!.cells[found[i]];
  for (let i = 0; i < count; i++) {
    if (found[i] === 0) continue;
    const { cells, base } = arenas[slots[i]]!;
    const word = 2 * (found[i] - base);
    found[i] = cells[word] ^ cells[word + WORDS_PER_LINE];
  }
  return at;
}
