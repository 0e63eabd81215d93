/**
 * Ops that wait undecided, while the shard is in doubt or the open round is full.
 * They are kept as records in a FIFO queue of chunks.
 */
import { LIMITS } from '../../platform/limits.ts';
import { boundFor, Kind, Op } from '../../platform/op.ts';
import type { Buffers } from '../channel/buffers.ts';
import {
  BatchBytes,
  kindAt,
  readRecord,
  receivedAtAt,
  recordBytes,
  sizeAt,
  writeRecord,
} from '../channel/op-record.ts';

export class UndecidedOps {
  count = 0;
  private readonly chunks: BatchBytes[] = [];
  /** Offset where the oldest record ends, once `peek` has read it. */
  private next = 0;
  /** When the newest op was received (monotonic ms). */
  private newest = -Infinity;
  /** The earliest receive time of any op that is queued behind a newer op. */
  private oldestBehind = Infinity;
  private readonly head = new Op();
  private readonly buffers: Buffers;

  constructor(buffers: Buffers) {
    this.buffers = buffers;
  }

  /** Returns false when the queue is full. */
  add(op: Op): boolean {
    if (this.count >= boundFor(op.kind, LIMITS.waitingOpsMax)) return false;
    this.append(op);
    return true;
  }

  private append(op: Op): void {
    let chunk = this.chunks[this.chunks.length - 1];
    if (chunk === undefined || chunk.length + recordBytes(op) > chunk.bytes.length) {
      chunk = new BatchBytes(this.buffers.take(LIMITS.batchSealBytes));
      this.chunks.push(chunk);
    }
    writeRecord(chunk, op);
    this.count++;
    this.trackAge(op.receivedAt);
  }

  private trackAge(receivedAt: number): void {
    if (receivedAt < this.newest) this.oldestBehind = Math.min(this.oldestBehind, receivedAt);
    else this.newest = receivedAt;
  }

  /**
   * Adds all records of `batch` from `at` on without copying them, and keeps the
   * batch's buffer. Returns false, and adds nothing, when they are too many or one of
   * them is a listing.
   */
  addBatch(batch: BatchBytes, at: number): boolean {
    let records = 0;
    for (let next = at; next < batch.length; next += sizeAt(batch, next)) {
      if (kindAt(batch, next) === Kind.list) return false;
      records++;
    }
    if (this.count + records > LIMITS.waitingOpsMax) return false;
    for (let next = at; next < batch.length; next += sizeAt(batch, next))
      this.trackAge(receivedAtAt(batch, next));
    batch.at = at;
    this.chunks.push(batch);
    this.count += records;
    return true;
  }

  /** Returns the oldest op, or undefined. The object is valid until the next call. */
  peek(): Op | undefined {
    if (this.count === 0) return undefined;
    this.next = readRecord(this.chunks[0], this.chunks[0].at, this.head);
    return this.head;
  }

  /** The chunk whose record at `at` is the oldest op. Call only if `count` is not 0. */
  get oldestChunk(): BatchBytes {
    return this.chunks[0];
  }

  /** Removes the op that `peek` has just returned. */
  shift(): void {
    this.skip(1, this.next);
  }

  /** Removes the `ops` oldest ops, which end at the offset `end` of `oldestChunk`. */
  skip(ops: number, end: number): void {
    const chunk = this.chunks[0];
    chunk.at = end;
    this.count -= ops;
    if (chunk.at < chunk.length) return;
    this.chunks.shift();
    this.buffers.give(chunk.bytes.buffer as ArrayBuffer);
  }

  /**
   * Removes the ops that were received at or before `before`, and calls `visit` for
   * each. Most are at the front of the queue, but an op that took a longer route
   * may be behind newer ones.
   */
  expire(before: number, visit: (op: Op) => void): void {
    for (let op = this.peek(); op !== undefined && op.receivedAt <= before; op = this.peek()) {
      visit(op);
      this.shift();
    }
    if (this.oldestBehind <= before) this.takeMatching((op) => op.receivedAt <= before, visit);
  }

  /** Removes the ops that `matches` selects, and calls `visit` for each, in order. */
  takeMatching(matches: (op: Op) => boolean, visit: (op: Op) => void): void {
    if (this.count === 0) return;
    const chunks = this.chunks.splice(0);
    this.count = 0;
    this.newest = -Infinity;
    this.oldestBehind = Infinity;
    for (const chunk of chunks) {
      while (chunk.at < chunk.length) {
        chunk.at = readRecord(chunk, chunk.at, this.head);
        if (matches(this.head)) visit(this.head);
        else this.append(this.head);
      }
      this.buffers.give(chunk.bytes.buffer as ArrayBuffer);
    }
  }
}
