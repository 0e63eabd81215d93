/**
 * A Bloom filter of session ids. Only a session's home knows its owner, so a listing by owner first collects that
 * owner's sessions in such a filter. Workers then leave out the locks of all other sessions. A false positive only
 * costs time, because the front reads the owner of each listed session.
 *
 * Filters travel between processes, so the size and the hashes are part of their protocol.
 */

/** With the longest cursor, this fits into an op's metadata. With 200 sessions, 0.6% of the others pass too. */
export const SESSION_FILTER_BYTES = 384;
const HASHES = 3;

export function addSession(filter: Uint8Array, bytes: Uint8Array, idAt: number, idLength: number): void {
  const hash = fnv1a(bytes, idAt, idLength);
  for (let i = 0; i < HASHES; i++) {
    const bit = bitOf(hash, i);
    filter[bit >> 3] |= 1 << (bit & 7);
  }
}

export function mayHaveSession(
  filter: Uint8Array,
  bytes: Uint8Array,
  idAt: number,
  idLength: number,
): boolean {
  const hash = fnv1a(bytes, idAt, idLength);
  for (let i = 0; i < HASHES; i++) {
    const bit = bitOf(hash, i);
    if ((filter[bit >> 3] & (1 << (bit & 7))) === 0) return false;
  }
  return true;
}

function fnv1a(bytes: Uint8Array, at: number, length: number): number {
  let hash = 0x811c9dc5;
  for (let i = at; i < at + length; i++) hash = Math.imul(hash ^ bytes[i], 0x01000193);
  return hash;
}

function bitOf(hash: number, index: number): number {
  const mixed = Math.imul(hash ^ (hash >>> 15), 0x9e3779b1 + 0x85ebca6a * index);
  return (mixed >>> 8) % (8 * SESSION_FILTER_BYTES);
}
