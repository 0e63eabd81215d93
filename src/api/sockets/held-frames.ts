/**
 * The frames of one socket that wait for admission (api/overload/), unparsed and in order. Two kinds of requests
 * leave a frame early:
 *
 * - Pings, at once. They concern no lock, and a client that gets no response leaves.
 * - Renewals that have waited for long in a slow queue, unless an earlier request names the same lock or session.
 */
import { isRenewal, PING } from '../../platform/op.ts';
import type { FrameFormat, RequestBytes } from '../../protocol/frame-format.ts';
import type { Flow, Verdict, Waiting } from '../overload/flows.ts';
import type { Overload } from '../overload/overload.ts';

/** Handles the requests of a frame, whose memory is only valid during the call. */
type Take = (frame: Uint8Array, receivedAt: number, verdict: Verdict) => void;

const CHUNK_BYTES = 256 * 1024;
const SPARE_CHUNKS_MAX = 64;

/** Holds the copies of frames. A new buffer for each frame could only be freed by a full garbage collection. */
class Chunk {
  private static readonly spare: Chunk[] = [];
  private static current = new Chunk(0);
  private readonly bytes: Uint8Array;
  private used = 0;
  private frames = 0;

  private constructor(size: number) {
    this.bytes = new Uint8Array(size);
  }

  static withRoomFor(size: number): Chunk {
    if (size > CHUNK_BYTES) return new Chunk(size);
    const { used, bytes } = Chunk.current;
    if (used + size > bytes.length) Chunk.current = Chunk.spare.pop() ?? new Chunk(CHUNK_BYTES);
    return Chunk.current;
  }

  copy(frame: Uint8Array): Uint8Array {
    this.bytes.set(frame, this.used);
    this.frames++;
    return this.bytes.subarray(this.used, (this.used += frame.length));
  }

  free(): void {
    if (--this.frames > 0) return;
    this.used = 0;
    const isSpare = this !== Chunk.current && this.bytes.length === CHUNK_BYTES;
    if (isSpare && Chunk.spare.length < SPARE_CHUNKS_MAX) Chunk.spare.push(this);
  }
}

class HeldFrame implements Waiting {
  next: HeldFrame | undefined = undefined;
  readonly count: number;
  readonly size: number;
  readonly receivedAt: number;
  /** Empty if all requests have left early. */
  bytes: Uint8Array;
  /** What its requests name. Undefined until it has been searched for renewals. */
  keys: string[] | undefined = undefined;
  private readonly chunk: Chunk;
  private readonly owner: HeldFrames;

  constructor(owner: HeldFrames, frame: Uint8Array, count: number, receivedAt: number) {
    this.owner = owner;
    this.count = count;
    this.size = frame.length;
    this.receivedAt = receivedAt;
    this.chunk = Chunk.withRoomFor(frame.length);
    this.bytes = this.chunk.copy(frame);
  }

  take(verdict: Verdict): void {
    try {
      this.owner.leave(this, verdict);
    } finally {
      this.chunk.free();
    }
  }
}

export class HeldFrames {
  private readonly overload: Overload;
  private readonly flow: Flow;
  private readonly format: FrameFormat;
  private readonly take: Take;
  /** The last frame that has been searched, and for each key the last such frame that names it. */
  private searched: HeldFrame | undefined;
  private readonly lastByKey = new Map<string, HeldFrame>();
  /** Where the search ends: the last frame that may have a renewal, unless it has been searched. */
  private lastToSearch: HeldFrame | undefined;

  constructor(overload: Overload, flow: Flow, format: FrameFormat, take: Take) {
    this.overload = overload;
    this.flow = flow;
    this.format = format;
    this.take = take;
    flow.advanceRenewals = (receivedBefore, opsMax) => this.advanceRenewals(receivedBefore, opsMax);
  }

  get isEmpty(): boolean {
    return this.flow.first === undefined;
  }

  /**
   * Returns the verdict for a frame of about `count` requests, or undefined if it has been copied to wait.
   *
   * @param isRestricted whether the socket rejects new work anyway
   */
  admit(frame: Uint8Array, count: number, now: number, isRestricted: boolean): Verdict | undefined {
    if (isRestricted) {
      this.overload.shedWaiting(this.flow);
      return 'admit';
    }
    const verdict = this.overload.decide(this.flow, count, now);
    if (verdict !== undefined) return verdict;
    const held = new HeldFrame(this, frame, count, now);
    this.overload.hold(this.flow, held);
    if (this.format.mayHaveRenewal(frame)) this.lastToSearch = held;
    if (this.format.mayHavePing(frame)) this.advance(held, ({ kind }) => kind === PING);
    return undefined;
  }

  /** The socket has closed. The upkeep of its waiting frames is still executed, and then `end` is called. */
  close(end: () => void): void {
    if (this.isEmpty) return end();
    // A socket can close in the middle of any frame, whose buffers must stay as they are.
    this.overload.defer(() => {
      this.overload.shedWaiting(this.flow);
      end();
    });
  }

  leave(frame: HeldFrame, verdict: Verdict): void {
    if (this.searched === frame) this.searched = undefined;
    if (this.lastToSearch === frame) this.lastToSearch = undefined;
    for (const key of frame.keys ?? []) if (this.lastByKey.get(key) === frame) this.lastByKey.delete(key);
    if (frame.bytes.length > 0) this.take(frame.bytes, frame.receivedAt, verdict);
  }

  private advanceRenewals(receivedBefore: number, opsMax: number): number {
    let ops = 0;
    let frame = this.searched === undefined ? (this.flow.first as HeldFrame | undefined) : this.searched.next;
    for (; frame !== undefined && this.lastToSearch !== undefined; frame = frame.next) {
      if (frame.receivedAt >= receivedBefore || ops >= opsMax) break;
      ops += frame.count;
      this.search(frame);
    }
    return ops;
  }

  private search(frame: HeldFrame): void {
    const keys: string[] = (frame.keys = []);
    this.searched = frame;
    if (this.lastToSearch === frame) this.lastToSearch = undefined;
    this.advance(frame, ({ kind, key }) => {
      if (isRenewal(kind) && key !== '' && !this.lastByKey.has(key)) return true;
      this.lastByKey.set(key, frame);
      keys.push(key);
      return false;
    });
  }

  /** Executes the selected requests now, and removes them from the frame. */
  private advance(frame: HeldFrame, isSelected: (request: RequestBytes) => boolean): void {
    const selected: RequestBytes[] = [];
    const rest: RequestBytes[] = [];
    for (const request of this.format.split(frame.bytes))
      (isSelected(request) ? selected : rest).push(request);
    if (selected.length === 0) return;
    const { bytes } = frame;
    const early = rest.length === 0 ? bytes : this.format.join(selected);
    const late = rest.length === 0 ? bytes.subarray(0, 0) : this.format.join(rest);
    bytes.set(late);
    frame.bytes = bytes.subarray(0, late.length);
    this.take(early, frame.receivedAt, 'admit');
  }
}
