/**
 * A thread's pool of buffers for batches and responses. New buffers for each message would allocate
 * about 100 MB/s, which only a full garbage collection frees.
 */
import { LIMITS } from '../../platform/limits.ts';

export class Buffers {
  private readonly spare: ArrayBuffer[] = [];

  /** Returns a buffer of at least `bytes`, with old content. */
  take(bytes: number): ArrayBuffer {
    if (bytes > LIMITS.batchSealBytes) return new ArrayBuffer(bytes);
    return this.spare.pop() ?? new ArrayBuffer(LIMITS.batchSealBytes);
  }

  /** Returns an unused buffer to the pool. Buffers of other sizes are left to the garbage collector. */
  give(buffer: ArrayBuffer): void {
    if (buffer.byteLength === LIMITS.batchSealBytes && this.spare.length < LIMITS.spareBuffersMax)
      this.spare.push(buffer);
  }
}
