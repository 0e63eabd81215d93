/**
 * A lock with several holders, with waiters, or with a lock delay. Nearly all locks
 * have one holder and no ContendedLock.
 *
 * The sets keep insertion order: holders in the order of their grants, waiters in
 * the order of the queue.
 */
import type { ClaimTable } from './claim-table.ts';
import type { HolderNotices } from './many-holders/holder-notices.ts';
import { RowKind } from './row-kinds.ts';
import { TokenIndex } from './many-holders/token-index.ts';

/** With more rows than this, an index finds the tokens instead of a linear search. */
const LINEAR_SEARCH_MAX = 8;

export class ContendedLock {
  readonly holders = new Set<number>();
  readonly waiters = new Set<number>();
  /** The sum of the holders' permits. */
  heldPermits = 0;
  /** The row of the lock delay, 0 = none. */
  delay = 0;
  /** The one row that the lock's key finds. */
  first: number;
  /** When an op last found no expired holder (monotonic ms). */
  checkedAt = -Infinity;
  /** Exists only if the last waiter found many holders. */
  notices: HolderNotices | undefined;
  /** Exists only when there are many rows. */
  private byToken: TokenIndex | undefined;

  constructor(first: number) {
    this.first = first;
  }

  get size(): number {
    return this.holders.size + this.waiters.size + (this.delay === 0 ? 0 : 1);
  }

  /** The lock has a holder or a waiter, not only a delay. */
  get isUsed(): boolean {
    return this.holders.size > 0 || this.waiters.size > 0;
  }

  /** Returns the oldest holder. Without holders: the first waiter, then the delay. */
  oldestRow(): number {
    for (const row of this.holders) return row;
    for (const row of this.waiters) return row;
    return this.delay;
  }

  add(claims: ClaimTable, row: number): void {
    const kind = claims.kind(row);
    if (kind === RowKind.delay) {
      this.delay = row;
      return;
    }
    if (kind === RowKind.waiter) this.waiters.add(row);
    else this.addHolder(claims, row);
    this.byToken?.add(claims, row);
  }

  /** Moves a waiter to the end of the holders. */
  promote(claims: ClaimTable, row: number): void {
    this.waiters.delete(row);
    this.addHolder(claims, row);
  }

  remove(claims: ClaimTable, row: number): void {
    if (this.delay === row) this.delay = 0;
    this.notices?.remove(row);
    if (this.holders.has(row)) this.heldPermits -= claims.permits(row);
    if (this.holders.delete(row) || this.waiters.delete(row)) this.byToken?.remove(claims, row);
  }

  /** The holder or waiter with this token, 0 = none. */
  find(claims: ClaimTable, bytes: Uint8Array, at: number, length: number): number {
    if (this.holders.size + this.waiters.size > LINEAR_SEARCH_MAX) {
      this.byToken ??= this.index(claims);
      return this.byToken.find(claims, bytes, at, length);
    }
    for (const row of this.holders) if (claims.hasToken(row, bytes, at, length)) return row;
    for (const row of this.waiters) if (claims.hasToken(row, bytes, at, length)) return row;
    return 0;
  }

  private addHolder(claims: ClaimTable, row: number): void {
    this.holders.add(row);
    this.heldPermits += claims.permits(row);
  }

  private index(claims: ClaimTable): TokenIndex {
    const byToken = new TokenIndex();
    for (const row of this.holders) byToken.add(claims, row);
    for (const row of this.waiters) byToken.add(claims, row);
    return byToken;
  }
}
