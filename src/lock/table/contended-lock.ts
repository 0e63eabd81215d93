/**
 * A lock with several holders, with waiters, or with a lock delay. Nearly all locks
 * have one holder and no ContendedLock.
 *
 * Holders are in the order of their grants, and waiters in the order of the queue.
 */
import type { ClaimTable } from './claim-table.ts';
import type { QueueIndex } from './long-queue/queue-index.ts';
import type { HolderNotices } from './many-holders/holder-notices.ts';
import { RowKind } from './row-kinds.ts';
import { TokenIndex } from './many-holders/token-index.ts';

/** With more rows than this, an index finds the tokens instead of a linear search. */
const LINEAR_SEARCH_MAX = 8;

export class ContendedLock {
  /** Rows by their fencing tokens, so that an adopted claim keeps its position although it gets a new row. */
  readonly holders = new Map<number, number>();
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
  /** Exists only if the queue is long, and had to be searched. */
  queueIndex: QueueIndex | undefined;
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
    for (const row of this.holders.values()) return row;
    for (const row of this.waiters) return row;
    return this.delay;
  }

  add(claims: ClaimTable, row: number): void {
    const kind = claims.kind(row);
    if (kind === RowKind.delay) {
      this.delay = row;
      return;
    }
    if (kind === RowKind.waiter) this.addWaiter(row);
    else this.addHolder(claims, row);
    this.byToken?.add(claims, row);
  }

  /** Moves a waiter that has got its fencing token to the end of the holders. */
  promote(claims: ClaimTable, row: number): void {
    this.removeWaiter(row);
    this.addHolder(claims, row);
  }

  remove(claims: ClaimTable, row: number): void {
    if (this.delay === row) this.delay = 0;
    this.notices?.remove(row);
    const isHolder = claims.kind(row) === RowKind.claim && this.holders.delete(claims.fencingToken(row));
    if (isHolder) this.heldPermits -= claims.permits(row);
    if (isHolder || this.removeWaiter(row)) this.byToken?.remove(claims, row);
  }

  /** `replace` frees a holder's row, and returns a new one with the same fencing token and permits. */
  replaceHolder(claims: ClaimTable, row: number, replace: () => number): number {
    this.notices?.remove(row);
    this.byToken?.remove(claims, row);
    const added = replace();
    this.holders.set(claims.fencingToken(added), added);
    this.byToken?.add(claims, added);
    if (this.first === row) this.first = added;
    return added;
  }

  /** Puts holders and waiters back into the order of their numbers, after some were added again. */
  sort(claims: ClaimTable): void {
    const byNumber = (a: number, b: number): number => claims.fencingToken(a) - claims.fencingToken(b);
    const [holders, waiters] = [[...this.holders.values()].sort(byNumber), [...this.waiters].sort(byNumber)];
    this.holders.clear();
    this.waiters.clear();
    for (const row of holders) this.holders.set(claims.fencingToken(row), row);
    for (const row of waiters) this.waiters.add(row);
    this.queueIndex = undefined;
  }

  /** The holder or waiter with this token, 0 = none. */
  find(claims: ClaimTable, bytes: Uint8Array, at: number, length: number): number {
    if (this.holders.size + this.waiters.size > LINEAR_SEARCH_MAX) {
      this.byToken ??= this.index(claims);
      return this.byToken.find(claims, bytes, at, length);
    }
    for (const row of this.holders.values()) if (claims.hasToken(row, bytes, at, length)) return row;
    for (const row of this.waiters) if (claims.hasToken(row, bytes, at, length)) return row;
    return 0;
  }

  private addHolder(claims: ClaimTable, row: number): void {
    this.holders.set(claims.fencingToken(row), row);
    this.heldPermits += claims.permits(row);
  }

  private addWaiter(row: number): void {
    this.waiters.add(row);
    if (this.queueIndex?.isFull) this.queueIndex = undefined;
    this.queueIndex?.add(row);
  }

  private removeWaiter(row: number): boolean {
    if (!this.waiters.delete(row)) return false;
    this.queueIndex?.remove(row);
    if (this.waiters.size === 0) this.queueIndex = undefined;
    return true;
  }

  private index(claims: ClaimTable): TokenIndex {
    const byToken = new TokenIndex();
    for (const row of this.holders.values()) byToken.add(claims, row);
    for (const row of this.waiters) byToken.add(claims, row);
    return byToken;
  }
}
