/**
 * One page of a listing, as a worker sends it to the front, possibly through another process. It is the
 * `page` section of a response. Clients receive it as JSON.
 *
 *   page  := next:u32 count:u32 entry* cover           little-endian
 *   entry := slot:u16 keyLength:u16 key state permits? held? session*     `state` and `permits` as in response.ts
 *   held  := heldMs:f64 atLeast:u8
 *   session := idLength:u8 id principalLength:u8 principal           the id is empty for a holder without one
 *   cover := from:u16 bits:u8*                         to the end of the page
 *
 * The top bit of `keyLength` is set if the entry has `permits`, and the next bit if it has `held`. The top bit
 * of `next` is set if each entry has one `session` per holder, which only a query `withSessions` asks for.
 *
 * Entries are ordered by slot, then by the bytes of the key. `next` is the slot where
 * the next page begins, or the number of slots at the end of the list. If the last entry
 * is in that slot, the next page begins after its key.
 *
 * The cover lists the slots that the page includes: bit i % 8 of byte i / 8 is set when
 * the worker owned slot from + i and searched it. Slots may change owners while pages are
 * collected. The covers show whether all pages together have a gap, or whether two pages
 * include the same slot.
 *
 * In a page of jobs, an entry has `length:u16 json` in place of the state: the job's last firing, and the members
 * that follow it in the API's object.
 *
 * The page for a `sessions` query has a filter (session-filter.ts) in place of entries, and the top bit of `next`.
 *
 * The request is a list query (queries.ts), whose `queriedShard` is the index of the shard in the shards file.
 */
import { Buffer } from 'node:buffer';
import { copyBytes, type GrowingBytes, need, ProtocolError, type ByteSource } from '../bytes.ts';
import {
  type OpResponse,
  PERMITS_BYTES,
  readState,
  Section,
  STATE_HEAD_BYTES,
  writeStateHead,
} from './response.ts';
import type { Held } from '../claim-fields.ts';
import { SESSION_FILTER_BYTES } from './session-filter.ts';

const PAGE_HEAD_BYTES = 8;
const ENTRY_HEAD_BYTES = 4;
const HAS_PERMITS = 0x8000;
const HAS_HELD = 0x4000;
const HELD_BYTES = 9;
const HAS_SESSIONS = 0x8000_0000;

/** Both strings have one character per byte. The id is a secret, and must not reach a client. */
export interface ListedSession {
  readonly id: string;
  readonly principal: string;
}

/** Begins a new page in `page` and discards its old content. */
export function beginListPage(page: GrowingBytes): void {
  page.reset();
  page.ensure(PAGE_HEAD_BYTES);
  page.length = PAGE_HEAD_BYTES;
  page.view.setUint32(4, 0, true);
}

/**
 * Begins the entry of a lock with any number of holders. Then call addClaimEntry (response.ts) once for
 * each of the `state.holderCount` holders, and if `hasPermits` is set, addPermits for each.
 */
export function beginListEntry(
  page: GrowingBytes,
  slot: number,
  keys: Uint8Array,
  keyAt: number,
  keyLength: number,
  state: OpResponse,
  hasPermits = false,
): void {
  page.ensure(ENTRY_HEAD_BYTES + keyLength + STATE_HEAD_BYTES);
  const at = page.length;
  page.view.setUint16(at, slot, true);
  page.view.setUint16(at + 2, keyLength | (hasPermits ? HAS_PERMITS : 0), true);
  const stateAt = copyBytes(keys, keyAt, keyLength, page.bytes, at + ENTRY_HEAD_BYTES);
  page.length = writeStateHead(page, stateAt, state);
  state.entriesAt = page.length;
  page.view.setUint32(4, page.view.getUint32(4, true) + 1, true);
}

/** Call after the holders and permits of the entry that began at `entryAt`. */
export function addHeld(page: GrowingBytes, entryAt: number, { heldMs, heldAtLeast }: Held): void {
  page.ensure(HELD_BYTES);
  const { view, length } = page;
  view.setUint16(entryAt + 2, view.getUint16(entryAt + 2, true) | HAS_HELD, true);
  view.setFloat64(length, heldMs, true);
  view.setUint8(length + 8, heldAtLeast ? 1 : 0);
  page.length += HELD_BYTES;
}

export function addJobEntry(page: GrowingBytes, slot: number, key: Uint8Array, last: Uint8Array): void {
  page.ensure(ENTRY_HEAD_BYTES + key.length + 2 + last.length);
  const { view, bytes, length } = page;
  view.setUint16(length, slot, true);
  view.setUint16(length + 2, key.length, true);
  const lastAt = copyBytes(key, 0, key.length, bytes, length + ENTRY_HEAD_BYTES);
  view.setUint16(lastAt, last.length, true);
  page.length = copyBytes(last, 0, last.length, bytes, lastAt + 2);
  view.setUint32(4, view.getUint32(4, true) + 1, true);
}

/** Call for each holder at the end of an entry. */
export function addListedSession(page: GrowingBytes, id: Uint8Array, principal: Uint8Array): void {
  page.ensure(2 + id.length + principal.length);
  for (const string of [id, principal]) {
    page.bytes[page.length] = string.length;
    page.length = copyBytes(string, 0, string.length, page.bytes, page.length + 1);
  }
}

export function addSessionFilter(page: GrowingBytes, filter: Uint8Array): void {
  page.ensure(filter.length);
  page.length = copyBytes(filter, 0, filter.length, page.bytes, page.length);
}

/** Adds the sessions of the page at `at` to `filter`, and returns the offset of its cover. */
export function readSessionFilter(source: ByteSource, at: number, end: number, filter: Uint8Array): number {
  const filterAt = readListPage(source, at, end, new ListPage());
  const coverAt = need(filterAt, SESSION_FILTER_BYTES, end);
  for (let i = 0; i < SESSION_FILTER_BYTES; i++) filter[i] |= source.bytes[filterAt + i];
  return coverAt;
}

/**
 * Ends the page and makes it the detail of `response`, which gets status 200 and no error code.
 * @param covered the slots that the page includes, in ascending order
 */
export function endListPage(
  page: GrowingBytes,
  nextSlot: number,
  covered: readonly number[],
  response: OpResponse,
  hasSessions = false,
): void {
  page.view.setUint32(0, nextSlot + (hasSessions ? HAS_SESSIONS : 0), true);
  writeCover(page, covered);
  response.status = 200;
  response.code = 0;
  response.sections = Section.detail;
  response.detailBytes = page.bytes;
  response.detailAt = 0;
  response.detailLength = page.length;
}

function writeCover(page: GrowingBytes, covered: readonly number[]): void {
  const from = covered[0] ?? 0;
  const size = covered.length === 0 ? 0 : ((covered[covered.length - 1] - from) >> 3) + 1;
  page.ensure(2 + size);
  const { view, bytes, length } = page;
  view.setUint16(length, from, true);
  const at = length + 2;
  bytes.fill(0, at, at + size);
  for (const slot of covered) bytes[at + ((slot - from) >> 3)] |= 1 << ((slot - from) & 7);
  page.length = at + size;
}

/** A page that is read one entry at a time. */
export class ListPage {
  next = 0;
  count = 0;
  hasSessions = false;
  /** The entry that `readListEntry` has read last. */
  slot = 0;
  keyAt = 0;
  keyLength = 0;
  stateAt = 0;
  held: Held | undefined = undefined;
  /** By holder, if the page has sessions. */
  sessions: (ListedSession | undefined)[] = [];
}

/** Reads the head of the page at `at`, which ends at `end`; returns the offset of its first entry. */
export function readListPage({ view }: ByteSource, at: number, end: number, page: ListPage): number {
  if (at + PAGE_HEAD_BYTES > end) throw new ProtocolError(`page at ${at}: incomplete head`);
  page.next = view.getUint32(at, true) % HAS_SESSIONS;
  page.hasSessions = view.getUint32(at, true) >= HAS_SESSIONS;
  page.count = view.getUint32(at + 4, true);
  return at + PAGE_HEAD_BYTES;
}

/** Reads the entry at `at` into `page` and its state into `state`; returns the offset of the next one. */
export function readListEntry(
  source: ByteSource,
  at: number,
  end: number,
  page: ListPage,
  state: OpResponse,
): number {
  if (at + ENTRY_HEAD_BYTES > end) throw new ProtocolError(`entry at ${at}: incomplete head`);
  page.slot = source.view.getUint16(at, true);
  const lengthAndFlag = source.view.getUint16(at + 2, true);
  page.keyLength = lengthAndFlag & ~(HAS_PERMITS | HAS_HELD);
  page.keyAt = at + ENTRY_HEAD_BYTES;
  page.stateAt = page.keyAt + page.keyLength;
  const next = readState(source, page.stateAt, end, state);
  state.permitsAt = lengthAndFlag & HAS_PERMITS ? next : 0;
  const heldAt = state.permitsAt === 0 ? next : need(next, state.holderCount * PERMITS_BYTES, end);
  const sessionsAt = lengthAndFlag & HAS_HELD ? need(heldAt, HELD_BYTES, end) : heldAt;
  page.held = sessionsAt === heldAt ? undefined : readHeld(source, heldAt);
  return page.hasSessions ? readSessions(source, sessionsAt, end, page, state.holderCount) : sessionsAt;
}

function readHeld({ view }: ByteSource, at: number): Held {
  return { heldMs: view.getFloat64(at, true), heldAtLeast: view.getUint8(at + 8) === 1 || undefined };
}

/** Like `readListEntry`. The job's last firing is from `page.stateAt` to the offset that is returned. */
export function readJobEntry({ view }: ByteSource, at: number, end: number, page: ListPage): number {
  page.keyAt = need(at, ENTRY_HEAD_BYTES, end);
  page.slot = view.getUint16(at, true);
  page.keyLength = view.getUint16(at + 2, true);
  page.stateAt = need(page.keyAt + page.keyLength, 2, end);
  return need(page.stateAt, view.getUint16(page.stateAt - 2, true), end);
}

function readSessions(
  { bytes }: ByteSource,
  from: number,
  end: number,
  page: ListPage,
  count: number,
): number {
  let at = from;
  const readString = (): string => {
    const start = need(at, 1, end);
    at = need(start, bytes[at], end);
    return Buffer.from(bytes.subarray(start, at)).toString('latin1');
  };
  page.sessions = Array.from({ length: count }, () => {
    const session = { id: readString(), principal: readString() };
    return session.id === '' ? undefined : session;
  });
  return at;
}

/** The slots that the page includes. `at` is the end of its last entry, `end` is the end of the page. */
export function readListCover({ view, bytes }: ByteSource, at: number, end: number): number[] {
  if (at + 2 > end) throw new ProtocolError(`cover at ${at}: incomplete head`);
  const from = view.getUint16(at, true);
  const slots: number[] = [];
  for (let byte = at + 2; byte < end; byte++) {
    for (let bit = 0; bit < 8; bit++) {
      if ((bytes[byte] & (1 << bit)) !== 0) slots.push(from + (byte - at - 2) * 8 + bit);
    }
  }
  return slots;
}
