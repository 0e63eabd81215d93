/**
 * The thread that spawns the command. Node reports a child that a real-time signal killed as if it had
 * exited with 0. So this thread blocks, and does not reap the child, until the main thread has read the
 * true status of the zombie in /proc.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { Gate, spawnCommand, type SpawnOrder } from './spawning.ts';

/** In shared memory. Each step waits until its element is not 0. */
const gate = workerData as Int32Array;
const port = parentPort!;

port.once('message', (order: SpawnOrder) => {
  const proceed = spawnCommand(order, (report) => port.postMessage(report));
  if (proceed === undefined) return;
  Atomics.wait(gate, Gate.proceed, 0);
  proceed();
  Atomics.wait(gate, Gate.reap, 0);
});
port.postMessage('ready');
