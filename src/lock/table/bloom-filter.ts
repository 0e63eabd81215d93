/**
 * A blocked Bloom filter of 64-bit fingerprints: the low word chooses a block of two words, and the
 * high word three bits in each. So a lookup reads one cache line. Unlike in a hash set, no branch
 * that is hard to predict depends on that line, and the processor goes on while it is loaded.
 *
 * The filter is a bare array, because a further object would be a further cache miss.
 */

/** With as many entries as it has room for, about 1 lookup in 250 finds what was never added. */
const ENTRIES_PER_WORD = 2;

/** Has no entry, and must not get one. */
export const NO_FILTER: Int32Array = new Int32Array(2);

/** Returns an empty filter with room for at least `entries`. It is `old` if that has the right size. */
export function emptyFilter(entries: number, old: Int32Array): Int32Array {
  let words = 8;
  while (words * ENTRIES_PER_WORD < entries) words *= 2;
  return words === old.length ? old.fill(0) : new Int32Array(words);
}

export function capacityOf(filter: Int32Array): number {
  return filter.length * ENTRIES_PER_WORD;
}

export function addTo(filter: Int32Array, low: number, high: number): void {
  const at = low & (filter.length - 2);
  filter[at] |= threeBits(high);
  filter[at + 1] |= threeBits(high >> 15);
}

/** False: the fingerprint was certainly not added. */
export function mayHave(filter: Int32Array, low: number, high: number): boolean {
  const at = low & (filter.length - 2);
  return ((threeBits(high) & ~filter[at]) | (threeBits(high >> 15) & ~filter[at + 1])) === 0;
}

/** A shift uses only the last five bits of its count. */
function threeBits(from: number): number {
  return (1 << from) | (1 << (from >> 5)) | (1 << (from >> 10));
}
