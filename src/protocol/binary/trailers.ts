/**
 * Data after the last section of a response, which readers that don't know it skip.
 *
 *   of a ping         restore:u64
 */
import { type GrowingBytes, writeU64 } from '../bytes.ts';
import { endResponse } from './response.ts';

/** Extends the last response in `out`, which begins at `start`. */
export function addRestore(out: GrowingBytes, start: number, restore: number): void {
  addU64(out, restore);
  endResponse(out, start);
}

function addU64(out: GrowingBytes, value: number): void {
  out.ensure(8);
  writeU64(out.view, out.length, value);
  out.length += 8;
}
