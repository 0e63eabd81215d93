/**
 * Detects the stalls of a thread from the gaps between its timer's ticks: it was stopped, its machine was paused, or
 * its event loop was blocked. A stalled thread receives nothing, so that time says nothing about anybody else.
 */
import { LIMITS } from './limits.ts';

/** How long a stall excuses the delays that the thread's peers have seen. */
const LAG_MEMORY_MS = 5_000;

export class StallDetector {
  /** The time between the last two ticks: the part in which the thread ran, and the rest. */
  ranMs = 0;
  stalledMs = 0;
  /** Called at each tick with how late it is. */
  onDelay: (ms: number) => void = () => {};
  private tickedAt: number | undefined;
  private recent: { readonly ms: number; readonly at: number }[] = [];

  /** The longest recent stall. It is rounded, so that reports rarely change. */
  get lagMs(): number {
    return Math.max(0, ...this.recent.map(({ ms }) => ms));
  }

  /** The time since the last tick, or 0 before the first. It shows a stall before the timer has fired again. */
  gapMs(now: number): number {
    return now - (this.tickedAt ?? now);
  }

  /** Call this at least every LIMITS.healthSampleMs. */
  tick(now: number): void {
    const { healthSampleMs } = LIMITS;
    const gapMs = this.gapMs(now);
    this.tickedAt = now;
    this.ranMs = Math.min(gapMs, 1.5 * healthSampleMs);
    this.stalledMs = gapMs - this.ranMs;
    this.recent = this.recent.filter(({ at }) => now - at < LAG_MEMORY_MS);
    const ms = healthSampleMs * (Math.round(gapMs / healthSampleMs) - 1);
    if (ms > 0) this.recent.push({ ms, at: now });
    this.onDelay(Math.max(0, gapMs - healthSampleMs));
  }
}
