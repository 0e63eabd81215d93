/** A reused buffer in which the texts of an op are put together when they do not arrive in one piece. */
import { LIMITS } from '../platform/limits.ts';
import { copyWords } from '../platform/byte-ranges.ts';
import { copyBytes } from './bytes.ts';
import { packToken, UUID_BYTES } from './field-checks.ts';

/**
 * Room for all texts of an op at their maximum size, each checked before it is kept,
 * plus one unchecked text.
 */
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
   * Appends a text; returns its size, or -1: it is not a string, is longer than
   * `bytesMax`, or has half a surrogate pair.
   */
  put(value: unknown, bytesMax: number): number {
    if (typeof value !== 'string' || value.length > bytesMax) return -1;
    const written = this.bytes.write(value, this.length, 'utf8');
    if (written > bytesMax || (written !== value.length && /\p{Surrogate}/u.test(value))) return -1;
    this.length += written;
    return written;
  }

  /** Appends a token in its stored form; returns its size, or -1: it cannot be a token. */
  putToken(value: unknown): number {
    const at = this.length;
    const length = this.put(value, LIMITS.tokenBytesMax);
    // A text of 16 characters must not be mistaken for the 16 bytes of a UUID.
    if (length < 0 || length === UUID_BYTES) return -1;
    const packed = packToken(this.bytes, at, length);
    this.length = at + packed;
    return packed;
  }
}
