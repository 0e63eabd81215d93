/**
 * The state of one slot: its claims, the tokens of claims that ended recently, and
 * the counter that numbers all effects. The fencing token of a grant is the number
 * of its effect, so tokens rise with the counter. In case the stored counter was an old
 * one, it jumps to a floor before the first effect after the slot was loaded (`raiseToFloor`).
 *
 * The numbers that a plain op needs are accessors for the slot's summary
 * (lock/table/slot-summary.ts), so the worker's fast path can use them without this object.
 */
import { LIMITS } from '../platform/limits.ts';
import { viewOf } from '../platform/byte-ranges.ts';
import type { Arena } from './table/arena.ts';
import { ClaimTable } from './table/claim-table.ts';
import type { ContendedLock } from './table/contended-lock.ts';
import { EndedTokens } from './table/ended-tokens.ts';
import { JobTable } from './table/job-table.ts';
import { latin1 } from './latin1.ts';
import type { SessionLosses } from './session-state/session-losses.ts';
import type { SessionSlots } from './session-state/session-slots.ts';
import { RowFlag } from './table/row-kinds.ts';
import { SummaryField, SummaryFlag } from './table/slot-summary.ts';
import { boundCount, findStub } from './table/stubs.ts';
import type { Waiter } from './waiter.ts';
import { unarmAll } from './table/rows.ts';

/**
 * Approximate bytes of a claim in a checkpoint without its strings, of an ended token, of an expired
 * session, and of a chunk's framing.
 */
const CLAIM_BYTES = 18;
const ENDED_BYTES = 11;
const EXPIRED_BYTES = 9;
const FRAME_BYTES = 32;

/** Approximate memory of a row without its strings: its head, options, index cell and timer. */
const ROW_MEMORY_BYTES = 96;
/** Blocks are rounded up to their size class. */
const TEXT_MEMORY_FACTOR = 9 / 8;
/** The objects of a session, and of each row of a contended lock, with room for the garbage collector. */
const SESSION_HEAP_BYTES = 1_024;
const CONTENDED_HEAP_BYTES = 512;

const { COUNTER, CHANGED_IN, SERVED_FROM, FLAGS, SHARD, ANNOUNCEMENT } = SummaryField;
const { EXTRAS, CLEAN, AWAITS_FLOOR } = SummaryFlag;

/** Returns a number above all that the slot has ever used. */
export type TokenFloor = () => number;

/** The largest size that `isFull` can see in a slot with these rows, however many ended tokens it remembers. */
export function sizeBytesBound(rows: number, textBytes: number): number {
  return FRAME_BYTES + rows * CLAIM_BYTES + textBytes + 2 * LIMITS.endedTokensMax * ENDED_BYTES;
}

/**
 * The watched keys (latin1), with the data that the worker keeps for each. `count`
 * is cheaper to read than the size of a Map.
 */
class WatchedKeys extends Map<string, unknown> {
  count = 0;

  override set(key: string, value: unknown): this {
    super.set(key, value);
    this.count = this.size;
    return this;
  }

  override delete(key: string): boolean {
    const had = super.delete(key);
    this.count = this.size;
    return had;
  }

  override clear(): void {
    super.clear();
    this.count = 0;
  }
}

/** Data that only few rows have, in maps by row. Most slots never create this object. */
class Extras {
  /** Every row of a contended lock → its ContendedLock. */
  readonly contendedLocks = new Map<number, ContendedLock>();
  /** Row of a session → the slots that it has locks in. */
  readonly sessionSlots = new Map<number, SessionSlots>();
  /** The tokens of ended claims that were acquired with an Idempotency-Key. */
  readonly endedKeyed = new EndedTokens(LIMITS.idempotencyWindowMs);

  // ---- in memory only, not in the journal
  /** Row of a waiter → the client that waits for the response. A waiter without an entry is detached. */
  readonly attached = new Map<number, Waiter>();
  /** Rows of the waiters that are passed over, because their clients have stopped responding. */
  readonly silent = new Set<number>();
  /** Managed by the worker. The machine only checks whether a key is present. */
  readonly watched = new WatchedKeys();
  /** Free locks that have yet to be granted to waiters: see `grantBacklog`. */
  readonly backlog = new Set<ContendedLock>();
}

export class Slot extends ClaimTable {
  readonly number: number;
  /** Shared with the other slots of the arena. This slot's tokens are those of its table. */
  readonly ended: EndedTokens;
  /** True once `addRow` has added a row with a lock delay. Read when a loaded slot is first served. */
  hadLockDelay = false;
  /** The rows still have the times of an earlier term. Call `dropOldTimes` before using any. */
  hasOldTimes = false;
  /** The numbers that the counter has jumped over since `servedFrom`. */
  skipped = 0;
  /** Claims and waiters up to this number may be older than their rows say. */
  untimedUpTo = 0;
  /** Most slots have none. */
  losses: SessionLosses | undefined = undefined;
  private floor: TokenFloor | undefined;
  /** The records of firings. Undefined until `jobTable` is called. */
  jobs: JobTable | undefined = undefined;
  private maybeExtras: Extras | undefined;
  /** The keys (latin1) of the stubs in `ended` whose replayed end was no expiry. In memory only. */
  private releasedStubs: Set<string> | undefined;

  /**
   * @param endedKeepMs how long the token of an ended claim is rejected: twice the
   *   request timeout
   * @param arena memory for the rows, shared with other slots
   */
  constructor(number: number, endedKeepMs: number, arena?: Arena) {
    super(arena);
    this.number = number;
    this.ended = this.arena.endedTokens(endedKeepMs);
    this.setClean(true);
  }

  /** The number of the last effect, 0 = none yet. */
  get counter(): number {
    return this.summary.getFloat64(this.summaryAt + COUNTER, true);
  }
  set counter(number: number) {
    this.summary.setFloat64(this.summaryAt + COUNTER, number, true);
  }

  /** The counter when this worker began to serve the slot. The audit trail has no duration for earlier claims. */
  get servedFrom(): number {
    return this.summary.getFloat64(this.summaryAt + SERVED_FROM, true);
  }
  set servedFrom(number: number) {
    this.summary.setFloat64(this.summaryAt + SERVED_FROM, number, true);
  }

  /** The number of the worker's round that has the slot's last effect. */
  get changedIn(): number {
    return this.summary.getFloat64(this.summaryAt + CHANGED_IN, true);
  }
  set changedIn(round: number) {
    this.summary.setFloat64(this.summaryAt + CHANGED_IN, round, true);
  }

  /** The index of the shard in which the worker serves the slot. */
  get shard(): number {
    return this.summary.getInt32(this.summaryAt + SHARD, true);
  }

  /** The number of the announcement with which the worker began to serve the slot. */
  get announcement(): number {
    return this.summary.getInt32(this.summaryAt + ANNOUNCEMENT, true);
  }

  /** Makes the next call of `raiseToFloor` consult `floor`. */
  awaitFloor(floor: TokenFloor): void {
    this.floor = floor;
    this.setSummaryFlag(AWAITS_FLOOR, true);
  }

  /**
   * Call this before each effect, not only before grants. Otherwise the effects of an older copy could reach the end
   * of the slot's audit chain, and the jump would hide the gap.
   */
  raiseToFloor(effects: { raised(slot: Slot, to: number): void }): void {
    if ((this.summary.getInt32(this.summaryAt + FLAGS, true) & AWAITS_FLOOR) === 0) return;
    const floor = this.floor!();
    this.setSummaryFlag(AWAITS_FLOOR, false);
    if (floor <= this.counter + 1) return;
    this.counter++;
    effects.raised(this, floor);
    this.skipped = floor - this.counter;
    this.counter = floor;
  }

  markUntimed(number: number): void {
    this.untimedUpTo = Math.max(this.untimedUpTo, number);
  }

  /** Whether the age of this claim or waiter is only a lower bound. */
  isUntimed(row: number): boolean {
    return this.fencingToken(row) <= this.untimedUpTo;
  }

  /** Records whether the slot has had no effect since its last checkpoint began. */
  setClean(isClean: boolean): void {
    this.setSummaryFlag(CLEAN, isClean);
  }

  private setSummaryFlag(flag: number, isSet: boolean): void {
    const flags = this.summary.getInt32(this.summaryAt + FLAGS, true);
    this.summary.setInt32(this.summaryAt + FLAGS, isSet ? flags | flag : flags & ~flag, true);
  }

  /**
   * The table of the slot's rows. It is the slot itself, because a separate object
   * would cost one more memory load.
   */
  get claims(): this {
    return this;
  }

  /** Data that only few rows have. Created on first use, so check `hasExtras` first. */
  get extras(): Extras {
    // The caller may add a watch or a keyed token.
    this.setSummaryFlag(EXTRAS, true);
    return (this.maybeExtras ??= new Extras());
  }

  jobTable(): JobTable {
    return (this.jobs ??= new JobTable());
  }

  /** Whether any key is watched or any keyed token has ended. If not, clears the summary's flag EXTRAS. */
  refreshExtrasFlag(): boolean {
    const isSet = this.isWatched || (this.maybeExtras?.endedKeyed.count(0) ?? 0) > 0;
    this.setSummaryFlag(EXTRAS, isSet);
    return isSet;
  }

  get hasExtras(): boolean {
    return this.maybeExtras !== undefined;
  }

  /** True if a client, or the cache, watches a lock of this slot. */
  get isWatched(): boolean {
    return this.maybeExtras !== undefined && this.maybeExtras.watched.count !== 0;
  }

  /** True if the lock with this key is watched. */
  isWatchedKey(bytes: Uint8Array, at: number, length: number): boolean {
    return this.isWatched && this.maybeExtras!.watched.has(latin1(bytes, at, length));
  }

  /** True if `grantBacklog` has work to do. */
  get hasBacklog(): boolean {
    return this.maybeExtras !== undefined && this.maybeExtras.backlog.size > 0;
  }

  /** True if the token belongs to a claim that ended recently. */
  hasEnded(hash: number, bytes: Uint8Array, at: number, length: number, now: number): boolean {
    const view = viewOf(bytes);
    if (this.ended.has(this.tableIndex, hash, view, at, length, now)) return true;
    return this.maybeExtras !== undefined && this.maybeExtras.endedKeyed.has(0, hash, view, at, length, now);
  }

  /** Records that the claim's token has ended. */
  rememberToken(row: number, now: number): void {
    const isKeyed = (this.flags(row) & RowFlag.keyed) !== 0;
    const tokens = isKeyed ? this.extras.endedKeyed : this.ended;
    const table = isKeyed ? 0 : this.tableIndex;
    tokens.add(table, this.hash(row), this.arena.view, this.tokenAt(row), this.tokenLength(row), now);
  }

  /** Undoes the last `rememberToken`, if it was for this row. Returns false if that is not possible. */
  forgetToken(row: number): boolean {
    const [tokens, table] =
      this.flags(row) & RowFlag.keyed ? [this.extras.endedKeyed, 0] : [this.ended, this.tableIndex];
    return tokens.undoAdd(table, this.hash(row), this.arena.view, this.tokenAt(row), this.tokenLength(row));
  }

  /** Makes a slot that was served like one that was just loaded. It visits no row. */
  forgetTimes(): void {
    this.hasOldTimes = true;
    this.maybeExtras?.backlog.clear();
    this.changedIn = 0;
    this.setClean(true);
  }

  dropOldTimes(): void {
    if (this.hasOldTimes) unarmAll(this.arena, this.tableIndex);
    this.hasOldTimes = false;
  }

  /** Remembers the key of an ended session or stub, so that a late request can't open it again. */
  rememberStub(row: number, now: number): void {
    this.ended.add(this.tableIndex, 0, this.arena.view, this.keyAt(row), this.keyLength(row), now);
  }

  /** True if a session or stub with this key ended recently. */
  hasEndedStub(key: Uint8Array, at: number, length: number, now: number): boolean {
    return this.ended.has(this.tableIndex, 0, viewOf(key), at, length, now);
  }

  /** Call before the end of a session's stub is replayed. The ended tokens don't keep its reason. */
  replaysStubEnd(row: number, isReleased: boolean): void {
    // A stub that expires empty leaves no trace.
    if (!isReleased && boundCount(this.arena, row) === 0) return;
    const key = latin1(this.bytes, this.keyAt(row), this.keyLength(row));
    if (isReleased) (this.releasedStubs ??= new Set()).add(key);
    else this.releasedStubs?.delete(key);
  }

  /** True if the journal has shown that the client ended this stub's session. */
  wasStubReleased(key: Uint8Array, at: number, length: number): boolean {
    return this.releasedStubs?.has(latin1(key, at, length)) ?? false;
  }

  /** The ContendedLock of the lock of `row`; undefined for a lock with a single holder, and for row 0. */
  contendedLockOf(row: number): ContendedLock | undefined {
    return this.isContended(row) ? this.extras.contendedLocks.get(row) : undefined;
  }

  /** The row of the stub with this key, 0 = none. */
  findStub(bytes: Uint8Array, keyAt: number, keyLength: number): number {
    return findStub(this.arena, this.tableIndex, viewOf(bytes), keyAt, keyLength);
  }

  /** The stubs of sessions and atomic batches, oldest first. */
  stubs(): number[] {
    return this.sortByNumber(this.arena.rowsOf(this.arena.stubRegionOf(this.tableIndex)));
  }

  sortByNumber(rows: number[]): number[] {
    return rows.length < 2 ? rows : rows.sort((a, b) => this.fencingToken(a) - this.fencingToken(b));
  }

  override dispose(): void {
    super.dispose();
    this.ended.dispose(this.tableIndex);
  }

  /** Removes the ended tokens that have expired. `now` is monotonic ms. */
  forgetEnded(now: number): void {
    this.ended.forget(this.tableIndex, now);
    this.maybeExtras?.endedKeyed.forget(0, now);
    if (this.releasedStubs === undefined) return;
    for (const key of this.releasedStubs)
      if (!this.hasEndedStub(Buffer.from(key, 'latin1'), 0, key.length, now)) this.releasedStubs.delete(key);
  }

  /** True if the slot must not get more rows. */
  get isFull(): boolean {
    return this.sizeBytes - this.recordBytes >= LIMITS.slotBytesMax || this.arena.isOutOfSpace;
  }

  /** Approximate size of a checkpoint of this slot. */
  get sizeBytes(): number {
    return FRAME_BYTES + this.count * CLAIM_BYTES + this.textBytes + this.endedBytes + this.recordBytes;
  }

  /** The records of firings and of expired sessions. They have bounds of their own, and take no room from locks. */
  private get recordBytes(): number {
    return this.jobBytes + (this.losses?.expired.length ?? 0) * EXPIRED_BYTES;
  }

  /** The part of `sizeBytes` that is records of firings. */
  get jobBytes(): number {
    return this.jobs?.storedBytes ?? 0;
  }

  /** Approximate memory of the rows. Ended tokens, watches and records of firings have bounds of their own. */
  get memoryBytes(): number {
    const bytes = this.count * ROW_MEMORY_BYTES + this.textBytes * TEXT_MEMORY_FACTOR;
    if (this.maybeExtras === undefined) return bytes;
    const { sessionSlots, contendedLocks } = this.maybeExtras;
    return bytes + sessionSlots.size * SESSION_HEAP_BYTES + contendedLocks.size * CONTENDED_HEAP_BYTES;
  }

  /** The part of `sizeBytes` that is ended tokens. */
  get endedBytes(): number {
    const keyed = this.maybeExtras === undefined ? 0 : this.maybeExtras.endedKeyed.count(0);
    return (this.ended.count(this.tableIndex) + keyed) * ENDED_BYTES;
  }
}
