/**
 * The frames of one socket on their way through admission (api/admission/overload/). A frame that can't be taken at
 * once is split when it arrives:
 *
 * - Pings, and requests beyond the rate limit, get their responses now.
 * - Upkeep goes ahead, unless an earlier request that names the same lock or session still waits.
 * - The rest waits in order. So do the releases of a bulk job, because comparing all its names would slow it down.
 */
import { isRenewal, Kind, PING } from '../../../platform/op.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { FrameFormat, Sort } from '../../../protocol/frame-format.ts';
import type { Flow, Verdict } from '../../admission/overload/flows.ts';
import type { Overload } from '../../admission/overload/overload.ts';
import type { Clock } from '../../../platform/clock.ts';
import { type Arrival, type Gate, Part } from '../../admission/gate.ts';
import type { Restriction } from '../../admission/restrictions.ts';
import { Freshness, type StaleRequests } from '../../admission/stale-requests.ts';
import { FrameIndex, type HeldFrame } from './frame-index.ts';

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

const PINGS = Part.work + 1;
/** The part of each request of the frame that is being split. */
const parts = new Uint8Array(LIMITS.frameBytesMax / 8);
/** By part: its requests, and its renewals. */
const requests = new Int32Array(PINGS + 1);
const renewals = new Int32Array(PINGS + 1);

function moveToWork(counts: Int32Array): void {
  counts[Part.upkeep]--;
  counts[Part.work]++;
}

const concernsAnyLock = (kind: number): boolean => kind === Kind.cancel || kind === Kind.sessionEnd;

export class HeldFrames {
  readonly freshness: Freshness;
  private readonly context: FrameContext;
  private readonly arrival: Arrival;
  private readonly overload: Overload;
  private readonly format: FrameFormat;
  private readonly take: Take;
  /** The frames of new work are numbered. Those from `taken` up to `next` wait. */
  private next = 0;
  private taken = 0;
  private index: FrameIndex | undefined;
  /** The last frame with a request that can concern any lock. */
  private anyLockIn = -1;
  private isSplitting = false;
  private isBulkJob = false;
  private readonly byKind: Sort = (kind, _key, i) => {
    let part = kind === PING ? PINGS : this.context.gate.classify(kind, this.arrival);
    if (part === Part.upkeep && isRenewal(kind)) renewals[part]++;
    else if (part === Part.upkeep && this.mustFollow(kind)) part = Part.work;
    if (part === Part.work && concernsAnyLock(kind)) this.anyLockIn = this.next;
    requests[part]++;
    return (parts[i] = part);
  };
  private readonly byLock: Sort = (kind, key, i) => {
    if (parts[i] === Part.upkeep && this.index!.isNamedFrom(this.taken, key())) {
      moveToWork(requests);
      if (isRenewal(kind)) moveToWork(renewals);
      parts[i] = Part.work;
    }
    if (parts[i] === Part.work) this.index!.add(this.next, key());
    return parts[i];
  };

  constructor(context: FrameContext, arrival: Arrival, format: FrameFormat, take: Take) {
    this.context = context;
    this.arrival = arrival;
    this.freshness = new Freshness(context.staleRequests);
    this.overload = context.gate.overload;
    this.format = format;
    this.take = take;
  }

  get isEmpty(): boolean {
    const { flow } = this.arrival;
    return flow.first === undefined && flow.upkeep.first === undefined;
  }

  /** Call this first for each frame. If the socket rejects new work now, the frames that wait are taken here. */
  arrive(): void {
    const { arrival } = this;
    const now = this.context.clock.now();
    const restriction = this.restrictionAt(now);
    if (restriction !== undefined) this.overload.shedWaiting(arrival.flow);
    arrival.receivedAt = now;
    arrival.verdict = 'admit';
    arrival.restriction = restriction;
    arrival.part = undefined;
    arrival.upkeep = arrival.work = 0;
  }

  /** If true, the socket takes the frame, of about `count` requests, and then calls `countDemand`. */
  admit(frame: Uint8Array, count: number): boolean {
    const { arrival, format } = this;
    if (arrival.restriction !== undefined || this.overload.admitsAtOnce(count)) return true;
    this.split(frame);
    this.countDemand();
    const total = requests.reduce((sum, one) => sum + one);
    this.isSplitting = true;
    for (let part = 0; part <= PINGS; part++) {
      if (requests[part] === 0) continue;
      const bytes = requests[part] === total ? frame : format.join(part);
      if (part === Part.work) this.next++;
      if (part === Part.excess || part === PINGS) this.takePart(bytes, part, arrival.receivedAt, 'admit');
      else this.submit(bytes, part, part === Part.work ? arrival.flow : arrival.flow.upkeep);
    }
    this.isSplitting = false;
    return false;
  }

  countDemand(): void {
    const { flow, work, upkeep, receivedAt } = this.arrival;
    if (work > 0) this.overload.count(flow, work, receivedAt);
    if (upkeep > 0) this.overload.count(flow.upkeep, upkeep, receivedAt);
  }

  /** The socket has closed. The upkeep of its waiting frames is still executed, and then `end` is called. */
  close(end: () => void): void {
    // A socket can close in the middle of any frame, whose buffers must stay as they are.
    if (this.isEmpty && !this.isSplitting) return end();
    this.overload.settings.defer(() => {
      this.overload.shedWaiting(this.arrival.flow);
      end();
    });
  }

  private split(frame: Uint8Array): void {
    const { flow } = this.arrival;
    requests.fill(0);
    renewals.fill(0);
    this.isBulkJob = !flow.isLight && !flow.upkeep.isLight;
    this.format.split(frame, this.byKind);
    if (requests[Part.upkeep] === 0 || !this.hasWork) return;
    this.index ??= new FrameIndex(this.format, this.taken, this.next);
    this.index.update(flow.first as HeldFrame | undefined);
    this.format.split(frame, this.byLock);
  }

  private get hasWork(): boolean {
    return this.taken < this.next || requests[Part.work] > 0;
  }

  /** Whether this upkeep stays behind new work, whatever its lock. A release could grant a wait that is being cancelled. */
  private mustFollow(kind: number): boolean {
    return this.hasWork && (this.isBulkJob || concernsAnyLock(kind) || this.anyLockIn >= this.taken);
  }

  private submit(bytes: Uint8Array, part: number, flow: Flow): void {
    const { receivedAt } = this.arrival;
    const count = requests[part];
    const verdict = this.overload.decide(flow, count);
    if (verdict !== undefined) return this.takePart(bytes, part, receivedAt, verdict);
    const chunk = Chunk.withRoomFor(bytes.length);
    const copy = chunk.copy(bytes);
    const take = (late: Verdict): void => {
      try {
        this.arrival.restriction = this.restrictionAt(this.context.clock.now());
        this.takePart(copy, part, receivedAt, late);
      } finally {
        chunk.free();
      }
    };
    const hasRenewal = renewals[part] > 0;
    const held: HeldFrame = { count, size: copy.length, receivedAt, hasRenewal, next: undefined, take, copy };
    this.overload.hold(flow, held);
  }

  private takePart(bytes: Uint8Array, part: number, receivedAt: number, verdict: Verdict): void {
    const { arrival } = this;
    if (part === Part.work && ++this.taken >= (this.index?.end ?? 0)) this.index = undefined;
    arrival.part = part === PINGS ? undefined : part;
    arrival.receivedAt = receivedAt;
    arrival.verdict = verdict;
    this.take(bytes);
  }

  private restrictionAt(now: number): Restriction | undefined {
    return this.context.gate.restrictionOf(this.freshness.mayBeStale(now));
  }
}
