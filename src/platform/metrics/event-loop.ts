/**
 * Measures how late the event loop of this thread is: how long whatever arrives waits for what
 * runs already. prom-client measures the main thread only, and includes its own interval.
 */
import { WorkerCounters } from './counters.ts';

/** Ten wake-ups a second cost an idle thread nothing that can be measured. */
const EVERY_MS = 100;

/** @param counters undefined: new ones, without shards. Returns them */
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
