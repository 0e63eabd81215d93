/**
 * Copies, compares and searches the few dozen bytes of names and tokens, four at a time. That takes a
 * third of the time of a loop over bytes, and `set` with a `subarray` takes longer than either.
 */

let lastBytes: Uint8Array = new Uint8Array(0);
let lastView: DataView = new DataView(lastBytes.buffer);

/** A view of the same bytes. The last one is kept, because many ops in a row come from one buffer. */
export function viewOf(bytes: Uint8Array): DataView {
  if (bytes !== lastBytes) {
    lastView = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    lastBytes = bytes;
  }
  return lastView;
}

/** The two ranges must not overlap. Returns the offset after the copy. */
export function copyWords(from: DataView, at: number, length: number, to: DataView, toAt: number): number {
  const last = length - 4;
  if (last < 0) for (let i = 0; i < length; i++) to.setUint8(toAt + i, from.getUint8(at + i));
  else {
    for (let i = 0; i < last; i += 4) to.setInt32(toAt + i, from.getInt32(at + i, true), true);
    // The last word may overlap the one before it.
    to.setInt32(toAt + last, from.getInt32(at + last, true), true);
  }
  return toAt + length;
}

/** Not 0 if a byte of the word is `byte`. */
export function equalBytes(word: number, byte: number): number {
  const zeroIfEqual = word ^ Math.imul(byte, 0x01010101);
  return (zeroIfEqual - 0x01010101) & ~zeroIfEqual & 0x80808080;
}

/** Not 0 if a byte of the word is not printable ASCII. */
export function unprintableBytes(word: number): number {
  return ((word | (word - 0x20202020)) & 0x80808080) | equalBytes(word, 0x7f);
}

/** Returns the offset of the first word in [at, end) that has `byte`, or else of the bytes after the last word. */
export function skipWordsWithout(byte: number, view: DataView, at: number, end: number): number {
  let i = at;
  while (i + 4 <= end && equalBytes(view.getInt32(i, true), byte) === 0) i += 4;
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
