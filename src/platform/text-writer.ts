/**
 * Appends strings as UTF-8 to large buffers, so that tens of thousands of audit events or JSON responses per
 * second create almost no garbage. Hashes, files and sockets need the bytes anyway.
 */
import { Buffer } from 'node:buffer';
import { copyWords, viewOf } from './byte-ranges.ts';

/** Maximum UTF-8 bytes per UTF-16 code unit. */
export const UTF8_BYTES_MAX = 3;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const ZERO = 0x30;
const BILLION = 1e9;

/**
 * A pre-encoded string that is written often. Copying its bytes is several times faster than encoding it each
 * time.
 */
export class Phrase {
  readonly view: DataView;
  readonly length: number;

  constructor(text: string) {
    const bytes = Buffer.from(text);
    this.view = viewOf(bytes);
    this.length = bytes.length;
  }
}

export class TextWriter {
  /** The current buffer, which is replaced when it is full. */
  bytes!: Buffer;
  view!: DataView;
  at = 0;
  private buffer!: ArrayBuffer;
  private readonly chunkBytes: number;

  constructor(chunkBytes: number) {
    this.chunkBytes = chunkBytes;
    this.allocate(chunkBytes);
  }

  /** Call before writing a message, so that all of it ends up in one buffer. */
  ensureCapacity(bytes: number): void {
    if (this.at + bytes > this.bytes.length) this.allocate(Math.max(bytes, this.chunkBytes));
  }

  /** What was written in [from, to). Faster than `subarray` of a Buffer. */
  part(from: number, to = this.at): Uint8Array {
    return new Uint8Array(this.buffer, from, to - from);
  }

  phrase({ view, length }: Phrase): void {
    this.at = copyWords(view, 0, length, this.view, this.at);
  }

  copy(from: DataView, at: number, length: number): void {
    this.at = copyWords(from, at, length, this.view, this.at);
  }

  /** @param character must be ASCII */
  character(character: string): void {
    this.bytes[this.at++] = character.charCodeAt(0);
  }

  /** @param text must be ASCII */
  ascii(text: string): void {
    const { bytes, at } = this;
    for (let i = 0; i < text.length; i++) bytes[at + i] = text.charCodeAt(i);
    this.at = at + text.length;
  }

  /** Writes any string. The caller must have reserved UTF8_BYTES_MAX times its length. */
  text(text: string): void {
    this.at += this.bytes.write(text, this.at);
  }

  /** Writes an integer from 0 to 2^53. */
  number(value: number): void {
    if (value < BILLION) return this.digits(value | 0, 1);
    const billions = Math.floor(value / BILLION);
    this.digits(billions | 0, 1);
    this.digits((value - billions * BILLION) | 0, 9);
  }

  /** Writes UTF-8 bytes as a JSON string. */
  quoted(from: Uint8Array, fromAt: number, length: number): void {
    const { bytes, at } = this;
    bytes[at] = QUOTE;
    for (let i = 0; i < length; i++) {
      const byte = from[fromAt + i];
      if (byte < 0x20 || byte > 0x7e || byte === QUOTE || byte === BACKSLASH)
        return this.escaped(from, fromAt, length);
      bytes[at + 1 + i] = byte;
    }
    bytes[at + 1 + length] = QUOTE;
    this.at = at + 2 + length;
  }

  private allocate(bytes: number): void {
    this.buffer = Buffer.allocUnsafeSlow(bytes).buffer;
    this.bytes = Buffer.from(this.buffer);
    this.view = new DataView(this.buffer);
    this.at = 0;
  }

  /** Writes at least `least` digits, padding with leading zeros. */
  private digits(value: number, least: number): void {
    const { bytes, at } = this;
    let count = 1;
    for (let limit = 10; limit <= value; limit *= 10) count++;
    this.at = at + Math.max(count, least);
    for (let i = this.at - 1, rest = value; i >= at; i--) {
      const next = (rest / 10) | 0;
      bytes[i] = ZERO + rest - next * 10;
      rest = next;
    }
  }

  private escaped(from: Uint8Array, fromAt: number, length: number): void {
    const text = Buffer.from(from.buffer, from.byteOffset + fromAt, length).toString();
    this.text(JSON.stringify(text));
  }
}
