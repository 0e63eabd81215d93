/**
 * A process that exits with 7 while its second thread has begun a transaction, but not yet run its callback.
 *
 *   node exiting.js <folder>
 */
import { once } from 'node:events';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import { endTransactions } from '../../../src/storage/embedded/open-transactions.ts';
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';

if (isMainThread) {
  await once(new Worker(new URL(import.meta.url), { workerData: process.argv[2] }), 'message');
  await endTransactions(10_000);
  process.exit(7);
}
const store = openEmbeddedStore({ name: 's0', folder: workerData as string });
for (;;) {
  const written = store.txn({ compares: [], changes: [{ put: 'key', value: Uint8Array.of(1) }] });
  setImmediate(() => {
    parentPort!.postMessage('begun');
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
  });
  await written.catch(() => undefined);
}
