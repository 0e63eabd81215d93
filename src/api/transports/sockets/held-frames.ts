/** The frames of one socket on their way through admission (api/admission/overload/), whole or in parts. */
import type { FrameFormat } from '../../../protocol/frame-format.ts';
import { ADMIT, type Verdict } from '../../admission/overload/flows.ts';
import type { Overload } from '../../admission/overload/overload.ts';
import type { Clock } from '../../../platform/clock.ts';
import { type Arrival, type Gate, Part } from '../../admission/gate.ts';
import { MAYBE_STALE, type Restriction } from '../../admission/restrictions.ts';
import { Freshness, type StaleRequests } from '../../admission/stale-requests.ts';
import type { AdmitSteps } from '../../connections/open-request.ts';
import { Chunk } from './frames/frame-copies.ts';
import type { HeldFrame } from './frames/frame-index.ts';
import { amongWork, FrameSorter, PINGS, requests } from './frames/frame-sorter.ts';

/** Handles the requests of a frame, which the socket's `Arrival` describes. Its memory is only valid during the call. */
type Take = (frame: Uint8Array) => void;

export interface FrameContext {
  readonly gate: Gate;
  readonly clock: Clock;
  readonly staleRequests: StaleRequests;
}

export class HeldFrames {
  readonly freshness: Freshness;
  readonly admitSteps: AdmitSteps = (steps, run) => this.overload.admitSteps(this.arrival.flow, steps, run);
  private readonly context: FrameContext;
  private readonly arrival: Arrival;
  private readonly overload: Overload;
  private readonly format: FrameFormat;
  private readonly take: Take;
  private readonly sorter: FrameSorter;
  private isSplitting = false;
  private readonly workTaken = (): void => this.sorter.workTaken();

  constructor(context: FrameContext, arrival: Arrival, format: FrameFormat, take: Take) {
    this.context = context;
    this.arrival = arrival;
    this.freshness = new Freshness(context.staleRequests);
    this.overload = context.gate.overload;
    this.format = format;
    this.take = take;
    this.sorter = new FrameSorter(context.gate, arrival, format);
  }

  get isEmpty(): boolean {
    const { flow } = this.arrival;
    return flow.first === undefined && flow.upkeep.first === undefined;
  }

  /** Call this first for each frame. If the socket rejects new work now, the new work that waits is taken here. */
  arrive(): void {
    const { arrival } = this;
    const now = this.context.clock.now();
    const restriction = this.restrictionAt(now);
    if (restriction !== undefined) this.overload.shedWaiting(arrival.flow);
    arrival.receivedAt = now;
    arrival.verdict = ADMIT;
    arrival.restriction = restriction;
    arrival.part = undefined;
    arrival.upkeep = arrival.work = 0;
  }

  /** If true, the socket takes the frame, of about `count` requests, and then calls `countDemand`. */
  admit(frame: Uint8Array, count: number): boolean {
    const { arrival, format } = this;
    if (this.overload.admitsAtOnce(count)) return true;
    this.sorter.sort(frame);
    this.countDemand();
    const total = requests.reduce((sum, one) => sum + one);
    this.isSplitting = true;
    for (let part = 0; part <= PINGS; part++) {
      if (requests[part] === 0) continue;
      const bytes = requests[part] === total ? frame : format.join(part);
      if (part === Part.excess || part === PINGS) this.takePart(bytes, part, arrival.receivedAt, ADMIT);
      else this.submit(bytes, part);
    }
    if (arrival.restriction !== undefined) this.overload.shedWaiting(arrival.flow);
    this.isSplitting = false;
    return false;
  }

  countDemand(): void {
    const { flow, work, upkeep, receivedAt } = this.arrival;
    if (work > 0) this.overload.count(flow, work, receivedAt);
    if (upkeep > 0) this.overload.count(flow.upkeep, upkeep, receivedAt);
  }

  /** The socket has closed. The upkeep of its waiting frames still gets its turn, and then `end` is called. */
  close(end: () => void): void {
    // A socket can close in the middle of any frame, whose buffers must stay as they are.
    if (this.isEmpty && !this.isSplitting) return end();
    this.overload.settings.defer(() => {
      this.overload.shedWaiting(this.arrival.flow);
      this.overload.afterUpkeep(this.arrival.flow, end);
    });
  }

  private submit(bytes: Uint8Array, part: number): void {
    const { receivedAt, restriction } = this.arrival;
    const isWork = part === Part.work;
    const flow = isWork ? this.arrival.flow : this.arrival.flow.upkeep;
    const count = requests[part];
    const verdict = this.overload.decide(flow, count, amongWork.hasUpkeep);
    if (verdict !== undefined) {
      if (isWork) this.workTaken();
      return this.takePart(bytes, part, receivedAt, verdict);
    }
    const chunk = Chunk.withRoomFor(bytes.length);
    const copy = chunk.copy(bytes);
    const take = (late: Verdict): void => {
      try {
        // A pong only vouches for the frames that arrive after it.
        this.arrival.restriction =
          restriction === MAYBE_STALE ? restriction : this.restrictionAt(this.context.clock.now());
        this.takePart(copy, part, receivedAt, late);
      } finally {
        chunk.free();
      }
    };
    const held: HeldFrame = {
      count,
      size: copy.length,
      receivedAt,
      hasUpkeep: amongWork.hasUpkeep,
      hasRenewal: amongWork.hasRenewal,
      next: undefined,
      dequeued: this.workTaken,
      take,
      copy,
    };
    this.overload.hold(flow, held);
  }

  private takePart(bytes: Uint8Array, part: number, receivedAt: number, verdict: Verdict): void {
    const { arrival } = this;
    arrival.part = part === PINGS ? undefined : part;
    arrival.receivedAt = receivedAt;
    arrival.verdict = verdict;
    this.take(bytes);
  }

  private restrictionAt(now: number): Restriction | undefined {
    return this.context.gate.restrictionOf(this.freshness.mayBeStale(now));
  }
}
