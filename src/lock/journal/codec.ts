/**
 * The basic values of entries and checkpoints (docs/internals/journal.md): integers of fixed width
 * (little-endian) and varints. records.ts builds claims and other records from them.
 *
 * A reader trusts no input. For any bytes it either returns values within the bounds of
 * the format or throws a JournalError.
 */
import { copyWords } from '../../platform/byte-ranges.ts';

/** A varint has 7 bits per byte, so 2^53 − 1 takes 8 bytes. */
const VARINT_BYTES_MAX = 8;
/** The values of a varint's first four bytes. */
const LOW_RANGE = 2 ** 28;
const LOW_BITS = LOW_RANGE - 1;

/** The bytes of a journal or checkpoint break the grammar or contradict the state. */
export class JournalError extends Error {
  override readonly name = 'JournalError';
  /** Offset of the wrong byte, counted from where the reader started. */
  readonly offset: number;

  constructor(detail: string, offset: number) {
    super(`${detail} (at byte ${offset})`);
    this.offset = offset;
  }
}

/** Writes an integer from 0 to 2^53 − 1 at `at`. Returns the offset after it. */
export function putVarint(view: DataView, at: number, value: number): number {
  if (value > 0x7fff_ffff) return putLargeVarint(view, at, value);
  let to = at;
  let rest = value | 0;
  for (; rest > 0x7f; rest >>= 7) view.setUint8(to++, rest | 0x80);
  view.setUint8(to, rest);
  return to + 1;
}

/** Every effect has a number of eight bytes, so this writes four at a time, with integer arithmetic. */
function putLargeVarint(view: DataView, at: number, value: number): number {
  view.setInt32(at, spread(value & LOW_BITS) | 0x8080_8080, true);
  const high = (value * (1 / LOW_RANGE)) | 0;
  if (high < 1 << 21) return putVarint(view, at + 4, high);
  view.setInt32(at + 4, spread(high) | 0x80_8080, true);
  return at + VARINT_BYTES_MAX;
}

/** Puts 28 bits into the low seven bits of four bytes. */
function spread(bits: number): number {
  return (bits & 0x7f) | ((bits << 1) & 0x7f00) | ((bits << 2) & 0x7f_0000) | ((bits << 3) & 0x7f00_0000);
}

/** Appends to `bytes`. The caller must make it large enough. */
export class ByteWriter {
  readonly bytes: Uint8Array;
  at: number;
  readonly view: DataView;

  constructor(bytes: Uint8Array, at: number) {
    this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.bytes = bytes;
    this.at = at;
  }

  u8(value: number): void {
    this.bytes[this.at++] = value;
  }

  u32(value: number): void {
    this.view.setUint32(this.at, value, true);
    this.at += 4;
  }

  /** Writes an integer from 0 to 2^53 − 1. */
  varint(value: number): void {
    this.at = putVarint(this.view, this.at, value);
  }

  copy(from: Uint8Array, fromAt: number, length: number): void {
    const { bytes, at } = this;
    for (let i = 0; i < length; i++) bytes[at + i] = from[fromAt + i];
    this.at = at + length;
  }

  /** Like `copy`, but from a DataView, which is faster. */
  copyWords(from: DataView, fromAt: number, length: number): void {
    this.at = copyWords(from, fromAt, length, this.view, this.at);
  }
}

export class ByteReader {
  bytes: Uint8Array;
  at: number;
  end: number;

  constructor(bytes: Uint8Array, at: number, end: number) {
    this.bytes = bytes;
    this.at = at;
    this.end = end;
  }

  get done(): boolean {
    return this.at >= this.end;
  }

  fail(detail: string, offset = this.at): never {
    throw new JournalError(detail, offset);
  }

  u8(): number {
    if (this.at >= this.end) this.fail('unexpected end of data');
    return this.bytes[this.at++];
  }

  u32(): number {
    const at = this.skip(4);
    const { bytes } = this;
    return (bytes[at] | (bytes[at + 1] << 8) | (bytes[at + 2] << 16) | (bytes[at + 3] << 24)) >>> 0;
  }

  /** Reads an integer from `min` to `max`. It must be encoded with the fewest possible bytes. */
  varint(what: string, min: number, max: number): number {
    const { bytes, at } = this;
    if (at + VARINT_BYTES_MAX > this.end) return this.anyVarint(what, min, max);
    let last = bytes[at];
    let value = last & 0x7f;
    let length = 1;
    for (; last >= 0x80 && length < 4; length++) {
      last = bytes[at + length];
      value |= (last & 0x7f) << (7 * length);
    }
    if (last >= 0x80) {
      let high = 0;
      for (; last >= 0x80 && length < VARINT_BYTES_MAX; length++) {
        last = bytes[at + length];
        high |= (last & 0x7f) << (7 * (length - 4));
      }
      value += high * LOW_RANGE;
    }
    if (last >= 0x80 || last === 0 || value < min || value > max) return this.anyVarint(what, min, max);
    this.at = at + length;
    return value;
  }

  private anyVarint(what: string, min: number, max: number): number {
    const from = this.at;
    let value = 0;
    let scale = 1;
    for (let i = 0; i < VARINT_BYTES_MAX; i++) {
      const byte = this.u8();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (byte === 0 && i > 0) this.fail(`${what} is not in its shortest form`, from);
        if (value < min || value > max) this.fail(`${what} is ${value}, expected ${min} to ${max}`, from);
        return value;
      }
      scale *= 128;
    }
    return this.fail(`${what} is not a varint up to 2^53 - 1`, from);
  }

  /** Skips `length` bytes and returns where they begin. */
  skip(length: number): number {
    const from = this.at;
    if (length > this.end - from) this.fail('unexpected end of data');
    this.at = from + length;
    return from;
  }
}
