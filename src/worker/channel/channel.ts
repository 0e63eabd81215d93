/**
 * The two ends of the channel between the main thread and a lane. Everything arrives in the order
 * in which it was sent.
 *
 *   main ── batches, ends of connections ──► lane        batches and answers go through
 *        ◄────── answers, other messages ──              shared memory (mailboxes.ts)
 *
 * The lane counts the batches that it has taken in shared memory as well. The main thread looks at
 * the count when it is awake anyway, and has itself woken only while it holds ops back.
 */
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { LIMITS } from '../../platform/limits.ts';
import type { Buffers } from './buffers.ts';
import { Mailboxes, type Parcel, type Posted } from './mailboxes.ts';
import type { LaneChannel, LaneDisconnected, LaneMessage } from './messages.ts';

// Words of `LaneChannel.taken`.
const COUNT = 0;
const IS_AWAITED = 1;
/** Only wakes the main thread. */
const WAKE = null;

export class MainEnd {
  /** For the lane's end. */
  readonly channel: LaneChannel;
  private readonly port: MessagePort;
  private readonly batches: Mailboxes;
  private readonly taken: Int32Array;
  /** For each batch under way: what to call when the lane has taken it. */
  private readonly untaken: (() => void)[] = [];

  /** @param buffers gets those of batches, and gives those of answers */
  constructor(buffers: Buffers, onMessage: (message: LaneMessage) => void) {
    const { port1, port2 } = new MessageChannel();
    const taken = new SharedArrayBuffer(8);
    this.channel = { port: port2, batches: Mailboxes.allocate(), answers: Mailboxes.allocate(), taken };
    this.port = port1;
    this.taken = new Int32Array(taken);
    this.batches = new Mailboxes(this.channel.batches, buffers);
    const answers = new Mailboxes(this.channel.answers, buffers);
    port1.on('message', (message: Posted | LaneMessage | typeof WAKE) => {
      this.countUntaken();
      if (message === WAKE) return;
      if (!isPosted(message)) return onMessage(message);
      const { buffer, length } = answers.take(message);
      onMessage({ kind: 'answers', buffer, length });
    });
  }

  /** See LaneGate. */
  send(buffer: ArrayBuffer, length: number, seen: number, taken: () => void): void {
    this.untaken.push(taken);
    this.port.postMessage(this.batches.put(buffer, length, seen));
    this.countUntaken();
  }

  connectionClosed(connection: number): void {
    this.port.postMessage({ kind: 'disconnected', connection } satisfies LaneDisconnected);
  }

  /** Returns how many batches are under way, after it has reported those that were taken. */
  countUntaken(): number {
    this.reportTaken();
    if (this.untaken.length >= LIMITS.batchesInFlightMax) {
      Atomics.store(this.taken, IS_AWAITED, 1);
      // The lane may have taken them just before it could know.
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

/** What the channel needs of its lane. */
export interface BatchTaker {
  submit(buffer: ArrayBuffer, length: number, seen: number): void;
  disconnected(connection: number): void;
}

/**
 * Node delivers a thousand messages of a port in a row, for as long as there is one. A lane that is
 * behind would not read its shard's replies for seconds, and so answer nothing. Therefore messages
 * wait here for the next event-loop turn after each LIMITS.laneTurnMs of work.
 */
export class LaneEnd {
  private readonly port: MessagePort;
  private readonly lane: BatchTaker;
  private readonly answers: Mailboxes;
  private readonly taken: Int32Array;
  private readonly waiting: (Parcel | LaneDisconnected)[] = [];
  /** Until the next pause; none is left during one. */
  private leftMs: number = LIMITS.laneTurnMs;
  private readonly resume = (): void => {
    this.leftMs = LIMITS.laneTurnMs;
    while (this.leftMs > 0 && this.waiting.length > 0) this.pass(this.waiting.shift()!);
  };

  /** @param buffers gives those of batches, and gets those of answers */
  constructor(channel: LaneChannel, buffers: Buffers, lane: BatchTaker) {
    this.port = channel.port;
    this.lane = lane;
    this.answers = new Mailboxes(channel.answers, buffers);
    this.taken = new Int32Array(channel.taken);
    const batches = new Mailboxes(channel.batches, buffers);
    this.port.on('message', (posted: Posted | LaneDisconnected) => {
      const message = isPosted(posted) ? batches.take(posted) : posted;
      if (this.leftMs > 0) this.pass(message);
      else this.waiting.push(message);
    });
  }

  send(message: LaneMessage): void {
    this.port.postMessage(
      message.kind === 'answers' ? this.answers.put(message.buffer, message.length) : message,
    );
  }

  private pass(message: Parcel | LaneDisconnected): void {
    if ('kind' in message) return this.lane.disconnected(message.connection);
    const begunAt = performance.now();
    this.lane.submit(message.buffer, message.length, message.tag);
    Atomics.add(this.taken, COUNT, 1);
    if (Atomics.exchange(this.taken, IS_AWAITED, 0) !== 0) this.port.postMessage(WAKE);
    this.leftMs -= performance.now() - begunAt;
    if (this.leftMs <= 0) setImmediate(this.resume);
  }
}

function isPosted(message: Posted | { readonly kind: string }): message is Posted {
  return typeof message === 'number' || !('kind' in message);
}
