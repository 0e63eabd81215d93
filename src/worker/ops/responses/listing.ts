/**
 * Builds one page of a listing, slot by slot: the held locks in this worker's slots of one shard,
 * ordered by slot and name, from a cursor on. A lock is listed when a get would show
 * a holder. Like any read, the response is sent after a round trip. The number of rows
 * read for one page is bounded, not only the number of matches.
 */
import { Buffer } from 'node:buffer';
import { LIMITS } from '../../../platform/limits.ts';
import { hasWeightedHolder, heldLocks, holdersOf, oldestHolder } from '../../../lock/lock-view.ts';
import type { Slot } from '../../../lock/slot.ts';
import { sessionIdAt, sessionIdLength } from '../../../lock/table/stubs.ts';
import type { Op } from '../../../platform/op.ts';
import {
  addClaimEntry,
  entryExpiresAt,
  OpResponse,
  writeResponse,
} from '../../../protocol/binary/response.ts';
import { GrowingBytes } from '../../../protocol/bytes.ts';
import type { ListQuery } from '../../../protocol/binary/queries.ts';
import {
  addHeld,
  addListedSession,
  beginListEntry,
  beginListPage,
  endListPage,
} from '../../../protocol/binary/page.ts';
import { mayHaveSession } from '../../../protocol/binary/session-filter.ts';
import { addHolderPermits, describeLock, describeClaimEntry } from './describe.ts';
import { describeHeld } from './describe-claims.ts';
import { costMsOf } from './state-cost.ts';
import type { Round } from './round.ts';

const response = new OpResponse();

interface Query extends ListQuery {
  readonly now: number;
}

export class ListingPage {
  /** The slot to add or skip next. Once the page is complete, the next page begins there. */
  nextSlot: number;
  private readonly op: Op;
  private readonly query: ListQuery;
  private readonly slots: number;
  private readonly bytes = new GrowingBytes();
  private readonly covered: number[] = [];
  /** For each listed holder: the offset of its `expiresInMs`, and until when its claim is promised. */
  private readonly times: (readonly [at: number, promisedUntil: number])[] = [];
  private locks = 0;
  private scanned = 0;
  private hasEndedEarly = false;

  /** @param slots how many slots the cluster has */
  constructor(op: Op, query: ListQuery, slots: number) {
    this.op = op;
    this.query = query;
    this.slots = slots;
    this.nextSlot = this.query.cursor.slot;
    beginListPage(this.bytes);
  }

  get isComplete(): boolean {
    return this.hasEndedEarly || this.nextSlot >= this.slots;
  }

  /** Passes over a slot that the worker doesn't serve in this shard. */
  skip(): void {
    this.nextSlot++;
  }

  /** Adds the slot's matching locks, or ends the page where they no longer fit. */
  add(slot: Slot, now: number): void {
    this.hasEndedEarly = this.isFull || this.scanned >= LIMITS.listRowsMax;
    if (this.hasEndedEarly) return;
    this.covered.push(slot.number);
    this.scanned += slot.claims.count;
    if (slot.claims.count > 0) this.addRows(slot, matchingRows(slot, { ...this.query, now }), now);
    if (!this.hasEndedEarly) this.nextSlot++;
  }

  /** Writes the page into `round`. Returns what it will cost to render. */
  respond(round: Round, now: number): number {
    const { bytes, op, times } = this;
    for (const [at, until] of times) bytes.view.setUint32(at, Math.max(0, Math.floor(until - now)), true);
    response.id = op.id;
    endListPage(bytes, Math.min(this.nextSlot, this.slots), this.covered, response, this.query.withSessions);
    round.add(op, 0, 0, writeResponse(round.responses, response));
    return costMsOf(times.length, bytes.length);
  }

  /** Also checks the size in bytes, since locks with thousands of holders may fill a page long before its limit. */
  private get isFull(): boolean {
    return this.locks >= this.query.limit || this.bytes.length >= LIMITS.listPageBytesMax;
  }

  private addRows(slot: Slot, rows: readonly number[], now: number): void {
    for (const row of rows) {
      this.hasEndedEarly = this.isFull;
      if (this.hasEndedEarly) return;
      this.addRow(slot, row, now);
    }
  }

  private addRow(slot: Slot, row: number, now: number): void {
    const { bytes } = this;
    const { claims } = slot;
    describeLock(response, slot, row);
    const hasPermits = hasWeightedHolder(slot, row);
    const entryAt = bytes.length;
    beginListEntry(
      bytes,
      slot.number,
      claims.bytes,
      claims.keyAt(row),
      claims.keyLength(row),
      response,
      hasPermits,
    );
    for (const holder of holdersOf(slot, row)) {
      describeClaimEntry(response, slot, holder);
      this.times.push([entryExpiresAt(addClaimEntry(bytes, response)), claims.promisedUntil(holder)]);
    }
    if (hasPermits) addHolderPermits(bytes, slot, row);
    addHeld(bytes, entryAt, describeHeld(slot, oldestHolder(slot, row), now));
    if (this.query.withSessions) for (const holder of holdersOf(slot, row)) addSession(bytes, slot, holder);
    this.locks++;
  }
}

function addSession(page: GrowingBytes, { claims }: Slot, row: number): void {
  const stub = claims.stub(row);
  const string = (at: number, length: number): Uint8Array => claims.bytes.subarray(at, at + length);
  if (stub === 0) return addListedSession(page, string(0, 0), string(0, 0));
  const id = string(sessionIdAt(claims.arena, stub), sessionIdLength(claims.arena, stub));
  addListedSession(page, id, string(claims.principalAt(row), claims.principalLength(row)));
}

/** Returns one row of each matching lock of the slot, sorted by name, starting after the cursor. */
function matchingRows(slot: Slot, query: Query): number[] {
  const rows: number[] = [];
  for (const row of heldLocks(slot)) {
    if (hasWantedHolder(slot, row, query) && hasWantedKey(slot, row, query)) rows.push(row);
  }
  return rows.sort((a, b) => compareKeys(slot, a, b));
}

/** In place, because views for `Buffer.compare` would be allocated for each comparison. */
function compareKeys(slot: Slot, a: number, b: number): number {
  const { bytes } = slot;
  const aAt = slot.keyAt(a);
  const bAt = slot.keyAt(b);
  const common = Math.min(slot.keyLength(a), slot.keyLength(b));
  for (let i = 0; i < common; i++)
    if (bytes[aAt + i] !== bytes[bAt + i]) return bytes[aAt + i] - bytes[bAt + i];
  return slot.keyLength(a) - slot.keyLength(b);
}

function keyOf(slot: Slot, row: number): Uint8Array {
  const { claims } = slot;
  return claims.bytes.subarray(claims.keyAt(row), claims.keyAt(row) + claims.keyLength(row));
}

function hasWantedKey(slot: Slot, row: number, { prefix, cursor }: Query): boolean {
  const { bytes } = slot;
  const at = slot.keyAt(row);
  const length = slot.keyLength(row);
  if (length < prefix.length) return false;
  for (let i = 0; i < prefix.length; i++) if (bytes[at + i] !== prefix[i]) return false;
  // A prefix without a namespace also matches keys of other namespaces, which have a 0 byte after it.
  for (let i = prefix.length; i < length; i++) if (bytes[at + i] === 0) return false;
  if (slot.number !== cursor.slot || cursor.key.length === 0) return true;
  return Buffer.compare(keyOf(slot, row), cursor.key) > 0;
}

function hasWantedHolder(slot: Slot, row: number, query: Query): boolean {
  if (slot.contendedLockOf(row) === undefined) return isWanted(slot, row, query);
  for (const holder of holdersOf(slot, row)) if (isWanted(slot, holder, query)) return true;
  return false;
}

/** True when the claim in `row` has not ended, and it or its session may have the owner that the query names. */
function isWanted(slot: Slot, row: number, { owner, withSessions, sessionFilter, now }: Query): boolean {
  if (slot.freeAt(row) <= now) return false;
  if (owner.length === 0 || slot.hasOwner(row, owner, 0, owner.length)) return true;
  const stub = withSessions ? slot.claims.stub(row) : 0;
  if (stub === 0 || sessionFilter === undefined) return stub !== 0;
  const { arena, bytes } = slot.claims;
  return mayHaveSession(sessionFilter, bytes, sessionIdAt(arena, stub), sessionIdLength(arena, stub));
}
