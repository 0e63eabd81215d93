/**
 * A blocked Bloom filter of 64-bit fingerprints, with two generations that can be cleared
 * separately. The low word selects a block of four words, two for each generation, and the
 * high word selects three bits in each word. A lookup therefore reads one cache line.
 * Unlike in a hash set, no unpredictable branch depends on that line, so the CPU
 * continues while it loads.
 *
 * The filter is a bare array, because a wrapping object would cost another cache miss.
 */

const BLOCK_WORDS = 4;
/** Per generation. In a full generation, about 1 lookup in 250 is a false positive. */
const ENTRIES_PER_BLOCK = 4;

/** An empty filter that must stay empty. */
export const NO_FILTER: Int32Array = new Int32Array(BLOCK_WORDS);

/**
 * Returns an empty filter in which each generation takes at least `entries`. Reuses `old` if it
 * has the right size.
 */
export function emptyFilter(entries: number, old: Int32Array): Int32Array {
  let blocks = 4;
  while (blocks * ENTRIES_PER_BLOCK < entries) blocks *= 2;
  return BLOCK_WORDS * blocks === old.length ? old.fill(0) : new Int32Array(BLOCK_WORDS * blocks);
}

/** The number of entries that one generation takes. */
export function capacityOf(filter: Int32Array): number {
  return (filter.length / BLOCK_WORDS) * ENTRIES_PER_BLOCK;
}

/** The position of the block for a fingerprint. */
function blockOf(filter: Int32Array, low: number): number {
  return low & (filter.length - BLOCK_WORDS);
}

/** @param generation 0 or 1 */
export function addTo(filter: Int32Array, generation: number, low: number, high: number): void {
  const at = blockOf(filter, low) + 2 * generation;
  filter[at] |= threeBits(high);
  filter[at + 1] |= threeBits(high >> 15);
}

export function clearGeneration(filter: Int32Array, generation: number): void {
  for (let at = 2 * generation; at < filter.length; at += BLOCK_WORDS) filter[at] = filter[at + 1] = 0;
}

/** False: the fingerprint is certainly in neither generation. */
export function mayHave(filter: Int32Array, low: number, high: number): boolean {
  const at = blockOf(filter, low);
  const first = threeBits(high);
  const second = threeBits(high >> 15);
  return (
    ((first & ~filter[at]) | (second & ~filter[at + 1])) === 0 ||
    ((first & ~filter[at + 2]) | (second & ~filter[at + 3])) === 0
  );
}

/** Selects three bits by the low 15 bits of `from`. A shift uses only the low five bits of its count. */
export function threeBits(from: number): number {
  return (1 << from) | (1 << (from >> 5)) | (1 << (from >> 10));
}
