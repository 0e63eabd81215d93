/**
 * The query for one page of a listing (page.ts). It travels to a worker as an Op of kind list, possibly through
 * a process of another version, so its place in the op's fields is fixed. Only this file knows that place.
 */
import { Buffer } from 'node:buffer';
import { Kind, Op } from '../../platform/op.ts';

export interface ListCursor {
  readonly slot: number;
  /** The last key of that slot that was listed; empty at the slot's start. */
  readonly key: Uint8Array;
}

export interface ListQuery {
  readonly prefix: Uint8Array;
  /** Empty for any owner. */
  readonly owner: Uint8Array;
  readonly cursor: ListCursor;
  /** The most locks that the page may have. */
  readonly limit: number;
}

export function listQueryOp({ prefix, owner, cursor, limit }: ListQuery): Op {
  const op = new Op();
  op.kind = Kind.list;
  op.bytes = Buffer.concat([prefix, owner, cursor.key]);
  op.keyLength = prefix.length;
  op.ownerAt = prefix.length;
  op.ownerLength = owner.length;
  op.metadataAt = op.ownerAt + owner.length;
  op.metadataLength = cursor.key.length;
  op.ttlMs = limit;
  op.fencingToken = cursor.slot;
  op.slot = cursor.slot;
  return op;
}

/** The strings are views of the op's buffer. */
export function readListQuery(op: Op): ListQuery {
  const string = (at: number, length: number): Uint8Array => op.bytes.subarray(at, at + length);
  return {
    prefix: string(op.keyAt, op.keyLength),
    owner: string(op.ownerAt, op.ownerLength),
    cursor: { slot: op.fencingToken, key: string(op.metadataAt, op.metadataLength) },
    limit: op.ttlMs,
  };
}
