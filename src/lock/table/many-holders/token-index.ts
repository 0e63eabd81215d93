/** Finds the rows of one lock by their tokens. The keys are hashes, because a string would cost an allocation. */
import { viewOf } from '../../../platform/byte-ranges.ts';
import { tableHash } from '../../../platform/tables/table-hash.ts';
import type { ClaimTable } from '../claim-table.ts';

export class TokenIndex {
  private readonly byHash = new Map<number, number>();
  /** The rows whose hash was taken. Even a lock with 10,000 holders rarely has one. */
  private collided: number[] = [];

  add(claims: ClaimTable, row: number): void {
    const hash = hashOfRow(claims, row);
    if (this.byHash.has(hash)) this.collided.push(row);
    else this.byHash.set(hash, row);
  }

  remove(claims: ClaimTable, row: number): void {
    if (this.collided.includes(row)) this.collided = this.collided.filter((other) => other !== row);
    else this.byHash.delete(hashOfRow(claims, row));
  }

  /** 0 = none. */
  find(claims: ClaimTable, bytes: Uint8Array, at: number, length: number): number {
    const row = this.byHash.get(tokenHash(viewOf(bytes), at, length));
    if (row !== undefined && claims.hasToken(row, bytes, at, length)) return row;
    for (const other of this.collided) if (claims.hasToken(other, bytes, at, length)) return other;
    return 0;
  }
}

/** A small integer, which a Map compares fastest. */
export function tokenHash(view: DataView, at: number, length: number): number {
  return tableHash(view, at, length) >> 2;
}

function hashOfRow(claims: ClaimTable, row: number): number {
  return tokenHash(claims.arena.view, claims.tokenAt(row), claims.tokenLength(row));
}
