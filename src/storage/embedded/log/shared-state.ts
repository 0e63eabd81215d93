/** What the threads of a process share about one commit log, and the mutex that guards it. */
import { Buffer } from 'node:buffer';
import { LOG_BYTES } from './format.ts';

/** Returns the same memory to every thread that passes this name. It starts as zeros. */
export type SharedMemory = (name: string, bytes: number) => ArrayBufferLike;

/** The indexes of `SharedState.fields`. */
export const Field = {
  /** 1 once a thread has recovered the file. */
  isRecovered: 0,
  /** Commits may be appended only while LMDB's mark has this salt. 0 after a crash or a failed write. */
  openSalt: 1,
  /** The salt of the edits in memory. */
  editsSalt: 2,
  /** The size of those edits, and the revision up to which they are durable with its offset. */
  end: 3,
  durableRevision: 4,
  durableEnd: 5,
  /** The file offset of the next frame. */
  frameAt: 6,
  writesInFlight: 7,
  failedWrites: 8,
  /** The file offset of the frame that made `durableRevision` durable, or 0 if this process has written none. */
  durableFrameAt: 9,
} as const;

const FIELDS = Object.keys(Field).length;

/** The mutex is held for microseconds, unless its holder is preempted. A waiter then sleeps, for 10 s in all. */
const SPINS = 200;
const SLEEP_MS = 0.05;
const SLEEPS_MAX = 200_000;
const SLEEPER = new Int32Array(new SharedArrayBuffer(4));

export class SharedState {
  readonly fields: Float64Array;
  private readonly mutex: Int32Array;
  private readonly memory: SharedMemory;
  private editsMemory: Buffer | undefined;

  constructor(memory: SharedMemory) {
    const fieldsBytes = FIELDS * Float64Array.BYTES_PER_ELEMENT;
    const buffer = memory('state', fieldsBytes + Int32Array.BYTES_PER_ELEMENT);
    this.fields = new Float64Array(buffer, 0, FIELDS);
    this.mutex = new Int32Array(buffer, fieldsBytes, 1);
    this.memory = memory;
  }

  /** The encoded edits since LMDB's last transaction. Allocated on first use. */
  get edits(): Buffer {
    return (this.editsMemory ??= Buffer.from(this.memory('edits', LOG_BYTES)));
  }

  /** The memory need not be a SharedArrayBuffer, so a waiter can't block on it, and polls. */
  lock(): void {
    for (let tries = 0; Atomics.compareExchange(this.mutex, 0, 0, 1) !== 0; tries++) {
      if (tries > SPINS + SLEEPS_MAX) throw new Error('a thread has ended while it was using the commit log');
      if (tries > SPINS) Atomics.wait(SLEEPER, 0, 0, SLEEP_MS);
    }
  }

  unlock(): void {
    Atomics.store(this.mutex, 0, 0);
  }
}
