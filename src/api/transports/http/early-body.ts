/**
 * Buffers the body of a request that is not authenticated yet. Anyone can send such bodies, so their total
 * size is bounded per process.
 */

/** Total size of the request bodies that are buffered while their access tokens are verified. */
const EARLY_BODIES_BYTES_MAX = 32 * 1024 * 1024;

/** Total size of all early bodies. */
let waitingBytes = 0;

export class EarlyBody {
  private parts: [part: Buffer, isLast: boolean][] = [];
  private bytes = 0;

  /** Copies a chunk, because uWS reuses its memory. Returns false if that would exceed the limit. */
  add(part: ArrayBuffer, isLast: boolean): boolean {
    if (waitingBytes + part.byteLength > EARLY_BODIES_BYTES_MAX) return false;
    waitingBytes += part.byteLength;
    this.bytes += part.byteLength;
    this.parts.push([Buffer.from(Buffer.from(part)), isLast]);
    return true;
  }

  /** Returns the chunks received so far, which then no longer count toward the limit. */
  take(): readonly [part: Buffer, isLast: boolean][] {
    const { parts } = this;
    waitingBytes -= this.bytes;
    this.bytes = 0;
    this.parts = [];
    return parts;
  }
}
