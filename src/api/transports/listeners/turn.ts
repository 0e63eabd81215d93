/**
 * Runs batched work at the end of the event-loop turn, or sooner if the turn doesn't end.
 *
 * While thousands of sockets are readable, Node can keep polling them for half a second before it runs an
 * immediate. Forwards and responses would wait that long. A message port is polled along with the sockets.
 */
import { MessageChannel, type MessagePort } from 'node:worker_threads';

/** Frames and requests after which batched work stops waiting for the end of the turn: about 5 ms. */
const TURN_MESSAGES_MAX = 512;

let pending: (() => void)[] = [];
let messages = 0;
let port: MessagePort | undefined;

export function atEndOfTurn(run: () => void): void {
  if (pending.push(run) === 1) setImmediate(runPending);
}

/** Must be called for each frame or request that is read. */
export function countMessage(): void {
  if (pending.length > 0 && ++messages === TURN_MESSAGES_MAX) (port ??= openPort()).postMessage(0);
}

function runPending(): void {
  const runs = pending;
  pending = [];
  messages = 0;
  for (const run of runs) run();
}

function openPort(): MessagePort {
  const { port1, port2 } = new MessageChannel();
  port1.on('message', runPending).unref();
  return port2;
}
