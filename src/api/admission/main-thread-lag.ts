/**
 * Estimates how long requests wait in their sockets because the main thread cannot keep up. That queue
 * is in the kernel and cannot be inspected. But each event-loop turn reads what arrived during the
 * previous turn, so the length of that turn approximates their wait.
 *
 * A long turn alone does not mean overload: it may be a GC pause, or the machine may be busy with other
 * work. Rejecting requests helps only if requests are what fills the turns:
 *
 *   free ─ slow turns under heavy load for `overloadPatienceMs` ─► full
 *    ▲──── no slow turn and no shedding for `overloadMeasureMs` ────┘
 *
 * A turn is slow if it read at least `overloadOpsMin` requests and took longer than
 * `overloadAcquiresMs`. Load is heavy at `overloadBurstOps` requests per `overloadPatienceMs`; a lighter
 * load is never shed here, however slow the turns are. The longest turn of a measurement is left out, so
 * that one pause proves nothing. The first `overloadWarmOps` requests run unoptimized code and are left
 * out too.
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';

/** The share of a measurement's time that slow turns must fill. */
const SLOW_SHARE_MIN = 0.75;
const HEAVY_REQUESTS_PER_MS = LIMITS.overloadBurstOps / LIMITS.overloadPatienceMs;

export class MainThreadLag {
  /** The estimated wait of the requests that are being read now. 0 while the thread is free. */
  waitMs = 0;

  private readonly clock: Clock;
  private readonly defer: (run: () => void) => void;
  /** Requests since the end of the last timed turn, and before that. */
  private requests = 0;
  private earlierRequests = 0;
  private isTiming = false;
  private turnStartedAt = 0;

  private isFull = false;
  /** When the last slow turn ended, or the shedding that has followed it without a break. */
  private slowAt = -Infinity;
  /** The current measurement, which begins with a slow turn. */
  private measurement: Measurement | undefined;

  /** @param defer runs a callback at the end of the event-loop turn */
  constructor(clock: Clock, defer: (run: () => void) => void) {
    this.clock = clock;
    this.defer = defer;
  }

  /** Counts the requests of a frame. Under light load, only one turn per `overloadOpsMin` requests is timed. */
  received(requests: number, now: number): void {
    this.requests += requests;
    if (!this.isTiming && this.requests >= LIMITS.overloadOpsMin) this.timeTurn(now);
  }

  /** Requests are being shed, perhaps for a worker's sake. Short turns then don't show that the overload is over. */
  shedding(now: number): void {
    if (now - this.slowAt <= LIMITS.overloadMeasureMs) this.slowAt = now;
  }

  private timeTurn(now: number): void {
    this.isTiming = true;
    this.turnStartedAt = now;
    this.defer(this.turnEnded);
  }

  private readonly turnEnded = (): void => {
    const now = this.clock.now();
    const turnMs = now - this.turnStartedAt;
    const { requests } = this;
    const isLarge = requests >= LIMITS.overloadOpsMin;
    const isWarm = this.earlierRequests >= LIMITS.overloadWarmOps;
    this.earlierRequests += requests;
    this.requests = 0;
    if (isLarge && isWarm && turnMs > LIMITS.overloadAcquiresMs) this.slowTurnEnded(turnMs, requests, now);
    else this.waitMs = 0;
    // A pending immediate keeps the event loop from sleeping, so idle time never counts as part of a turn.
    if (isLarge) this.timeTurn(now);
    else this.isTiming = false;
  };

  private slowTurnEnded(turnMs: number, requests: number, now: number): void {
    if (this.turnStartedAt - this.slowAt > LIMITS.overloadMeasureMs) {
      this.isFull = false;
      this.measurement = undefined;
    }
    this.slowAt = now;
    this.measure(turnMs, requests, now);
    // After a single slow turn only acquires are rejected. Reads and renewals follow if that did not help.
    const waitMsMax = this.waitMs === 0 ? LIMITS.overloadStandingReadsMs : Infinity;
    this.waitMs = this.isFull ? Math.min(turnMs, waitMsMax) : 0;
  }

  private measure(turnMs: number, requests: number, now: number): void {
    const measurement = (this.measurement ??= {
      startedAt: this.turnStartedAt,
      requestsBefore: this.earlierRequests - requests,
      slowMs: 0,
      longestMs: 0,
    });
    measurement.slowMs += turnMs;
    measurement.longestMs = Math.max(measurement.longestMs, turnMs);
    const { startedAt, requestsBefore, slowMs, longestMs } = measurement;
    const elapsedMs = now - startedAt;
    if (elapsedMs - longestMs < LIMITS.overloadPatienceMs) return;
    const isHeavy = this.earlierRequests - requestsBefore >= HEAVY_REQUESTS_PER_MS * elapsedMs;
    const isMostlySlow = slowMs - longestMs >= SLOW_SHARE_MIN * (elapsedMs - longestMs);
    // Shedding shortens the turns, so a full thread stays full for as long as the load is heavy.
    this.isFull = isHeavy && (this.isFull || isMostlySlow);
    this.measurement = undefined;
  }
}

interface Measurement {
  readonly startedAt: number;
  /** The number of requests that had been received when it began. */
  readonly requestsBefore: number;
  /** Total time of its slow turns, and the time of the longest. */
  slowMs: number;
  longestMs: number;
}
