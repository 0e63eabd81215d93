/**
 * Writes texts as UTF-8, one after the other, into large buffers: so the tens of thousands of events of a second
 * leave hardly any garbage. Their hashes, the log and Kafka need the bytes anyway.
 */
import { Buffer } from 'node:buffer';
import { copyWords, viewOf } from '../words.ts';

const CHUNK_BYTES = 1024 * 1024;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const ZERO = 0x30;
const INT_MAX = 2 ** 31 - 1;

/** A text that is written again and again. Copying its bytes is several times faster than reading a string. */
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
  private buffer = Buffer.allocUnsafeSlow(CHUNK_BYTES).buffer;
  /** Is replaced by another one when it is full, and never written again. */
  bytes: Buffer = Buffer.from(this.buffer);
  at = 0;
  private view = new DataView(this.buffer);

  /** To be called before a text: all of it stands in one buffer. */
  makeRoom(bytes: number): void {
    if (this.at + bytes <= this.bytes.length) return;
    this.buffer = Buffer.allocUnsafeSlow(Math.max(bytes, CHUNK_BYTES)).buffer;
    this.bytes = Buffer.from(this.buffer);
    this.view = new DataView(this.buffer);
    this.at = 0;
  }

  /** What was written from offset `from` on. Faster than `subarray` of a Buffer. */
  since(from: number): Uint8Array {
    return new Uint8Array(this.buffer, from, this.at - from);
  }

  phrase({ view, length }: Phrase): void {
    this.at = copyWords(view, 0, length, this.view, this.at);
  }

  /** @param character of ASCII */
  character(character: string): void {
    this.bytes[this.at++] = character.charCodeAt(0);
  }

  /** @param text of ASCII */
  ascii(text: string): void {
    const { bytes, at } = this;
    for (let i = 0; i < text.length; i++) bytes[at + i] = text.charCodeAt(i);
    this.at = at + text.length;
  }

  /** Writes an integer ≥ 0. */
  number(value: number): void {
    if (value > INT_MAX) return this.ascii(String(value));
    const { bytes } = this;
    let end = this.at + 1;
    for (let rest = value; rest > 9; rest = (rest / 10) | 0) end++;
    this.at = end;
    let rest = value;
    do {
      const next = (rest / 10) | 0;
      bytes[--end] = ZERO + rest - next * 10;
      rest = next;
    } while (rest > 0);
  }

  /** Writes a text of UTF-8 as JSON does. */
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

  private escaped(from: Uint8Array, fromAt: number, length: number): void {
    const text = Buffer.from(from.buffer, from.byteOffset + fromAt, length).toString();
    this.at += this.bytes.write(JSON.stringify(text), this.at);
  }
}
