/**
 * The parts of the protobuf wire format that Holdfast needs for its own calls to
 * etcd: varints, length-delimited fields, and skipping unknown fields.
 *
 *   message := field*
 *   field   := tag varint | tag 8 bytes | tag length bytes | tag 4 bytes
 *   tag     := varint (number << 3 | type)       type 0 varint, 1 = 8 bytes, 2 = length-delimited, 5 = 4 bytes
 *
 * Numbers are int64 in etcd and doubles here. Sizes and times beyond 2^53 are rounded. A
 * revision beyond that is rejected, because transactions compare revisions exactly.
 */

export const WireType = { varint: 0, fixed64: 1, bytes: 2, groupStart: 3, groupEnd: 4, fixed32: 5 } as const;

/** A varint of this length has at most 49 bits. */
const SAFE_VARINT_BYTES = 7;

/** The bytes are not a valid message. */
export class WireError extends Error {
  constructor(detail: string) {
    super(`malformed protobuf: ${detail}`);
    this.name = 'WireError';
  }
}

/** Returns the size of `value` (an integer, 0 … 2^53−1) as a varint. */
export function varintBytes(value: number): number {
  let bytes = 1;
  while (value >= 128) {
    value = Math.floor(value / 128);
    bytes++;
  }
  return bytes;
}

/** Returns the size of a length-delimited field with a one-byte tag. */
export function fieldBytes(length: number): number {
  return 1 + varintBytes(length) + length;
}

const encoder = new TextEncoder();

/** Writes into a buffer whose size was computed before. */
export class WireWriter {
  readonly bytes: Uint8Array;
  at: number;

  constructor(bytes: Uint8Array, at = 0) {
    this.bytes = bytes;
    this.at = at;
  }

  varint(value: number): void {
    while (value >= 128) {
      this.bytes[this.at++] = (value % 128) | 128;
      value = Math.floor(value / 128);
    }
    this.bytes[this.at++] = value;
  }

  /** Writes the tag of a field (one byte) and a number. */
  number(tag: number, value: number): void {
    this.bytes[this.at++] = tag;
    this.varint(value);
  }

  /** Writes the tag of a field (one byte) and the length of its value, which the caller writes next. */
  head(tag: number, length: number): void {
    this.bytes[this.at++] = tag;
    this.varint(length);
  }

  /**
   * `length` is its size in UTF-8. Keys are short and ASCII, and for these a loop is faster than the
   * encoder.
   */
  text(tag: number, text: string, length: number): void {
    this.head(tag, length);
    const { bytes, at } = this;
    if (length === text.length) for (let i = 0; i < length; i++) bytes[at + i] = text.charCodeAt(i);
    else encoder.encodeInto(text, bytes.subarray(at));
    this.at = at + length;
  }

  field(tag: number, value: Uint8Array): void {
    this.head(tag, value.length);
    this.bytes.set(value, this.at);
    this.at += value.length;
  }
}

/** Reads the fields of one message. */
export class WireReader {
  readonly bytes: Uint8Array;
  at: number;
  readonly end: number;
  /** The number of the current field. */
  number = 0;
  type = 0;

  constructor(bytes: Uint8Array, at = 0, end = bytes.length) {
    this.bytes = bytes;
    this.at = at;
    this.end = end;
  }

  /** Moves to the next field. Returns false at the end. The caller reads or skips the value. */
  next(): boolean {
    if (this.at >= this.end) return false;
    const tag = this.varint();
    this.number = Math.floor(tag / 8);
    this.type = tag % 8;
    if (this.number === 0) throw new WireError('field number 0');
    return true;
  }

  /** An unsigned varint. */
  varint(): number {
    let value = 0;
    let scale = 1;
    for (let i = 0; i < 10; i++) {
      if (this.at >= this.end) throw new WireError('truncated varint');
      const byte = this.bytes[this.at++];
      value += (byte & 127) * scale;
      if (byte < 128) {
        if (!Number.isSafeInteger(value)) throw new WireError('number past 2^53');
        return value;
      }
      scale *= 128;
    }
    throw new WireError('varint of more than 10 bytes');
  }

  /** Returns the position of a length-delimited value and moves past it. */
  span(): { at: number; end: number } {
    if (this.type !== WireType.bytes) throw new WireError(`field ${this.number} is not length-delimited`);
    const length = this.varint();
    const at = this.at;
    if (length > this.end - at) throw new WireError('truncated field');
    this.at = at + length;
    return { at, end: this.at };
  }

  /** Returns a reader for a nested message. */
  message(): WireReader {
    const { at, end } = this.span();
    return new WireReader(this.bytes, at, end);
  }

  value(): Uint8Array {
    const { at, end } = this.span();
    return this.bytes.subarray(at, end);
  }

  /** Reads an int64, which may be negative. */
  int(): number {
    if (this.type !== WireType.varint) throw new WireError(`field ${this.number} is not a number`);
    const from = this.at;
    this.skipVarint();
    const isShort = this.at - from <= SAFE_VARINT_BYTES;
    this.at = from;
    return isShort ? this.varint() : Number(BigInt.asIntN(64, this.bigint()));
  }

  /** Reads an int64 that must not be rounded. */
  exactInt(): number {
    const value = this.int();
    if (!Number.isSafeInteger(value)) throw new WireError(`revision ${value} is past 2^53`);
    return value;
  }

  /** Reads the id of a lease, cluster or member: a full 64-bit number. */
  bigint(): bigint {
    if (this.type !== WireType.varint) throw new WireError(`field ${this.number} is not a number`);
    const from = this.at;
    this.skipVarint();
    let value = 0n;
    for (let i = this.at - 1; i >= from; i--) value = (value << 7n) | BigInt(this.bytes[i] & 127);
    return BigInt.asUintN(64, value);
  }

  skip(): void {
    if (this.type === WireType.varint) this.skipVarint();
    else if (this.type === WireType.bytes) this.span();
    else if (this.type === WireType.fixed64) this.forward(8);
    else if (this.type === WireType.fixed32) this.forward(4);
    else if (this.type === WireType.groupStart) this.skipGroup();
    else throw new WireError(`unknown wire type ${this.type}`);
  }

  private skipGroup(): void {
    for (let depth = 1; depth > 0;) {
      if (!this.next()) throw new WireError('truncated group');
      if (this.type === WireType.groupStart) depth++;
      else if (this.type === WireType.groupEnd) depth--;
      else this.skip();
    }
  }

  /** Does not use `varint`, because ids of members and clusters are full 64-bit numbers. */
  private skipVarint(): void {
    for (let i = 0; i < 10; i++) {
      if (this.at >= this.end) throw new WireError('truncated varint');
      if (this.bytes[this.at++] < 128) return;
    }
    throw new WireError('varint of more than 10 bytes');
  }

  private forward(bytes: number): void {
    if (bytes > this.end - this.at) throw new WireError('truncated field');
    this.at += bytes;
  }
}
