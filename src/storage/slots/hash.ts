/**
 * The hash that decides which slot a lock belongs to: HalfSipHash-1-3 with 32 bits of
 * output. Each cluster creates a random key for it at bootstrap.
 *
 * The hash has a key because clients choose the names. With an unkeyed hash, anybody
 * could put all their locks into one slot. HalfSipHash works on 32-bit words, which
 * JavaScript handles without allocating. One pass over a name gives the slot, the
 * position in the table and the short form of the name in the journal. (Aumasson and
 * Bernstein, "SipHash: a fast short-input PRF"; HalfSipHash is its 32-bit form.)
 *
 * The result is part of the stored format: it must never change.
 */

import { partialWord, skipWordsWithout, viewOf } from '../../platform/byte-ranges.ts';

export interface HashKey {
  /** Bytes 0–3 of the key, little-endian, unsigned. */
  readonly k0: number;
  /** Bytes 4–7. */
  readonly k1: number;
}

/** Parses a key of 8 bytes from 16 hex characters. */
export function parseHashKey(hex16: string): HashKey {
  if (!/^[0-9a-f]{16}$/i.test(hex16)) throw new TypeError('a hash key is 16 hex characters');
  const bytes = new DataView(new ArrayBuffer(8));
  for (let i = 0; i < 8; i++) bytes.setUint8(i, Number.parseInt(hex16.slice(2 * i, 2 * i + 2), 16));
  return { k0: bytes.getUint32(0, true), k1: bytes.getUint32(4, true) };
}

/** Hashes `length` bytes from `at`. The result is an unsigned 32-bit integer. */
export function hashBytes(bytes: Uint8Array, at: number, length: number, key: HashKey): number {
  return hashView(viewOf(bytes), at, length, key);
}

function hashView(view: DataView, at: number, length: number, key: HashKey): number {
  return halfSipHash(view, at, length, key.k0, key.k1, 1, 3);
}

/**
 * HalfSipHash-c-d. The number of rounds is a parameter, so that the tests can check this
 * code against the published vectors, which are for 2-4.
 */
export function halfSipHash(
  view: DataView,
  at: number,
  length: number,
  k0: number,
  k1: number,
  compressRounds: number,
  finalRounds: number,
): number {
  let v0 = k0 | 0;
  let v1 = k1 | 0;
  let v2 = k0 ^ 0x6c796765;
  let v3 = k1 ^ 0x74656462;
  const whole = at + (length & ~3);
  // Read the whole words of the input. Then read the remaining bytes, with the length in the top byte.
  for (let i = at; i <= whole; i += 4) {
    const word = i < whole ? view.getInt32(i, true) : partialWord(view, i, at + length) | (length << 24);
    v3 ^= word;
    for (let round = 0; round < compressRounds; round++) {
      v0 = (v0 + v1) | 0;
      v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
      v0 = (v0 << 16) | (v0 >>> 16);
      v2 = (v2 + v3) | 0;
      v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
      v0 = (v0 + v3) | 0;
      v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
      v2 = (v2 + v1) | 0;
      v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
      v2 = (v2 << 16) | (v2 >>> 16);
    }
    v0 ^= word;
  }
  v2 ^= 0xff;
  for (let round = 0; round < finalRounds; round++) {
    v0 = (v0 + v1) | 0;
    v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
    v0 = (v0 << 16) | (v0 >>> 16);
    v2 = (v2 + v3) | 0;
    v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
    v0 = (v0 + v3) | 0;
    v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
    v2 = (v2 + v1) | 0;
    v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
    v2 = (v2 << 16) | (v2 >>> 16);
  }
  return (v1 ^ v3) >>> 0;
}

/** Returns the slot of a hash: its top bits. `slots` is a power of two. Two shifts, because one by 32 does nothing. */
export function slotOf(hash: number, slots: number): number {
  return (hash >>> 1) >>> Math.clz32(slots);
}

/**
 * Finds the tag of a name: the text between its first `{` and the next `}` after it, if
 * that is at least one byte. Other braces do not count: `{}{a}` and `a}b{c` have no tag,
 * and the tag of `{{a}}` is `{a`.
 *
 * Returns two numbers in one, to avoid an object: start · 2^16 + length. The start counts from `at`.
 * Returns 0 if the name has no tag. `length` must be below 2^15.
 */
export function tagRange(bytes: Uint8Array, at: number, length: number): number {
  const end = at + length;
  let open = skipWordsWithout(OPEN, viewOf(bytes), at, end);
  while (open < end && bytes[open] !== OPEN) open++;
  let close = open + 1;
  while (close < end && bytes[close] !== CLOSE) close++;
  if (close >= end || close === open + 1) return 0;
  return ((open + 1 - at) << 16) | (close - open - 1);
}

const OPEN = 0x7b;
const CLOSE = 0x7d;

/** Holds a namespace, its separator and a tag. All three come from one key, so the buffer is large enough. */
const scratch = new Uint8Array(2_048);
const scratchView = new DataView(scratch.buffer);

/**
 * Returns the hash that decides the slot of a key. Usually this is the hash of the key
 * itself. If the name has a tag, it is the hash of the namespace prefix and the tag.
 *
 * @param keyAt where the key begins: `name`, or `namespace \0 name`
 * @param nameAt where its name begins, = keyAt in the default namespace
 * @param hash hashBytes of the whole key
 */
export function slotHash(
  bytes: Uint8Array,
  keyAt: number,
  keyLength: number,
  nameAt: number,
  hash: number,
  key: HashKey,
): number {
  const prefix = nameAt - keyAt;
  const tag = tagRange(bytes, nameAt, keyLength - prefix);
  if (tag === 0) return hash;
  const tagAt = nameAt + (tag >>> 16);
  const tagLength = tag & 0xffff;
  if (prefix === 0) return hashBytes(bytes, tagAt, tagLength, key);
  for (let i = 0; i < prefix; i++) scratch[i] = bytes[keyAt + i];
  for (let i = 0; i < tagLength; i++) scratch[prefix + i] = bytes[tagAt + i];
  return hashView(scratchView, 0, prefix + tagLength, key);
}
