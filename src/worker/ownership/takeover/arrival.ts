/**
 * When a worker has just started, or an outage of the shard has just ended, the others are probably about to arrive
 * too. The first to arrive is the successor of every ended term, and must not load the whole shard alone.
 *
 *   arrived ──► wait for the others ──► share large loads with them ──► take over alone, as usual
 *
 * Only the successor acts on this, so the workers need not agree.
 */
import type { Clock } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';

/** For how long after its start or an outage a successor shares such a load. */
const SHARED_LOAD_MS = 10_000;

export class Arrival {
  private readonly clock: Clock;
  /** The last refresh of the view. Undefined if the workers can have nothing in memory. */
  private seen: { readonly at: number; readonly term: string } | undefined;
  /** The last arrival, and the term before it. */
  private last: { readonly at: number; readonly term: string | undefined } = {
    at: -Infinity,
    term: undefined,
  };

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Call this after each refresh of the view. */
  refreshed(term: string): void {
    const { seen } = this;
    const at = this.clock.now();
    // One wait never follows another, or a shard that is always slow would have no takeovers.
    if (
      seen === undefined ||
      (at - seen.at >= LIMITS.outageMsMin && seen.at - this.last.at >= LIMITS.startWaitMsMax)
    )
      this.last = { at, term: seen?.term };
    this.seen = { at, term };
  }

  /** Makes the next refresh count as a start. */
  reset(): void {
    this.seen = undefined;
  }

  /** What a successor should do. @param loadBytes returns the size of the slots without a living owner or a copy */
  phase(loadBytes: () => number): 'wait' | 'share' | 'alone' {
    const sinceMs = this.clock.now() - this.last.at;
    if (sinceMs >= SHARED_LOAD_MS) return 'alone';
    // If this worker's lease has expired, so have those of healthy others.
    const hasLostTerm = this.last.term !== undefined && this.last.term !== this.seen?.term;
    if (hasLostTerm && sinceMs < LIMITS.retakeMs) return 'wait';
    const bytes = loadBytes();
    if (bytes < LIMITS.largeLoadBytesMin) return 'alone';
    return sinceMs < Math.min(LIMITS.startWaitMsMax, bytes / LIMITS.startWaitBytesPerMs) ? 'wait' : 'share';
  }
}
