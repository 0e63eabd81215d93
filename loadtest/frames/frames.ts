/**
 * Prepared frames. The driver must cost little compared with the server, so every frame is encoded once and
 * only its lock tokens and flags change. All names of a run have the same length, so the offset of each token can be
 * computed.
 */
import { randomBytes } from 'node:crypto';
import { copyWords } from '../../src/platform/byte-ranges.ts';
import { Kind, KindFlag, MODE_NAMES, Op, OpFlag } from '../../src/platform/op.ts';
import { GrowingBytes } from '../../src/protocol/bytes.ts';
import { writeRequest } from './write-request.ts';
import { BINARY, maskedHeaderBytes, writeMaskedHeader } from '../../src/protocol/masked-header.ts';
import type { Names } from '../names.ts';
import type { Lock, TokenFormat } from '../workload.ts';

/** A token is a random seed followed by a counter. As text, the seed takes 16 characters and the counter 6. */
const TOKEN_BYTES: Readonly<Record<TokenFormat, number>> = { uuid: 16, text: 22 };
const SEED_BYTES = 12;
const COUNTER_DIGITS = 6;
export const FLAGS_AT = 3;
export const SENT_ONCE = 16;

/** The ops for which frames can be prepared. */
export type FrameKind = 'acquire' | 'renew' | 'release' | 'get' | 'cached';

export interface FrameSettings {
  readonly blocks: number;
  readonly opsPerFrame: number;
  /** The parameters of the acquires; undefined if there are none. */
  readonly lock: Lock | undefined;
  readonly events: boolean;
  readonly tokens: TokenFormat;
  readonly owner: string;
  readonly names: Names;
  /** The id of the first op of the first block. */
  readonly firstId: number;
}

/** The frames of one kind, one per block. */
export class Frames {
  private readonly bytes: Buffer;
  private readonly view: DataView;
  private readonly ops: number;
  private readonly isText: boolean;
  private readonly frameBytes: number;
  private readonly headerBytes: number;
  private readonly requestBytes: number;
  private readonly tokenAt: number;
  private readonly tokenBytes: number;
  private readonly frames: Buffer[] = [];

  constructor(kind: FrameKind, settings: FrameSettings) {
    const { blocks, opsPerFrame } = settings;
    this.ops = opsPerFrame;
    this.isText = settings.tokens === 'text';
    const payload = new GrowingBytes();
    const op = new Op();
    const write = (block: number): void => {
      payload.length = 0;
      for (let i = 0; i < opsPerFrame; i++) {
        fillOp(op, kind, block * opsPerFrame + i, settings);
        writeRequest(payload, op);
      }
    };
    write(0);
    this.requestBytes = payload.length / opsPerFrame;
    // Only the owner follows the token.
    const tailBytes = op.tokenLength + op.ownerLength;
    this.tokenAt = kind === 'get' || kind === 'cached' ? -1 : this.requestBytes - tailBytes;
    this.tokenBytes = op.tokenLength;
    this.headerBytes = maskedHeaderBytes(payload.length);
    this.frameBytes = this.headerBytes + payload.length;
    this.bytes = Buffer.alloc(this.frameBytes * blocks);
    this.view = new DataView(this.bytes.buffer, this.bytes.byteOffset, this.bytes.length);
    for (let block = 0; block < blocks; block++) {
      const frame = this.bytes.subarray(block * this.frameBytes, (block + 1) * this.frameBytes);
      this.frames.push(frame);
      write(block);
      writeMaskedHeader(frame, payload.length, BINARY);
      frame.set(payload.bytes.subarray(0, payload.length), this.headerBytes);
    }
  }

  of(block: number): Buffer {
    return this.frames[block];
  }

  /** Returns a copy of the block's frame with `count` requests: those whose entry in `omitted` is 0. */
  partOf(block: number, count: number, omitted: Uint8Array): Buffer {
    const { requestBytes } = this;
    let to = maskedHeaderBytes(count * requestBytes);
    const frame = Buffer.allocUnsafe(to + count * requestBytes);
    const view = new DataView(frame.buffer, frame.byteOffset, frame.length);
    writeMaskedHeader(frame, count * requestBytes, BINARY);
    for (let i = 0, at = this.startOf(block); i < this.ops; i++, at += requestBytes)
      if (omitted[i] === 0) to = copyWords(this.view, at, requestBytes, view, to);
    return frame;
  }

  /** Gives each name a random token that is the same in all of these frames. */
  static seedTokens(kinds: readonly Frames[]): void {
    const [{ frames, ops, isText }] = kinds;
    for (let block = 0; block < frames.length; block++) {
      const random = randomBytes(SEED_BYTES * ops);
      const seeds = isText ? Buffer.from(random.toString('base64url')) : random;
      for (const kind of kinds) kind.setSeeds(block, seeds);
    }
  }

  /** Gives each name the token that it has in `source`. */
  copyTokens(source: Frames): void {
    const { tokenBytes } = this;
    for (let block = 0; block < this.frames.length; block++) {
      for (let i = 0; i < this.ops; i++) {
        const from = source.startOf(block) + i * source.requestBytes + source.tokenAt;
        source.bytes.copy(
          this.bytes,
          this.startOf(block) + i * this.requestBytes + this.tokenAt,
          from,
          from + tokenBytes,
        );
      }
    }
  }

  /** Updates only the counter in every token of `block`. */
  countTokens(block: number, count: number): void {
    if (this.tokenAt < 0) return;
    const { view, ops, requestBytes } = this;
    let end = this.startOf(block) + this.tokenAt + this.tokenBytes;
    if (!this.isText) {
      for (let i = 0; i < ops; i++, end += requestBytes) view.setUint32(end - 4, count, true);
      return;
    }
    const digits = (count % 36 ** COUNTER_DIGITS).toString(36).padStart(COUNTER_DIGITS, '0');
    this.bytes.write(digits, end - COUNTER_DIGITS, 'latin1');
    const high = view.getUint16(end - COUNTER_DIGITS, true);
    const low = view.getUint32(end - 4, true);
    for (let i = 0; i < ops; i++, end += requestBytes) {
      view.setUint16(end - COUNTER_DIGITS, high, true);
      view.setUint32(end - 4, low, true);
    }
  }

  /** Sets or clears the "sent once" option of release `i` of `block`. */
  setSentOnce(block: number, i: number, isSentOnce: boolean): void {
    this.bytes[this.startOf(block) + i * this.requestBytes + FLAGS_AT] = isSentOnce ? SENT_ONCE : 0;
  }

  private setSeeds(block: number, seeds: Buffer): void {
    if (this.tokenAt < 0) return;
    const each = seeds.length / this.ops;
    let at = this.startOf(block) + this.tokenAt;
    for (let i = 0; i < this.ops; i++, at += this.requestBytes)
      seeds.copy(this.bytes, at, i * each, (i + 1) * each);
    this.countTokens(block, 0);
  }

  /** The offset of the first request of `block`. */
  private startOf(block: number): number {
    return block * this.frameBytes + this.headerBytes;
  }
}

/** Sets `op` to the request for name `index`, with a zeroed token that is filled in later. */
function fillOp(op: Op, kind: FrameKind, index: number, settings: FrameSettings): void {
  const { nameBytes, nameOf } = settings.names;
  op.kind = kind === 'cached' ? Kind.get : Kind[kind];
  op.flags = kind === 'cached' ? KindFlag.cached.bit : 0;
  op.id = settings.firstId + index;
  if (settings.events && (kind === 'acquire' || kind === 'renew')) op.flags |= OpFlag.events;
  if (kind === 'acquire') {
    const lock = settings.lock!;
    op.ttlMs = lock.ttlMs;
    op.waitMs = lock.waitMs;
    op.mode = MODE_NAMES.indexOf(lock.mode);
    op.limit = lock.limit;
  }
  op.tokenLength = TOKEN_BYTES[settings.tokens];
  const owner = kind === 'acquire' ? settings.owner : '';
  op.bytes = Buffer.from(nameOf(index) + '\0'.repeat(op.tokenLength) + owner);
  op.keyLength = nameBytes;
  op.tokenAt = nameBytes;
  op.ownerAt = nameBytes + op.tokenLength;
  op.ownerLength = op.bytes.length - op.ownerAt;
}
