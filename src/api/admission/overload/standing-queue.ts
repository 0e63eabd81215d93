/**
 * Tells a lasting overload from a burst when callers limit their own open requests. Their backlog then grows in the
 * clients, while here the queue just stays as it is, and would never get long or old enough to be shed.
 */
export class StandingQueue {
  private since = Infinity;
  private peakOps = 0;

  /** The queue is short, or something other than the load explains it. */
  reset(now: number): void {
    this.since = now;
    this.peakOps = 0;
  }

  /** Call this regularly while the queue is long. Returns true if it has not halved within `limitMs`. */
  hasStood(ops: number, now: number, limitMs: number): boolean {
    this.peakOps = Math.max(this.peakOps, ops);
    if (now - this.since < limitMs) return false;
    const hasHalved = ops <= this.peakOps / 2;
    this.reset(now);
    return !hasHalved;
  }
}
