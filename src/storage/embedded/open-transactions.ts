/**
 * Counts the LMDB transactions in progress in all threads, so that the process can exit between them.
 * `process.exit` stops JavaScript and then joins libuv's threads. One that has begun a transaction would wait for
 * its JavaScript callback for ever.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';

const KEY = 'holdfast LMDB transactions';
const Cell = { open: 0, isExiting: 1 } as const;
const POLL_MS = 2;

/** The main thread loads this file before it starts other threads, which inherit the memory. */
const cells = (getEnvironmentData(KEY) as Int32Array | undefined) ?? new Int32Array(new SharedArrayBuffer(8));
setEnvironmentData(KEY, cells);

/** Runs `change` in a transaction. Once the process is exiting, it does nothing and never settles. */
export async function transact<T>(
  db: { transaction(change: () => T): Promise<T> },
  change: () => T,
): Promise<T> {
  Atomics.add(cells, Cell.open, 1);
  try {
    if (Atomics.load(cells, Cell.isExiting) === 0) return await db.transaction(change);
  } finally {
    Atomics.sub(cells, Cell.open, 1);
  }
  return new Promise<never>(() => {});
}

/** Lets no further transaction begin. Returns false if some have not ended in time, because a disk or a thread hangs. */
export async function endTransactions(timeoutMs: number): Promise<boolean> {
  Atomics.store(cells, Cell.isExiting, 1);
  for (let waitedMs = 0; Atomics.load(cells, Cell.open) > 0; waitedMs += POLL_MS) {
    if (waitedMs >= timeoutMs) return false;
    await pause(POLL_MS);
  }
  return true;
}
