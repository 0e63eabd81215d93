/** The fields of a row, by the row's id. row-layout.ts describes the head, which all rows have. */
import type { Mode } from '../../platform/op.ts';
import { Arena } from './arena.ts';
import { RowFlag, type RowKind } from './row-kinds.ts';
import { RowBits, RowField } from './row-layout.ts';
import { batchAt, limitAt, lockDelayAt, modeAt, permitsAt, stubAt, timesAt } from './row-options.ts';
import { hasNumber, hasOwnTime } from './rows.ts';

const { MORE } = RowField;
const { NOT_PLAIN } = RowBits;

/** The source of a new row: an `Op`, an effect that is replayed, or an instance of this class. */
export class ClaimSource {
  readonly bytes: Uint8Array;
  hash = 0;
  keyAt = 0;
  keyLength = 0;
  tokenAt = 0;
  tokenLength = 0;
  ownerAt = 0;
  ownerLength = 0;
  metadataAt = 0;
  metadataLength = 0;
  principalAt = 0;
  principalLength = 0;
  limit = 0;
  /** 0 for a single permit. */
  permits = 0;
  lockDelayMs = 0;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

/**
 * A base class of ClaimTable rather than a member, because this saves one object load on the way
 * to a row.
 */
export abstract class RowFields {
  readonly arena: Arena;
  /** The index of this table in the arena. */
  readonly tableIndex: number;

  /** @param arena holds the rows of this table and of others */
  constructor(arena = new Arena(1)) {
    this.arena = arena;
    this.tableIndex = arena.addTable();
  }

  /** The memory of all rows. It is replaced by an insert or setMetadata of any table in the arena. */
  get bytes(): Uint8Array {
    return this.arena.bytes;
  }

  // The row must exist in this table. Check an id that may be stale with `exists` or `hasNumber`.

  fencingToken(row: number): number {
    return this.arena.fencingToken(row - this.arena.base);
  }
  /**
   * Monotonic ms until which the client may rely on the claim. For a bound row this
   * is the time of its stub. 0 = the grant is not committed yet.
   */
  promisedUntil(row: number): number {
    return this.arena.promisedUntil(this.timeRow(row) - this.arena.base);
  }
  /**
   * When the claim was granted or taken over by this owner, in monotonic ms rounded to 10 ms. 0 =
   * not armed yet.
   */
  grantedAt(row: number): number {
    return this.arena.grantedAt(row - this.arena.base);
  }
  /** For a claim that is never armed, because it has the times of its stub. */
  setGrantedAt(row: number, at: number): void {
    this.arena.setGrantedAt(row - this.arena.base, at);
  }
  /**
   * Monotonic ms at which the owner frees the row, by its own times or those of its
   * stub. Infinity = unarmed.
   */
  freeAt(row: number): number {
    return this.arena.freeAt(this.timeRow(row) - this.arena.base);
  }
  /** True while a grant or renewal of the row is in flight. Its commit will arm the row. */
  awaitsCommit(row: number): boolean {
    return this.arena.armings(row - this.arena.base) > 0;
  }
  /** For rows that are not armed by a round: waiters and delays. */
  setFreeAt(row: number, at: number): void {
    this.arena.setFreeAt(row - this.arena.base, at);
  }
  /** When the timer of the row's block fires: see Arena.timerAt. */
  timerAt(row: number): number {
    return this.arena.timerAt(row)!;
  }
  setTimerAt(row: number, at: number): void {
    this.arena.setTimerAt(row, at);
  }
  /** A signed 32-bit integer. */
  hash(row: number): number {
    return this.arena.hash(row - this.arena.base);
  }
  /** The row's own TTL. For a row that is bound to a session, use `effectiveTtlMs`. */
  ttlMs(row: number): number {
    return this.arena.ttlMs(row - this.arena.base);
  }
  setTtlMs(row: number, ttlMs: number): void {
    this.arena.setTtlMs(row - this.arena.base, ttlMs);
  }
  effectiveTtlMs(row: number): number {
    return this.ttlMs(this.hasOwnTime(row) ? row : this.stub(row) || row);
  }
  keyAt(row: number): number {
    return this.arena.keyAt(row - this.arena.base);
  }
  keyLength(row: number): number {
    return this.arena.keyLength(row - this.arena.base);
  }
  tokenAt(row: number): number {
    return this.keyAt(row) + this.keyLength(row);
  }
  tokenLength(row: number): number {
    return this.arena.tokenLength(row - this.arena.base);
  }
  ownerAt(row: number): number {
    return this.tokenAt(row) + this.tokenLength(row);
  }
  ownerLength(row: number): number {
    return this.arena.ownerLength(row - this.arena.base);
  }
  principalAt(row: number): number {
    return this.ownerAt(row) + this.ownerLength(row);
  }
  principalLength(row: number): number {
    return this.arena.principalLength(row - this.arena.base);
  }
  metadataAt(row: number): number {
    return this.metadataLength(row) === 0 ? 0 : this.arena.metadataAt(row - this.arena.base);
  }
  metadataLength(row: number): number {
    return this.arena.metadataLength(row - this.arena.base);
  }

  // ---- fields that most rows do not have

  /** An exclusive claim without any optional field, and the only row of its lock. It may have a listener. */
  isPlain(row: number): boolean {
    return (this.arena.u32[2 * (row - this.arena.base) + MORE] & NOT_PLAIN) === 0;
  }
  flags(row: number): number {
    return this.arena.flags(row - this.arena.base);
  }
  setFlags(row: number, flags: number): void {
    const { u32, base } = this.arena;
    const at = 2 * (row - base) + MORE;
    u32[at] = (u32[at] & 0xffff) | (flags << 16);
  }
  kind(row: number): RowKind {
    return (this.flags(row) & RowFlag.kind) as RowKind;
  }
  mode(row: number): Mode {
    return modeAt(this.arena, row - this.arena.base);
  }
  /** The limit of a semaphore, else 0. */
  limit(row: number): number {
    return limitAt(this.arena, row - this.arena.base);
  }
  /** The permits that the row takes from its semaphore; 1 in other modes. */
  permits(row: number): number {
    return permitsAt(this.arena, row - this.arena.base);
  }
  lockDelayMs(row: number): number {
    return lockDelayAt(this.arena, row - this.arena.base);
  }
  /** True if the row has the options of `source`. */
  hasOptionsOf(row: number, source: ClaimSource): boolean {
    return this.limit(row) === source.limit && this.permits(row) === (source.permits || 1);
  }
  /** The row of the session's stub that this row is bound to, 0 = none. */
  stub(row: number): number {
    return stubAt(this.arena, row - this.arena.base);
  }
  /** The row of the batch's stub, if this row is a pending part of an atomic batch, 0 = none. */
  batch(row: number): number {
    return batchAt(this.arena, row - this.arena.base);
  }
  isPending(row: number): boolean {
    return (this.flags(row) & RowFlag.pending) !== 0;
  }
  isContended(row: number): boolean {
    return (this.flags(row) & RowFlag.contendedLock) !== 0;
  }
  /** The row has times of its own, because it is not bound to a stub. */
  hasOwnTime(row: number): boolean {
    return hasOwnTime(this.arena, row - this.arena.base);
  }

  /** True while `row` has this number. Safe for any row id that was ever returned. */
  hasNumber(row: number, fencingToken: number): boolean {
    return hasNumber(this.arena, this.tableIndex, row, fencingToken);
  }

  /** True while this row exists. Safe for any row id that was ever returned. */
  exists(row: number): boolean {
    const { arena } = this;
    const at = row - arena.base;
    return at > 0 && arena.f64[at] > 0 && arena.tableOf(row) === this.tableIndex;
  }

  /** Returns the row that stores the times of `row`: the row itself, or its stub. */
  timeRow(row: number): number {
    return this.arena.base + timesAt(this.arena, row - this.arena.base);
  }
}
