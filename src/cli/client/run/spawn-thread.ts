/**
 * The thread that spawns the command. Node reports a child that a real-time signal killed as if it had
 * exited with 0. So this thread blocks, and does not reap the child, until the main thread has read the
 * true status of the zombie in /proc.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { spawnCommand, type SpawnOrder } from './spawning.ts';

/** In shared memory. The child is reaped once the first element is not 0. */
const gate = workerData as Int32Array;
const port = parentPort!;

port.once('message', (order: SpawnOrder) => {
  spawnCommand(order, (report) => {
    port.postMessage(report);
    if (report.kind === 'started') Atomics.wait(gate, 0, 0);
  });
});
port.postMessage('ready');
