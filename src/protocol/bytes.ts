/** Byte buffers, integer accessors and the error for malformed input, shared by all codecs. */
import { copyWords } from '../platform/byte-ranges.ts';

/** The same bytes as an array and as a DataView; valid up to `length`. */
export interface ByteSource {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly length: number;
}

/** The bytes do not follow the format. The message says where, and what was expected. */
export class ProtocolError extends Error {
  override readonly name = 'ProtocolError';
}

const FIRST_CAPACITY = 4_096;
/** Up to this size, a loop copies faster than `set` with a `subarray`. */
const SHORT_BYTES_MAX = 128;

/** A buffer that grows while it is written. `ensure` may replace `bytes` and `view`. */
export class GrowingBytes implements ByteSource {
  bytes: Uint8Array<ArrayBuffer>;
  view: DataView<ArrayBuffer>;
  length: number;

  /** Starts empty, or with an existing buffer. */
  constructor(buffer?: ArrayBuffer, length = 0) {
    const start = buffer ?? new ArrayBuffer(FIRST_CAPACITY);
    this.bytes = new Uint8Array(start);
    this.view = new DataView(start);
    this.length = length;
  }

  /** Reserves space for `more` bytes after `length`. */
  ensure(more: number): void {
    const needed = this.length + more;
    if (needed <= this.bytes.length) return;
    const buffer = new ArrayBuffer(Math.max(needed, this.bytes.length * 2));
    const larger = new Uint8Array(buffer);
    larger.set(this.bytes.subarray(0, this.length));
    this.bytes = larger;
    this.view = new DataView(buffer);
  }

  /** Appends source[at, end). */
  append(source: ByteSource, at: number, end: number): void {
    const size = end - at;
    this.ensure(size);
    if (size <= SHORT_BYTES_MAX) copyWords(source.view, at, size, this.view, this.length);
    else this.bytes.set(source.bytes.subarray(at, end), this.length);
    this.length += size;
  }

  reset(): void {
    this.length = 0;
  }
}

/**
 * Copies with a loop: for the few bytes of a name or token this is several times faster
 * than `set` with a `subarray`.
 */
export function copyBytes(
  from: Uint8Array,
  at: number,
  length: number,
  to: Uint8Array,
  toAt: number,
): number {
  for (let i = 0; i < length; i++) to[toAt + i] = from[at + i];
  return toAt + length;
}

/**
 * A copy of bytes[at, end) in its own buffer. `slice` would not copy: for a Buffer it
 * returns a view of the same bytes.
 */
export function copyOf(bytes: Uint8Array, at: number, end: number): Uint8Array<ArrayBuffer> {
  const copy = new Uint8Array(end - at);
  if (copy.length <= SHORT_BYTES_MAX) copyBytes(bytes, at, copy.length, copy, 0);
  else copy.set(bytes.subarray(at, end));
  return copy;
}

/** Copies a typed array into a longer one, and returns the longer one. */
export function widen<T extends { set(from: ArrayLike<number>): void }>(from: ArrayLike<number>, to: T): T {
  to.set(from);
  return to;
}

/**
 * Writes an integer of at most 2^53 − 1 as u64. Avoids BigInt, which would allocate an
 * object for each call.
 */
export function writeU64(view: DataView, at: number, value: number): void {
  view.setUint32(at, value >>> 0, true);
  view.setUint32(at + 4, Math.floor(value / 4_294_967_296), true);
}

/** Returns Infinity above 2^53 − 1, so that range checks reject it. */
export function readU64(view: DataView, at: number): number {
  const high = view.getUint32(at + 4, true);
  return high > 0x1f_ffff ? Infinity : high * 4_294_967_296 + view.getUint32(at, true);
}

/** Returns the offset `length` bytes after `from`. @throws ProtocolError when it is past `end` */
export function need(from: number, length: number, end: number): number {
  if (from + length > end)
    throw new ProtocolError(`expected ${length} bytes at ${from}, but only ${end - from} are left`);
  return from + length;
}

/** Reads a u64 of at most 2^53 − 1. @throws ProtocolError when it is greater */
export function integerAt(view: DataView, at: number): number {
  const value = readU64(view, at);
  if (value > Number.MAX_SAFE_INTEGER) throw new ProtocolError(`the number at ${at} is above 2^53 − 1`);
  return value;
}

/** @throws ProtocolError when the byte is neither 0 nor 1 */
export function flagAt(view: DataView, at: number): boolean {
  const flag = view.getUint8(at);
  if (flag > 1) throw new ProtocolError(`expected 0 or 1 at ${at}, not ${flag}`);
  return flag === 1;
}
