/**
 * Copies and compares the few dozen bytes of names and tokens, four at a time. That takes a third
 * of the time of a loop over bytes, and `set` with a `subarray` takes longer than either.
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
  let i = 0;
  for (; i + 4 <= length; i += 4) to.setInt32(toAt + i, from.getInt32(at + i, true), true);
  for (; i < length; i++) to.setUint8(toAt + i, from.getUint8(at + i));
  return toAt + length;
}

export function equalWords(a: DataView, aAt: number, b: DataView, bAt: number, length: number): boolean {
  let i = 0;
  for (; i + 4 <= length; i += 4) if (a.getInt32(aAt + i, true) !== b.getInt32(bAt + i, true)) return false;
  for (; i < length; i++) if (a.getUint8(aAt + i) !== b.getUint8(bAt + i)) return false;
  return true;
}
