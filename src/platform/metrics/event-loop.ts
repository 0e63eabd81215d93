/**
 * Measures a worker's event loop delay, which is how long new work waits for running work. prom-client
 * measures only the main thread, and includes its own sampling interval.
 */
import type { WorkerCounters } from './counters.ts';

const EVERY_MS = 100;

/** Samples the delay from a timer that the thread has anyway, because each wakeup of an idle thread has a cost. */
export class TimerDelays {
  private readonly counters: WorkerCounters;
  private longestMs = 0;
  private recordedAt = -Infinity;

  constructor(counters: WorkerCounters) {
    this.counters = counters;
  }

  fired(dueAt: number, now: number): void {
    this.longestMs = Math.max(this.longestMs, now - dueAt);
    if (now - this.recordedAt < EVERY_MS) return;
    this.counters.recordLoopDelay(this.longestMs);
    this.longestMs = 0;
    this.recordedAt = now;
  }
}
