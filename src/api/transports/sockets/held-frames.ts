/**
 * The frames of one socket that wait for admission (api/admission/overload/), unparsed and in order. Two kinds of requests
 * leave a frame early:
 *
 * - Pings, at once. They concern no lock, and a client that gets no response leaves.
 * - Renewals that have waited for long in a slow queue, unless an earlier request names the same lock or session.
 */
import { isRenewal, PING } from '../../../platform/op.ts';
import type { FrameFormat, RequestBytes } from '../../../protocol/frame-format.ts';
import type { Flow, Verdict, Waiting } from '../../admission/overload/flows.ts';
import type { Overload } from '../../admission/overload/overload.ts';
import type { Clock } from '../../../platform/clock.ts';
import type { Arrival, Gate } from '../../admission/gate.ts';
import type { Restriction } from '../../admission/restrictions.ts';
import { Freshness, type StaleRequests } from '../../admission/stale-requests.ts';

/** Handles the requests of a frame, which the socket's `Arrival` describes. Its memory is only valid during the call. */
type Take = (frame: Uint8Array) => void;

export interface FrameContext {
  readonly gate: Gate;
  readonly clock: Clock;
  readonly staleRequests: StaleRequests;
}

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
  readonly freshness: Freshness;
  private readonly context: FrameContext;
  private readonly arrival: Arrival;
  private readonly overload: Overload;
  private readonly flow: Flow;
  private readonly format: FrameFormat;
  private readonly take: Take;
  /** The last frame that has been searched, and for each key the last such frame that names it. */
  private searched: HeldFrame | undefined;
  private readonly lastByKey = new Map<string, HeldFrame>();
  /** Where the search ends: the last frame that may have a renewal, unless it has been searched. */
  private lastToSearch: HeldFrame | undefined;

  constructor(context: FrameContext, arrival: Arrival, format: FrameFormat, take: Take) {
    const { flow } = arrival;
    this.context = context;
    this.arrival = arrival;
    this.freshness = new Freshness(context.staleRequests);
    this.overload = context.gate.overload;
    this.flow = flow;
    this.format = format;
    this.take = take;
    flow.advanceRenewals = (receivedBefore, opsMax) => this.advanceRenewals(receivedBefore, opsMax);
  }

  get isEmpty(): boolean {
    return this.flow.first === undefined;
  }

  /** Call this first for each frame. If the socket rejects new work now, the frames that wait are taken here. */
  arrive(): void {
    const now = this.context.clock.now();
    const restriction = this.restrictionAt(now);
    if (restriction !== undefined) this.overload.shedWaiting(this.flow);
    this.describe(now, now, 'admit', restriction);
  }

  /** Returns true if the frame, of about `count` requests, must be taken now. Otherwise it has been copied to wait. */
  admit(frame: Uint8Array, count: number): boolean {
    const { arrival } = this;
    if (arrival.restriction !== undefined) return true;
    const verdict = this.overload.decide(this.flow, count, arrival.receivedAt);
    if (verdict !== undefined) {
      arrival.verdict = verdict;
      return true;
    }
    const held = new HeldFrame(this, frame, count, arrival.receivedAt);
    this.overload.hold(this.flow, held);
    if (this.format.mayHaveRenewal(frame)) this.lastToSearch = held;
    if (this.format.mayHavePing(frame)) this.advance(held, ({ kind }) => kind === PING);
    return false;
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
    if (frame.bytes.length > 0) this.takeLate(frame.bytes, frame.receivedAt, verdict);
  }

  private takeLate(bytes: Uint8Array, receivedAt: number, verdict: Verdict): void {
    const now = this.context.clock.now();
    this.describe(receivedAt, now, verdict, this.restrictionAt(now));
    this.take(bytes);
  }

  private restrictionAt(now: number): Restriction | undefined {
    return this.context.gate.restrictionOf(this.freshness.mayBeStale(now));
  }

  private describe(
    receivedAt: number,
    now: number,
    verdict: Verdict,
    restriction: Restriction | undefined,
  ): void {
    const { arrival } = this;
    arrival.receivedAt = receivedAt;
    arrival.takenAt = now;
    arrival.verdict = verdict;
    arrival.restriction = restriction;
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
    this.takeLate(early, frame.receivedAt, 'admit');
  }
}
