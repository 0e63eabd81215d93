/**
 * Slows down a caller whose HTTP batches are rejected. A batch is read and scanned before it can be rejected, and its
 * connection may then send the next. On thousands of connections, that alone would fill the main thread.
 *
 * So the rejections of one caller share a rate. A batch of 75 KB waits for 4.5 ms if it is the only one, and for 4.5 s
 * among 1,000. A small batch waits little even there, because it may be another application's, behind the same proxy.
 */
import type { Clock, Timer } from '../../../platform/clock.ts';
import { type FlowName, groupKeyOf } from './flows.ts';

/** Reading and scanning this much takes about a tenth of the main thread. */
const REJECTED_BYTES_PER_MS = 16 * 1024;
/** A later rejection might reach a client that has given up, and can't tell that its batch had no effect. */
const TIMEOUT_SHARE = 7 / 8;

export interface RejectedBatch {
  readonly caller: FlowName;
  readonly bytes: number;
  readonly receivedAt: number;
}

export class DelayedRejections {
  private readonly clock: Clock;
  private readonly ageMsMax: number;
  /** By caller: the responses that wait, with their timers. No inner map is empty. */
  private readonly delayed = new Map<string, Map<() => void, Timer>>();
  private isStopped = false;

  constructor({ clock, requestTimeoutMs }: { readonly clock: Clock; readonly requestTimeoutMs: number }) {
    this.clock = clock;
    this.ageMsMax = TIMEOUT_SHARE * requestTimeoutMs;
  }

  /** Calls `respond` now or later. It must not throw, and should not refer to the batch's body. */
  add({ caller, bytes, receivedAt }: RejectedBatch, respond: () => void): void {
    const key = groupKeyOf(caller);
    const ofCaller = this.delayed.get(key) ?? new Map<() => void, Timer>();
    const leftMs = receivedAt + this.ageMsMax - this.clock.now();
    const delayMs = Math.min(leftMs, ((ofCaller.size + 1) * bytes) / REJECTED_BYTES_PER_MS);
    if (delayMs < 1 || this.isStopped) return respond();
    const timer = this.clock.after(delayMs, () => {
      ofCaller.delete(respond);
      if (ofCaller.size === 0) this.delayed.delete(key);
      respond();
    });
    this.delayed.set(key, ofCaller.set(respond, timer));
  }

  /** Sends all rejections at once, also the later ones, because the process is about to close its connections. */
  stop(): void {
    this.isStopped = true;
    for (const ofCaller of this.delayed.values())
      for (const [respond, timer] of ofCaller) {
        timer.cancel();
        respond();
      }
    this.delayed.clear();
  }
}
