/**
 * Loads the index cells and rows of the next ops into the CPU cache before they are decided. Deciding
 * an op waits for one cache miss after the other. The loads of a short loop are independent, so the
 * CPU overlaps them.
 */
import { Kind } from '../../../platform/op.ts';
import { tableHash } from '../../../platform/tables/table-hash.ts';
import { type BatchBytes, RecordBits, RecordField } from '../../channel/op-record.ts';
import { ResponseFlag, type Round, TicketField } from '../responses/round.ts';
import { sessionAt, sessionLengthOf } from './record-rows.ts';
import type { ServedSlots } from '../slots/served-slots.ts';

const { SIZE, KIND, HASH, SLOT } = RecordField;
const { STATE, SLOT: TICKET_SLOT, ROW, TICKET_WORDS } = TicketField;
const { hasTimes: HAS_TIMES } = ResponseFlag;
/** More misses than a core can have in flight, and few enough lines to stay in its first-level cache. */
const SEARCHES = 64;

// An op searches for its lock, and in a session also for its stub and for the index cell of a new one.
const slots = new Int32Array(SEARCHES + 2);
const values = new Int32Array(SEARCHES + 2);
const isStub = new Uint8Array(SEARCHES + 2);
/** The slots of the acquires, which will probably add a row. */
const acquiring = new Int32Array(SEARCHES);
/** The result of each step, which the next one uses: a table, its home cell, and a row. */
const found = new Int32Array(SEARCHES + 2);
/** Unused loads would be optimized away. */
const loaded = new Int32Array(SEARCHES + 2);

/** Prefetches for the records from `from` on. Returns the offset of the first record that it left out. */
export function prefetch(served: ServedSlots, { view, length }: BatchBytes, from: number): number {
  let count = 0;
  let acquires = 0;
  let at = from;
  for (; at < length && count < SEARCHES; at += view.getUint16(at + SIZE, true)) {
    const slot = view.getUint16(at + SLOT, true);
    if (served.arenas[slot] === undefined) continue;
    setSearch(count++, slot, view.getInt32(at + HASH, true), 0);
    const kind = view.getUint8(at + KIND);
    if ((kind & RecordBits.KIND_BITS) === Kind.acquire) acquiring[acquires++] = slot;
    if ((kind & RecordBits.HAS_MORE) === 0) continue;
    const idLength = sessionLengthOf(view, at);
    if (idLength === 0) continue;
    setSearch(count++, slot, tableHash(view, sessionAt(view, at), idLength), 1);
    setSearch(count++, slot, served.counterOf(slot) + 1, 0);
  }
  loadCells(served, count);
  loadRows(served, count);
  loadFreeBlocks(served, acquires);
  return at;
}

/** Prefetches the rows and summaries that delivery reads, from ticket `from` on. Returns the first ticket that it left out. */
export function prefetchTickets(served: ServedSlots, { words, count }: Round, from: number): number {
  const { arenas } = served;
  let rows = 0;
  let ticket = from;
  for (; ticket < count && rows < SEARCHES; ticket++) {
    const at = ticket * TICKET_WORDS;
    if ((words[at + STATE] & HAS_TIMES) === 0 || arenas[words[at + TICKET_SLOT]] === undefined) continue;
    slots[rows] = words[at + TICKET_SLOT];
    found[rows++] = words[at + ROW];
  }
  for (let i = 0; i < rows; i++) loaded[i] = arenas[slots[i]]!.prefetch(found[i]) ^ served.prefetch(slots[i]);
  return ticket;
}

function setSearch(i: number, slot: number, value: number, stub: number): void {
  slots[i] = slot;
  values[i] = value;
  isStub[i] = stub;
}

function loadCells(served: ServedSlots, count: number): void {
  const { arenas } = served;
  for (let i = 0; i < count; i++) loaded[i] = served.prefetch(slots[i]);
  for (let i = 0; i < count; i++) {
    const arena = arenas[slots[i]]!;
    const table = served.tableOf(slots[i]);
    found[i] = arena.homeCellOf(isStub[i] === 0 ? table : arena.stubRegionOf(table), values[i]);
  }
  for (let i = 0; i < count; i++) loaded[i] = arenas[slots[i]]!.rowIn(found[i]);
}

function loadRows({ arenas }: ServedSlots, count: number): void {
  // Moves the hits to the front, so that the loop of loads has no branch to mispredict.
  let rows = 0;
  for (let i = 0; i < count; i++) {
    const row = arenas[slots[i]]!.likelyRow(found[i], values[i]);
    slots[rows] = slots[i];
    found[rows] = row;
    if (row !== 0) rows++;
  }
  for (let i = 0; i < rows; i++) loaded[i] = arenas[slots[i]]!.prefetch(found[i]);
}

/** Each free block links to the next, so only the loads of different arenas overlap. */
function loadFreeBlocks({ arenas }: ServedSlots, acquires: number): void {
  for (let i = 0; i < acquires; i++) arenas[acquiring[i]]!.beginPrefetchFree();
  for (let i = 0; i < acquires; i++) loaded[i] = arenas[acquiring[i]]!.prefetchFree();
}
