/**
 * Measures this thread's event loop delay, which is how long new work waits for running work. prom-client
 * measures only the main thread, and includes its own sampling interval.
 */
import { WorkerCounters } from './counters.ts';

/** Ten wakeups per second have no measurable cost on an idle thread. */
const EVERY_MS = 100;

/** Records into `counters` and returns them. By default it creates counters without shards. */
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
