/** The end of a run, in which the driver waits for responses and releases its locks. */
import { setTimeout as pause } from 'node:timers/promises';

const TURN_MS = 5;
/** The pause before a release whose outcome is unknown is sent again. */
export const RETRY_MS = 100;

/**
 * Calls `turn` until it returns that no work is left, or the work has not shrunk for `patienceSeconds`.
 * A dead server therefore ends the run, and a slow one still gets all releases. Resolves to whether all was done.
 */
export async function drain(patienceSeconds: () => number, turn: (now: number) => number): Promise<boolean> {
  let [least, leastAt] = [Infinity, 0];
  for (;;) {
    const now = performance.now();
    const left = turn(now);
    if (left < least) [least, leastAt] = [left, now];
    if (left === 0 || now - leastAt >= patienceSeconds() * 1000) return left === 0;
    await pause(TURN_MS);
  }
}
