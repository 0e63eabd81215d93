/**
 * Measures this thread's event loop delay, which is how long new work waits for running work. prom-client
 * measures only the main thread, and includes its own sampling interval.
 */
import { WorkerCounters } from './counters.ts';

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

/** Samples the delay into `counters` with a timer of its own, and returns them. By default they have no shards. */
export function measureEventLoop(
  counters = new WorkerCounters(new SharedArrayBuffer(WorkerCounters.bytes(0)), []),
): WorkerCounters {
  let due = performance.now() + EVERY_MS;
  const timer = setInterval(() => {
    const now = performance.now();
    counters.recordLoopDelay(Math.max(0, now - due));
    due = now + EVERY_MS;
  }, EVERY_MS);
  timer.unref();
  return counters;
}
