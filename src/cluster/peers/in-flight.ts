/**
 * The forwards of one link that have no final response yet. They are stored in
 * columns (typed arrays), so that a forward needs no object.
 *
 *   in flight ─► removed
 *       └─► attached ─► removed        a wait or watch, after its first response
 *
 *   forward id := generation · 2^18 + index        32 bits
 *
 * Free indexes are reused in FIFO order, each time with the next generation. A response that arrives
 * after its forward was abandoned therefore matches no forward.
 */
import type { ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { boundFor, Kind, OpFlag, type Op } from '../../platform/op.ts';
import type { GrowingBytes } from '../../protocol/bytes.ts';
import { writeRejection } from '../../protocol/binary/rejection.ts';

/** Enough for LIMITS.peerRequestsMax in flight, and either as much upkeep or all waits and watches of a process. */
const INDEX_BITS = 19;
const INDEX_MASK = (1 << INDEX_BITS) - 1;
/** One less than would fit, so that no id is NO_FORWARD, REPORT or BACKLOG (frame.ts). */
const GENERATIONS = (1 << (32 - INDEX_BITS)) - 1;
const FIRST_CAPACITY = 1_024;
const TOKEN_BYTES = 16;
const NONE = -1;
/** Read-only kinds, which the client can safely retry if no response arrives. */
const READS: ReadonlySet<number> = new Set([Kind.get, Kind.verify, Kind.list, Kind.jobGet]);
/** `receivedAt` of a free index. */
const FREE = Infinity;

export class InFlight {
  count = 0;
  /** How many of the forwards are attached. */
  attachedCount = 0;

  // ---- columns, by index
  connection = new Uint32Array(FIRST_CAPACITY);
  id = new Uint32Array(FIRST_CAPACITY);
  receivedAt = new Float64Array(FIRST_CAPACITY).fill(FREE);
  slot = new Uint16Array(FIRST_CAPACITY);
  kind = new Uint8Array(FIRST_CAPACITY);
  flags = new Uint8Array(FIRST_CAPACITY);
  /** The number of forwards that were added before this one. */
  sequence = new Float64Array(FIRST_CAPACITY);
  private waitMs = new Uint32Array(FIRST_CAPACITY);
  private attached = new Uint8Array(FIRST_CAPACITY);
  private generation = new Uint16Array(FIRST_CAPACITY);
  private tokens = new Uint8Array(FIRST_CAPACITY * TOKEN_BYTES);
  /** Free indexes form a FIFO linked list. Indexes from `untouched` upward have never been used. */
  private next = new Int32Array(FIRST_CAPACITY);
  private firstFree = NONE;
  private lastFree = NONE;
  private untouched = 0;
  private added = 0;

  isFullFor(kind: number): boolean {
    return (
      this.count > INDEX_MASK || this.count - this.attachedCount >= boundFor(kind, LIMITS.peerRequestsMax)
    );
  }

  /** Whether the limit on attached waits and watches has been reached. The process limits each kind to half. */
  get isFullOfWaits(): boolean {
    return this.attachedCount >= 2 * LIMITS.standingMax;
  }

  /** Adds a forward and returns its id. The caller has checked `isFullFor`. */
  add(op: Op): number {
    const i = this.takeIndex();
    this.count++;
    this.connection[i] = op.connection;
    this.id[i] = op.id;
    this.receivedAt[i] = op.receivedAt;
    this.slot[i] = op.slot;
    this.kind[i] = op.kind;
    this.flags[i] = op.flags;
    this.sequence[i] = this.added++;
    this.waitMs[i] = op.waitMs;
    this.attached[i] = 0;
    if (op.flags & OpFlag.madeToken) {
      const to = i * TOKEN_BYTES;
      for (let k = 0; k < TOKEN_BYTES; k++) this.tokens[to + k] = op.bytes[op.tokenAt + k];
    }
    return this.generation[i] * (INDEX_MASK + 1) + i;
  }

  /** Returns the index of a forward, or -1 if it has been removed. */
  find(id: number): number {
    const i = id & INDEX_MASK;
    const found =
      i < this.untouched && this.generation[i] === id >>> INDEX_BITS && this.receivedAt[i] !== FREE;
    return found ? i : NONE;
  }

  /** The lock token that the front generated for the op, if it did. */
  tokenOf(i: number): Uint8Array | undefined {
    if ((this.flags[i] & OpFlag.madeToken) === 0) return undefined;
    return this.tokens.subarray(i * TOKEN_BYTES, (i + 1) * TOKEN_BYTES);
  }

  /** Appends the response for an abandoned forward. A write may have taken effect, or may still do so. */
  writeGivenUp(out: GrowingBytes, i: number): ErrorCode {
    const code = READS.has(this.kind[i]) ? 'shard_unavailable' : 'outcome_unknown';
    writeRejection(out, this.id[i], code, this.tokenOf(i));
    return code;
  }

  /** Sets the fields of `op` that the forward didn't carry. */
  restore(i: number, op: Op): void {
    op.connection = this.connection[i];
    op.id = this.id[i];
    op.receivedAt = this.receivedAt[i];
    op.flags = this.flags[i];
  }

  isAttached(i: number): boolean {
    return this.attached[i] === 1;
  }

  /**
   * Attaches a wait or watch when its first response arrives. From then on a watch has no timeout, and
   * a wait's timeout starts when its `waitMs` is over. Returns false if it was already attached.
   */
  attach(i: number): boolean {
    if (this.attached[i] === 1) return false;
    this.attached[i] = 1;
    this.attachedCount++;
    this.receivedAt[i] = this.kind[i] === Kind.watch ? Number.MAX_VALUE : this.receivedAt[i] + this.waitMs[i];
    return true;
  }

  /** Backdates the attached waits and watches of `slots` to `receivedAt`, so that they time out. */
  limitAge(slots: ReadonlySet<number>, receivedAt: number): void {
    if (this.attachedCount === 0) return;
    for (let i = 0; i < this.untouched; i++) {
      if (this.receivedAt[i] === FREE || this.attached[i] === 0 || !slots.has(this.slot[i])) continue;
      this.receivedAt[i] = Math.min(this.receivedAt[i], receivedAt);
    }
  }

  remove(i: number): void {
    this.count--;
    if (this.attached[i] === 1) this.attachedCount--;
    this.receivedAt[i] = FREE;
    this.generation[i] = (this.generation[i] + 1) % GENERATIONS;
    this.next[i] = NONE;
    if (this.lastFree === NONE) this.firstFree = i;
    else this.next[this.lastFree] = i;
    this.lastFree = i;
  }

  /** Indexes of the forwards that were received at `before` or earlier. */
  receivedBy(before: number): number[] {
    const found: number[] = [];
    if (this.count === 0) return found;
    for (let i = 0; i < this.untouched; i++) if (this.receivedAt[i] <= before) found.push(i);
    return found;
  }

  /** Indexes of the forwards for `slots`. Listings belong to no slot. */
  ofSlots(slots: ReadonlySet<number>): number[] {
    const found: number[] = [];
    for (let i = 0; i < this.untouched; i++) {
      if (this.receivedAt[i] !== FREE && this.kind[i] !== Kind.list && slots.has(this.slot[i])) found.push(i);
    }
    return found;
  }

  private takeIndex(): number {
    const i = this.firstFree;
    if (i === NONE) {
      if (this.untouched === this.id.length) this.grow();
      return this.untouched++;
    }
    this.firstFree = this.next[i];
    if (this.firstFree === NONE) this.lastFree = NONE;
    return i;
  }

  private grow(): void {
    const capacity = this.id.length * 2;
    this.connection = copied(this.connection, new Uint32Array(capacity));
    this.id = copied(this.id, new Uint32Array(capacity));
    this.receivedAt = copied(this.receivedAt, new Float64Array(capacity).fill(FREE));
    this.slot = copied(this.slot, new Uint16Array(capacity));
    this.kind = copied(this.kind, new Uint8Array(capacity));
    this.flags = copied(this.flags, new Uint8Array(capacity));
    this.sequence = copied(this.sequence, new Float64Array(capacity));
    this.waitMs = copied(this.waitMs, new Uint32Array(capacity));
    this.attached = copied(this.attached, new Uint8Array(capacity));
    this.generation = copied(this.generation, new Uint16Array(capacity));
    this.tokens = copied(this.tokens, new Uint8Array(capacity * TOKEN_BYTES));
    this.next = copied(this.next, new Int32Array(capacity));
  }
}

type Column = Uint8Array | Uint16Array | Uint32Array | Int32Array | Float64Array;

function copied<C extends Column>(from: C, to: C): C {
  to.set(from);
  return to;
}
