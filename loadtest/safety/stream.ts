/**
 * The safety check across several processes that share lock names. Each process streams its events to the
 * parent, which sorts them by time and feeds them to one checker. The clock is CLOCK_MONOTONIC, which all
 * processes of a machine share.
 *
 * Each message states up to what time it is complete, so the parent buffers only the events since the slowest
 * process's last message.
 */
import type { ClaimObserver } from './checker.ts';

/** The time, the event type, the claim, and three numbers that depend on the type. */
const NUMBERS_EACH = 6;
const REQUESTED = 1;
const GRANTED = 2;
const RENEWED = 3;
const ENDED = 4;

export interface ClaimEvents {
  /** All events before this time have been sent. */
  readonly upTo: number;
  readonly events: Float64Array;
}

/** A process may be preempted between reading two clocks, so the tightest of this many readings is used. */
const CLOCK_READINGS = 20;

/** The offset to add to this process's `performance.now` to get the shared clock. */
export function sharedClockOffset(
  ownNow = (): number => performance.now(),
  sharedNow = (): number => Number(process.hrtime.bigint()) / 1e6,
): number {
  let offset = 0;
  let shortest = Infinity;
  for (let i = 0; i < CLOCK_READINGS; i++) {
    const before = ownNow();
    const shared = sharedNow();
    const after = ownNow();
    if (after - before >= shortest) continue;
    shortest = after - before;
    offset = shared - (before + after) / 2;
  }
  return offset;
}

/** Collects events until they are taken. */
export class ClaimEventWriter implements ClaimObserver {
  private readonly offset = sharedClockOffset();
  private numbers: number[] = [];

  requested(at: number, claim: number, name: number, mode: number, limit: number): void {
    this.numbers.push(at + this.offset, REQUESTED, claim, name, mode, limit);
  }

  granted(at: number, claim: number, until: number, fencingToken: number): void {
    this.numbers.push(at + this.offset, GRANTED, claim, until + this.offset, fencingToken, 0);
  }

  renewed(at: number, claim: number, until: number, fencingToken: number): void {
    this.numbers.push(at + this.offset, RENEWED, claim, until + this.offset, fencingToken, 0);
  }

  ended(at: number, claim: number): void {
    this.numbers.push(at + this.offset, ENDED, claim, 0, 0, 0);
  }

  take(): ClaimEvents {
    const events = Float64Array.from(this.numbers);
    this.numbers = [];
    return { upTo: performance.now() + this.offset, events };
  }
}

interface Stream {
  readonly parts: Float64Array[];
  /** The index of the next event in the first part. */
  next: number;
  upTo: number;
}

export class ClaimEventMerge {
  private readonly observer: ClaimObserver;
  private readonly streams: Stream[];

  constructor(processes: number, observer: ClaimObserver) {
    this.observer = observer;
    this.streams = Array.from({ length: processes }, () => ({ parts: [], next: 0, upTo: -Infinity }));
  }

  add(process: number, { upTo, events }: ClaimEvents): void {
    const stream = this.streams[process];
    if (events.length > 0) stream.parts.push(events);
    stream.upTo = upTo;
    this.flush();
  }

  /** The process has exited, so the merge no longer waits for its events. */
  end(process: number): void {
    this.streams[process].upTo = Infinity;
    this.flush();
  }

  private flush(): void {
    const until = Math.min(...this.streams.map((stream) => stream.upTo));
    for (let first = this.earliest(); first !== undefined; first = this.earliest()) {
      const [events] = first.parts;
      const at = first.next * NUMBERS_EACH;
      if (events[at] > until) return;
      this.deliver(events, at);
      if (++first.next * NUMBERS_EACH >= events.length) {
        first.parts.shift();
        first.next = 0;
      }
    }
  }

  private earliest(): Stream | undefined {
    let earliest: Stream | undefined;
    let at = Infinity;
    for (const stream of this.streams) {
      const nextAt = stream.parts[0]?.[stream.next * NUMBERS_EACH] ?? Infinity;
      if (nextAt < at) {
        at = nextAt;
        earliest = stream;
      }
    }
    return earliest;
  }

  private deliver(events: Float64Array, i: number): void {
    const [at, what, claim, a, b, c] = events.subarray(i, i + NUMBERS_EACH);
    if (what === REQUESTED) this.observer.requested(at, claim, a, b, c);
    else if (what === GRANTED) this.observer.granted(at, claim, a, b);
    else if (what === RENEWED) this.observer.renewed(at, claim, a, b);
    else this.observer.ended(at, claim);
  }
}
