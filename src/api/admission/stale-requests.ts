/**
 * Detects requests that may have waited in a socket's buffer while this process was stalled: stopped, on a
 * paused machine, or with a blocked event loop. The client may have given up and moved to another process.
 * Such a request is rejected without effect, because no client would know about a lock that it acquired now.
 *
 *   running ─ no turn of the event loop for too long ─► a stall has ended: `count` grows
 *
 * The age of a request is not visible. So the server pings each WebSocket after a stall:
 * what arrives before the pong may be old, what arrives after it is not. HTTP has no
 * ping; there, everything read in the first turns after a stall may be old.
 */
import { LIMITS } from '../../platform/limits.ts';
import type { StallDetector } from '../../platform/stall-detector.ts';

/** After this many turns every socket with data has been read. */
const TURNS = 3;

export class StaleRequests {
  /** Number of stalls so far. */
  count = 0;
  /** Called when a stall has ended, before any request that arrived during the stall is accepted. */
  onStallEnd: () => void = () => {};
  private readonly requestTimeoutMs: number;
  private readonly shortestMs: number;
  private readonly detector: Pick<StallDetector, 'gapMs'>;
  private endedAt = -Infinity;
  private turns = TURNS;

  constructor(detector: Pick<StallDetector, 'gapMs'>, requestTimeoutMs: number) {
    this.detector = detector;
    this.requestTimeoutMs = requestTimeoutMs;
    // Peers give up on a silent process after this time, and clients rarely give up sooner.
    this.shortestMs = Math.min(LIMITS.peerSilenceMs, requestTimeoutMs);
  }

  /** Payload of the ping that is sent to clients after the latest stall. */
  get pingText(): string {
    return String(this.count);
  }

  /** Call this before each tick of the detector. */
  recordTurn(now: number): void {
    this.check(now);
    this.turns++;
  }

  /**
   * Detects a stall that has just ended; must be called before anything read from a socket
   * is accepted. Returns `count`.
   */
  check(now: number): number {
    if (Math.min(this.detector.gapMs(now), now - this.endedAt) <= this.shortestMs) return this.count;
    this.endedAt = now;
    this.turns = 0;
    this.count++;
    this.onStallEnd();
    return this.count;
  }

  /**
   * Whether a request that is read now, over a connection without pings, may have arrived
   * during the latest stall.
   */
  mayHaveWaited(now: number): boolean {
    this.check(now);
    return this.turns < TURNS;
  }

  /**
   * Whether the latest stall ended so long ago that all requests from that time have timed out. This covers
   * clients that don't send pongs.
   */
  isLongAgo(now: number): boolean {
    return now - this.endedAt > this.requestTimeoutMs;
  }
}

/** Tracks whether the frames of one WebSocket may have arrived during a stall. */
export class Freshness {
  private readonly stalls: StaleRequests;
  /** The latest stall that is known to be older than everything the socket still delivers. */
  private provenFor: number;

  constructor(stalls: StaleRequests) {
    this.stalls = stalls;
    this.provenFor = stalls.count;
  }

  /** Handles a pong, which echoes the payload of its ping. */
  pong(text: ArrayBuffer): void {
    const { count, pingText: latest } = this.stalls;
    if (Buffer.from(text).toString('latin1') === latest) this.provenFor = count;
  }

  mayBeStale(now: number): boolean {
    if (this.stalls.check(now) === this.provenFor) return false;
    if (!this.stalls.isLongAgo(now)) return true;
    this.provenFor = this.stalls.count;
    return false;
  }
}
