/**
 * Copies, compares and searches short byte ranges such as names and tokens, a word at a time. This takes
 * a third of the time of a bytewise loop, and `set` with a `subarray` is slower than either.
 */

let lastBytes: Uint8Array = new Uint8Array(0);
let lastView: DataView = new DataView(lastBytes.buffer);
let previousBytes = lastBytes;
let previousView = lastView;

/**
 * Returns a DataView of `bytes`. The last two views are cached: many consecutive ops come from one buffer,
 * and with an API key each of them is copied to a second one.
 */
export function viewOf(bytes: Uint8Array): DataView {
  if (bytes !== lastBytes) switchView(bytes);
  return lastView;
}

function switchView(bytes: Uint8Array): void {
  const view =
    bytes === previousBytes ? previousView : new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  previousBytes = lastBytes;
  previousView = lastView;
  lastBytes = bytes;
  lastView = view;
}

/** The two ranges must not overlap. Returns the offset after the copy. */
export function copyWords(from: DataView, at: number, length: number, to: DataView, toAt: number): number {
  const last = length - 8;
  if (last < 0) return copyEachByte(from, at, length, to, toAt);
  // The last word may overlap the one before it.
  for (let i = 0; ; i = Math.min(i + 8, last)) {
    const word = from.getFloat64(at + i, true);
    // Every other number keeps its bits. A BigInt may be allocated.
    if (Number.isNaN(word)) return copyEachByte(from, at, length, to, toAt);
    to.setFloat64(toAt + i, word, true);
    if (i === last) return toAt + length;
  }
}

function copyEachByte(from: DataView, at: number, length: number, to: DataView, toAt: number): number {
  for (let i = 0; i < length; i++) to.setUint8(toAt + i, from.getUint8(at + i));
  return toAt + length;
}

/** Returns nonzero if any byte of the word equals `byte`. */
export function hasByte(word: number, byte: number): number {
  const zeroIfEqual = word ^ Math.imul(byte, 0x01010101);
  return (zeroIfEqual - 0x01010101) & ~zeroIfEqual & 0x80808080;
}

/** Returns nonzero if any byte of the word is not printable ASCII. */
export function hasUnprintableByte(word: number): number {
  return ((word | (word - 0x20202020)) & 0x80808080) | hasByte(word, 0x7f);
}

/**
 * Returns the offset of the first word in [at, end) that contains `byte`, or else the offset after the last
 * whole word.
 */
export function skipWordsWithout(byte: number, view: DataView, at: number, end: number): number {
  let i = at;
  while (i + 4 <= end && hasByte(view.getInt32(i, true), byte) === 0) i += 4;
  return i;
}

/** The bytes [at, end), at most three, as a little-endian word. */
export function partialWord(view: DataView, at: number, end: number): number {
  let word = 0;
  for (let i = end - 1; i >= at; i--) word = (word << 8) | view.getUint8(i);
  return word;
}

export function equalWords(a: DataView, aAt: number, b: DataView, bAt: number, length: number): boolean {
  const last = length - 4;
  if (last < 0) return partialWord(a, aAt, aAt + length) === partialWord(b, bAt, bAt + length);
  for (let i = 0; i < last; i += 4) if (a.getInt32(aAt + i, true) !== b.getInt32(bAt + i, true)) return false;
  return a.getInt32(aAt + last, true) === b.getInt32(bAt + last, true);
}
