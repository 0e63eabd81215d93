/** A reused buffer for assembling the strings of an op when they do not arrive contiguously. */
import { LIMITS } from '../platform/limits.ts';
import { copyWords } from '../platform/byte-ranges.ts';
import { copyBytes } from './bytes.ts';
import { packToken, UUID_BYTES } from './field-checks.ts';

/** Enough for all strings of an op at their maximum sizes, plus one string that is not validated yet. */
const SCRATCH_BYTES = 8_192;

export class Scratch {
  readonly bytes = Buffer.alloc(SCRATCH_BYTES);
  readonly view = new DataView(this.bytes.buffer, this.bytes.byteOffset, SCRATCH_BYTES);
  length = 0;

  append(bytes: Uint8Array): void {
    this.length = copyBytes(bytes, 0, bytes.length, this.bytes, this.length);
  }

  /** Appends from[at, end). */
  appendPart(from: DataView, at: number, end: number): void {
    this.length = copyWords(from, at, end - at, this.view, this.length);
  }

  appendAscii(text: string): void {
    const { bytes, length } = this;
    for (let i = 0; i < text.length; i++) bytes[length + i] = text.charCodeAt(i);
    this.length = length + text.length;
  }

  appendByte(byte: number): void {
    this.bytes[this.length++] = byte;
  }

  /**
   * Appends a string and returns its size in bytes. Returns -1 if the value is not a string, is longer
   * than `bytesMax`, or contains a lone surrogate.
   */
  put(value: unknown, bytesMax: number): number {
    if (typeof value !== 'string' || value.length > bytesMax) return -1;
    const written = this.bytes.write(value, this.length, 'utf8');
    if (written > bytesMax || (written !== value.length && /\p{Surrogate}/u.test(value))) return -1;
    this.length += written;
    return written;
  }

  /** Appends a token in its stored form. Returns its size, or -1 if the value cannot be a token. */
  putToken(value: unknown): number {
    const at = this.length;
    const length = this.put(value, LIMITS.tokenBytesMax);
    // A string of 16 characters must not be mistaken for the 16 bytes of a UUID.
    if (length < 0 || length === UUID_BYTES) return -1;
    const packed = packToken(this.bytes, at, length);
    this.length = at + packed;
    return packed;
  }
}
