/**
 * The two ends of the channel between the main thread and a worker. Everything arrives in the order
 * in which it was sent.
 *
 *   main ── batches, ends of connections ──► worker        batches and responses go through
 *        ◄────── responses, other messages ──              shared memory (mailboxes.ts)
 *
 * The memory is reused, because new buffers would cause frequent garbage collections.
 *
 * The worker counts the batches that it has taken in shared memory as well. The main thread reads
 * the count when it is awake anyway, and requests a wakeup only while it holds ops back.
 */
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { LIMITS } from '../../platform/limits.ts';
import type { Buffers } from './buffers.ts';
import { Mailboxes, type Parcel, type Posted } from './mailboxes.ts';
import type { WorkerChannel, WorkerDisconnected, WorkerMessage } from './messages.ts';

// Words of `WorkerChannel.taken`.
const COUNT = 0;
const IS_AWAITED = 1;
/** Only wakes the main thread. */
const WAKE = null;

export class MainEnd {
  /** For the worker's end. */
  readonly channel: WorkerChannel;
  private readonly port: MessagePort;
  private readonly batches: Mailboxes;
  private readonly taken: Int32Array;
  /** For each batch in flight: what to call when the worker has taken it. */
  private readonly untaken: (() => void)[] = [];

  /** @param buffers receives the buffers of sent batches, and supplies buffers for responses */
  constructor(buffers: Buffers, onMessage: (message: WorkerMessage) => void) {
    const { port1, port2 } = new MessageChannel();
    const taken = new SharedArrayBuffer(8);
    this.channel = { port: port2, batches: Mailboxes.allocate(), responses: Mailboxes.allocate(), taken };
    this.port = port1;
    this.taken = new Int32Array(taken);
    this.batches = new Mailboxes(this.channel.batches, buffers);
    const responses = new Mailboxes(this.channel.responses, buffers);
    port1.on('message', (message: Posted | WorkerMessage | typeof WAKE) => {
      this.countUntaken();
      if (message === WAKE) return;
      if (!isPosted(message)) return onMessage(message);
      const { buffer, length } = responses.take(message);
      onMessage({ kind: 'responses', buffer, length });
    });
  }

  /** See WorkerGate. */
  send(buffer: ArrayBuffer, length: number, seen: number, taken: () => void): void {
    this.untaken.push(taken);
    this.port.postMessage(this.batches.put(buffer, length, seen));
    this.countUntaken();
  }

  connectionClosed(connection: number): void {
    this.port.postMessage({ kind: 'disconnected', connection } satisfies WorkerDisconnected);
  }

  /** Returns how many batches are in flight, after it has reported those that were taken. */
  countUntaken(): number {
    this.reportTaken();
    if (this.untaken.length >= LIMITS.batchesInFlightMax) {
      Atomics.store(this.taken, IS_AWAITED, 1);
      // The worker may have taken the batches just before it could see the flag.
      this.reportTaken();
    }
    return this.untaken.length;
  }

  close(): void {
    this.port.close();
  }

  private reportTaken(): void {
    for (let count = Atomics.exchange(this.taken, COUNT, 0); count > 0; count--) this.untaken.shift()!();
  }
}

/** What the channel needs from its worker. */
export interface BatchTaker {
  submit(buffer: ArrayBuffer, length: number, seen: number): void;
  disconnected(connection: number): void;
}

/**
 * Node delivers up to a thousand queued messages of a port without returning to the event loop. A
 * worker that is behind would not read its shard's replies for seconds, and so could not respond
 * to anything. After each LIMITS.workerTurnMs of work, messages therefore wait here for the next
 * event-loop turn.
 */
export class WorkerEnd {
  private readonly port: MessagePort;
  private readonly worker: BatchTaker;
  private readonly responses: Mailboxes;
  private readonly taken: Int32Array;
  private readonly waiting: (Parcel | WorkerDisconnected)[] = [];
  /** Working time left until the next pause; not positive during a pause. */
  private leftMs: number = LIMITS.workerTurnMs;
  private readonly resume = (): void => {
    this.leftMs = LIMITS.workerTurnMs;
    while (this.leftMs > 0 && this.waiting.length > 0) this.pass(this.waiting.shift()!);
  };

  /** @param buffers supplies buffers for batches, and receives the buffers of sent responses */
  constructor(channel: WorkerChannel, buffers: Buffers, worker: BatchTaker) {
    this.port = channel.port;
    this.worker = worker;
    this.responses = new Mailboxes(channel.responses, buffers);
    this.taken = new Int32Array(channel.taken);
    const batches = new Mailboxes(channel.batches, buffers);
    this.port.on('message', (posted: Posted | WorkerDisconnected) => {
      const message = isPosted(posted) ? batches.take(posted) : posted;
      if (this.leftMs > 0) this.pass(message);
      else this.waiting.push(message);
    });
  }

  send(message: WorkerMessage): void {
    this.port.postMessage(
      message.kind === 'responses' ? this.responses.put(message.buffer, message.length) : message,
    );
  }

  private pass(message: Parcel | WorkerDisconnected): void {
    if ('kind' in message) return this.worker.disconnected(message.connection);
    const begunAt = performance.now();
    this.worker.submit(message.buffer, message.length, message.tag);
    Atomics.add(this.taken, COUNT, 1);
    if (Atomics.exchange(this.taken, IS_AWAITED, 0) !== 0) this.port.postMessage(WAKE);
    this.leftMs -= performance.now() - begunAt;
    if (this.leftMs <= 0) setImmediate(this.resume);
  }
}

function isPosted(message: Posted | { readonly kind: string }): message is Posted {
  return typeof message === 'number' || !('kind' in message);
}
