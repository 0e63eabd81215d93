/**
 * The prefixes of an API key, small enough for a query. Each is a u32 with its length in the upper 10 bits, and 22 bits
 * of its CRC. A key with another prefix matches very rarely, so the front still checks what it shows.
 */
import { Buffer } from 'node:buffer';
import { crc32 } from 'node:zlib';
import { LIMITS } from '../../platform/limits.ts';

const WORD_BYTES = 4;
const HASH_BITS = 22;

function wordOf(prefix: Uint8Array): number {
  return prefix.length * 2 ** HASH_BITS + (crc32(prefix) % 2 ** HASH_BITS);
}

/** The result is empty, and matches every key, if the prefixes don't fit into an op's owner. */
export function encodePrefixFilter(prefixes: readonly Uint8Array[]): Uint8Array {
  if (prefixes.length * WORD_BYTES > LIMITS.ownerBytesMax) return new Uint8Array(0);
  const bytes = Buffer.alloc(prefixes.length * WORD_BYTES);
  for (const [i, prefix] of prefixes.entries()) bytes.writeUInt32LE(wordOf(prefix), i * WORD_BYTES);
  return bytes;
}

export class PrefixFilter {
  private readonly words = new Set<number>();
  private readonly lengths: readonly number[];

  constructor(encoded: Uint8Array) {
    const bytes = Buffer.from(encoded);
    for (let at = 0; at + WORD_BYTES <= bytes.length; at += WORD_BYTES)
      this.words.add(bytes.readUInt32LE(at));
    this.lengths = [...new Set(this.words.values().map((word) => word >>> HASH_BITS))];
  }

  mayMatch(key: Uint8Array): boolean {
    return (
      this.words.size === 0 || this.lengths.some((length) => this.words.has(wordOf(key.subarray(0, length))))
    );
  }
}
