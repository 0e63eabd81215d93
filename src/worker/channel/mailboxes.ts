/**
 * Carries bytes from one thread to another in shared memory, so that the message itself is only
 * a number. Cloning an object and transferring its buffer cost more than copying a batch twice.
 *
 *   a box is free ──put, by one thread──► full ──take, by the other──► free
 *
 * The first free box is used, because it is the most likely to be in the CPU cache. The posted
 * messages determine the order.
 */
import { LIMITS } from '../../platform/limits.ts';
import type { Buffers } from './buffers.ts';

/** The first `length` bytes of `buffer`, and a number that belongs to them. */
export interface Parcel {
  readonly buffer: ArrayBuffer;
  readonly length: number;
  readonly tag: number;
}

/** What to post: the number of a box, or the parcel itself if no box could take it. */
export type Posted = number | Parcel;

// The words that describe a box.
const IS_FULL = 0;
const LENGTH = 1;
const TAG = 2;
const WORDS = 4;
const HEADS_BYTES = 4 * WORDS * LIMITS.mailboxes;

export class Mailboxes {
  private readonly heads: Uint32Array;
  private readonly bytes: Uint8Array;
  private readonly buffers: Buffers;

  static allocate(): SharedArrayBuffer {
    return new SharedArrayBuffer(HEADS_BYTES + LIMITS.mailboxes * LIMITS.batchSealBytes);
  }

  /** @param buffers this thread's pool */
  constructor(shared: SharedArrayBuffer, buffers: Buffers) {
    this.heads = new Uint32Array(shared, 0, HEADS_BYTES / 4);
    this.bytes = new Uint8Array(shared, HEADS_BYTES);
    this.buffers = buffers;
  }

  /** Copies the bytes, and keeps their buffer for reuse. `tag` has 32 bits. */
  put(buffer: ArrayBuffer, length: number, tag = 0): Posted {
    const { heads } = this;
    this.buffers.give(buffer);
    let box = 0;
    while (box < LIMITS.mailboxes && Atomics.load(heads, WORDS * box + IS_FULL) !== 0) box++;
    if (box === LIMITS.mailboxes || length > LIMITS.batchSealBytes)
      return { buffer: buffer.slice(0, length), length, tag };
    this.bytes.set(new Uint8Array(buffer, 0, length), box * LIMITS.batchSealBytes);
    heads[WORDS * box + LENGTH] = length;
    heads[WORDS * box + TAG] = tag;
    Atomics.store(heads, WORDS * box + IS_FULL, 1);
    return box;
  }

  /** The buffer of the parcel belongs to the caller. */
  take(posted: Posted): Parcel {
    if (typeof posted !== 'number') return posted;
    const { heads } = this;
    const length = heads[WORDS * posted + LENGTH];
    const tag = heads[WORDS * posted + TAG];
    const at = posted * LIMITS.batchSealBytes;
    const buffer = this.buffers.take(length);
    new Uint8Array(buffer).set(this.bytes.subarray(at, at + length));
    Atomics.store(heads, WORDS * posted + IS_FULL, 0);
    return { buffer, length, tag };
  }
}
