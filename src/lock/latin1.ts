/** Converts bytes to a string that can be the key of a Map: one character per byte. */
import { Buffer } from 'node:buffer';

export function latin1(bytes: Uint8Array, at: number, length: number): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset + at, length).toString('latin1');
}
