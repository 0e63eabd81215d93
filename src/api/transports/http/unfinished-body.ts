/**
 * Buffers a request body that arrives in several chunks, or before its sender is authenticated. A client can stall
 * in the middle of each, so all of them share one bound. At that bound the largest are dropped: stalled uploads
 * can't keep out a small body, such as a renewal's.
 */
import { LIMITS } from '../../../platform/limits.ts';
import { freeBuffer } from '../../../platform/resources/socket-buffers.ts';

/** The smallest buffer has 1 KiB. One for each possible connection fits into the bound, so none is ever dropped. */
const SIZE_BITS_MIN = 10;
const NO_BYTES = Buffer.alloc(0);

/** The bodies whose buffer has 2 ** index bytes, in the order in which they got it. */
const bySize = Array.from({ length: 32 }, () => new Set<UnfinishedBody>());
let totalBytes = 0;

export class UnfinishedBody {
  private buffer = NO_BYTES;
  private length = 0;
  private readonly onDropped: () => void;

  /** @param onDropped is called during `add` of this body or another one */
  constructor(onDropped: () => void) {
    this.onDropped = onDropped;
  }

  add(chunk: Uint8Array): void {
    if (this.length + chunk.length > this.buffer.length) this.grow(this.length + chunk.length);
    this.buffer.set(chunk, this.length);
    this.length += chunk.length;
    while (totalBytes > LIMITS.unfinishedBodiesBytesMax) {
      const [largest] = bySize.findLast(({ size }) => size > 0)!;
      largest.discard();
      largest.onDropped();
    }
  }

  /** Empties the body, and returns its bytes, which no longer count toward the bound. */
  take(): Buffer {
    const { buffer, length } = this;
    if (buffer !== NO_BYTES) bySize[Math.log2(buffer.length)].delete(this);
    totalBytes -= buffer.length;
    this.buffer = NO_BYTES;
    this.length = 0;
    return buffer.subarray(0, length);
  }

  /** Frees the memory at once: the garbage collector would let a multiple of the bound pile up. */
  discard(): void {
    if (this.buffer !== NO_BYTES) freeBuffer(this.take());
  }

  private grow(bytes: number): void {
    const bits = Math.max(SIZE_BITS_MIN, Math.ceil(Math.log2(bytes)));
    const buffer = Buffer.allocUnsafeSlow(2 ** bits);
    const length = this.buffer.copy(buffer, 0, 0, this.length);
    this.discard();
    this.buffer = buffer;
    this.length = length;
    bySize[bits].add(this);
    totalBytes += buffer.length;
  }
}
