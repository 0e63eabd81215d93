/**
 * Decides how many round trips a worker keeps in flight to a shard, and how far apart it sends them.
 *
 * The depth follows the fastest recent round trip, which measures the distance to the shard. The typical
 * one would also measure load, and more commits only make that worse.
 */
import { LIMITS } from '../../platform/limits.ts';

/** Fewer round trips may all have been slow by chance. */
const SAMPLES_MIN = 8;
/** Calls that take this long when a term begins have crossed regions. */
const FAR_MS = 50;
/** The weight of a new round trip in the typical one. */
const SMOOTHING = 1 / 8;

export class Pace {
  /** The fastest round trips of the current window and of the one before it. */
  private fastestMs = Infinity;
  private fastestBeforeMs = Infinity;
  private windowSince = 0;
  private samples = 0;
  private typicalMs = 0;
  private currentDepth = 1;

  /** How many round trips may be in flight. */
  get depth(): number {
    return this.currentDepth;
  }

  /**
   * The time between two sends. Sent in a bunch, round trips would return in a bunch. Because of the half
   * step, replies arrive midway between two sends, so an op that follows a response hasn't just missed one.
   */
  get spacingMs(): number {
    return this.typicalMs / (this.currentDepth - 0.5);
  }

  /**
   * Uses the distance that a term has measured, until there are round trips. A successor has made none, and eight
   * would take seconds between regions, just when many requests have waited.
   */
  termBegun(roundTripMs: number): void {
    if (roundTripMs < FAR_MS || this.fastestMs !== Infinity) return;
    this.fastestBeforeMs = roundTripMs;
    this.typicalMs = roundTripMs;
    this.currentDepth = depthFor(roundTripMs);
  }

  /** Records a round trip that has succeeded. `now` is in monotonic ms. */
  record(tookMs: number, now: number): void {
    if (this.samples >= SAMPLES_MIN && now - this.windowSince >= LIMITS.pipelineWindowMs) {
      this.fastestBeforeMs = this.fastestMs;
      this.fastestMs = Infinity;
      this.samples = 0;
    }
    if (this.samples++ === 0) this.windowSince = now;
    this.fastestMs = Math.min(this.fastestMs, tookMs);
    const fastestMs = Math.min(this.fastestMs, this.fastestBeforeMs);
    // A stall must not slow down the sends after it.
    const clippedMs = Math.min(tookMs, 2 * fastestMs);
    this.typicalMs = Math.max(fastestMs, this.typicalMs + SMOOTHING * (clippedMs - this.typicalMs));
    if (this.samples < SAMPLES_MIN && this.fastestBeforeMs === Infinity) return;
    this.currentDepth = depthFor(fastestMs);
  }
}

function depthFor(fastestMs: number): number {
  return Math.max(1, Math.min(LIMITS.pipelineDepthMax, Math.floor(fastestMs / LIMITS.pipelineStepMs)));
}
