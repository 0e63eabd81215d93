/** The cursor of a listing, which clients treat as opaque: the slot and key of a position in base64url. */
import { LIMITS } from '../../../platform/limits.ts';
import type { Position } from './list-scope.ts';

/** Longest key of a position: it may be one byte longer than any key of a lock. */
const POSITION_BYTES_MAX = LIMITS.namespaceBytesMax + 1 + LIMITS.nameBytesMax + 1;

export function writeCursor({ slot, key }: Position): string {
  const head = Buffer.alloc(2);
  head.writeUInt16LE(slot);
  return Buffer.concat([head, key]).toString('base64url');
}

/** Without a cursor, a listing starts at the beginning. Returns undefined if no listing can have written it. */
export function readCursor(cursor: string | undefined, slots: number): Position | undefined {
  if (cursor === undefined) return { slot: 0, key: Buffer.alloc(0) };
  const bytes = Buffer.from(cursor, 'base64url');
  if (bytes.length < 2) return undefined;
  const position = { slot: bytes.readUInt16LE(0), key: bytes.subarray(2) };
  const sound = position.slot < slots && position.key.length <= POSITION_BYTES_MAX;
  return sound && writeCursor(position) === cursor ? position : undefined;
}
