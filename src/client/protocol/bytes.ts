/** Reads and writes the bytes of the binary protocol: little-endian integers and strings in UTF-8. */
import { BUFFER_BYTES } from '../limits.ts';
import { DECODER, ENCODER } from './utf8.ts';

const TWO_TO_32 = 2 ** 32;

export class Writer {
  readonly bytes = new Uint8Array(BUFFER_BYTES);
  readonly view = new DataView(this.bytes.buffer);
  length = 0;

  /** Appends a string and returns its length in bytes. */
  text(text: string): number {
    const { bytes, length: start } = this;
    const { length } = text;
    for (let i = 0; i < length; i++) {
      const character = text.charCodeAt(i);
      if (character > 127) return this.#encode(text);
      bytes[start + i] = character;
    }
    this.length = start + length;
    return length;
  }

  /** Appends a string and writes its length at `at`. Returns the offset after the length field. */
  sizedString(at: number, text: string): number {
    this.view.setUint16(at, this.text(text), true);
    return at + 2;
  }

  /** Appends bytes and returns their number. */
  append(bytes: Uint8Array): number {
    this.bytes.set(bytes, this.length);
    this.length += bytes.length;
    return bytes.length;
  }

  /**
   * Handles non-ASCII strings. Most strings are short and ASCII, and the loop in `text` is several
   * times faster for those.
   */
  #encode(text: string): number {
    const { written } = ENCODER.encodeInto(text, this.bytes.subarray(this.length));
    this.length += written;
    return written;
  }
}

/** The error message for a malformed frame. */
export const TOO_SHORT = 'the frame is too short';

/** Reads values one after the other. */
export class Reader {
  readonly #view: DataView;
  at = 0;

  constructor(frame: Uint8Array) {
    this.#view = new DataView(frame.buffer, frame.byteOffset, frame.byteLength);
  }

  get length(): number {
    return this.#view.byteLength;
  }

  u8(): number {
    return this.#view.getUint8(this.at++);
  }

  u16(): number {
    this.at += 2;
    return this.#view.getUint16(this.at - 2, true);
  }

  u32(): number {
    this.at += 4;
    return this.#view.getUint32(this.at - 4, true);
  }

  u64(): number {
    return this.u32() + this.u32() * TWO_TO_32;
  }

  bytes(length: number): Uint8Array {
    const { buffer, byteOffset } = this.#view;
    this.at += length;
    if (this.at > this.length) throw new RangeError(TOO_SHORT);
    return new Uint8Array(buffer, byteOffset + this.at - length, length);
  }

  text(length: number): string {
    return length === 0 ? '' : DECODER.decode(this.bytes(length));
  }
}
