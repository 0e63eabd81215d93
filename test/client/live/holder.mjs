/**
 * A program that acquires one lock repeatedly, in its own process, and reports the intervals in which
 * it believed that it held the lock, on the machine's clock.
 *
 *   node holder.mjs URL NAME TTL_MS HOLD_MS FIRST_HOLD_MS     {"block": ms} by IPC blocks its event loop
 */
import { setTimeout as pause } from 'node:timers/promises';
import { Holdfast } from 'holdfast/client';

const [url, name, ttlMs, holdMs, firstHoldMs] = process.argv.slice(2);
const now = () => Number(process.hrtime.bigint() / 1_000n) / 1_000;
const holdfast = new Holdfast({ url, ttlMs: Number(ttlMs), timeoutMs: 3_000 });

process.on('message', ({ block }) => {
  const until = now() + block;
  while (now() < until);
});

let nextHoldMs = Number(firstHoldMs);
for (;;) {
  let lock;
  try {
    lock = await holdfast.acquire(name, { waitMs: 60_000 });
  } catch (error) {
    process.send({ failed: error.code });
    await pause(20);
    continue;
  }
  const from = now();
  process.send({ from, fencingToken: lock.fencingToken });
  let until = from;
  while (now() - from < nextHoldMs) {
    const at = now();
    if (lock.remainingMs() <= 0) break;
    until = at;
    await pause(5);
  }
  nextHoldMs = Number(holdMs);
  const lost = lock.signal.aborted ? lock.signal.reason.reason : undefined;
  await lock.release().catch(() => undefined);
  process.send({ from, until, fencingToken: lock.fencingToken, lost });
}
