/**
 * Keeps the waits for which a lock's queue in the service has no position (docs/internals/clients.md#long-queues).
 *
 *   `queue_full` ─► paused ─► round: the oldest waits are sent ─ none is left ─► ended
 *                     ▲         │  ▲ all were accepted: twice as many
 *                     └─────────┴──┘
 *             one was rejected
 */
import { Queue } from '../collections/heap.ts';
import { errorOf, HoldfastError } from '../errors.ts';
import { QUEUE_PAUSE_MS, QUEUE_PAUSE_MS_MAX, WAITERS_MAX } from '../limits.ts';
import type { OpResponse } from '../protocol/response.ts';
import type { Timer } from '../timers.ts';
import type { Call } from '../transport/call.ts';
import type { Connections } from '../transport/connection.ts';
import type { Host } from '../transport/host.ts';

interface LongQueue {
  readonly name: string;
  /** The service's `queue_full`. */
  readonly error: HoldfastError;
  /** The waits that are kept in the client, by their serial numbers. */
  readonly waits: Queue<Call>;
  /** The same waits, by their ends. */
  readonly ends: Queue<Call>;
  /** The waits that were sent and have had no response. */
  readonly round: Set<Call>;
  /** The size of the next round. 0 after a rejection, when a pause comes first. */
  width: number;
  pauseMs: number;
  /** When the pause ends; Infinity during a round. */
  resumeAt: number;
  timer?: Timer;
  timerAt: number;
  /** Ends the pause early. */
  change?: Timer | undefined;
}

export class LongQueues {
  readonly #host: Host;
  readonly #connection: Connections;
  readonly #byName = new Map<string, LongQueue>();

  constructor(host: Host, connection: Connections) {
    this.#host = host;
    this.#connection = connection;
  }

  /** Keeps a new wait behind the others of its lock. Returns false if there are none. */
  join(call: Call): boolean {
    const queue = this.#queueOf(call);
    if (queue) this.#keep(queue, call);
    return queue !== undefined;
  }

  /** Keeps a wait that got `queue_full`. */
  rejected(call: Call, response: OpResponse): void {
    const queue = this.#queueOf(call) ?? {
      name: call.name,
      error: errorOf(response, call.name),
      waits: new Queue(),
      ends: new Queue(),
      round: new Set(),
      width: 0,
      pauseMs: QUEUE_PAUSE_MS,
      resumeAt: Infinity,
      timerAt: Infinity,
    };
    this.#byName.set(call.name, queue);
    if (queue.round.delete(call)) queue.width = 0;
    this.#keep(queue, call);
  }

  /** The wait got another response than `queue_full`, or has ended. */
  leave(call: Call): void {
    const queue = this.#queueOf(call);
    if (!queue) return;
    if (queue.round.delete(call)) queue.pauseMs = QUEUE_PAUSE_MS;
    queue.waits.delete(call);
    queue.ends.delete(call);
    this.#plan(queue);
  }

  #queueOf({ name, waitUntil }: Call): LongQueue | undefined {
    return waitUntil > 0 && this.#byName.size > 0 ? this.#byName.get(name) : undefined;
  }

  #keep(queue: LongQueue, call: Call): void {
    queue.waits.set(call, call.serial);
    queue.ends.set(call, call.waitUntil);
    this.#connection.submit(call, Infinity);
    this.#plan(queue);
  }

  /** Rounds start only from the timer, so that cancelling all waits in a row sends none of them. */
  #plan(queue: LongQueue): void {
    if (queue.round.size + queue.waits.size === 0) {
      this.#byName.delete(queue.name);
      queue.change?.cancel();
      return queue.timer?.cancel();
    }
    const now = this.#host.now();
    if (queue.round.size === 0 && queue.resumeAt === Infinity) {
      queue.resumeAt = now + (queue.width > 0 ? 0 : (queue.pauseMs * (1 + this.#host.random())) / 2);
      queue.pauseMs = Math.min(QUEUE_PAUSE_MS_MAX, 2 * queue.pauseMs);
      queue.change = this.#host.afterChange?.(queue.name, () => {
        queue.resumeAt = 0;
        this.#plan(queue);
      });
    }
    const at = Math.ceil(Math.min(queue.resumeAt, queue.ends.firstKey, now + QUEUE_PAUSE_MS_MAX));
    if (at >= queue.timerAt) return;
    queue.timer?.cancel();
    queue.timerAt = at;
    queue.timer = this.#host.after(at - now, () => this.#act(queue));
  }

  #act(queue: LongQueue): void {
    const { waits, ends, round, error } = queue;
    const now = this.#host.now();
    while (ends.firstKey <= now) {
      this.#connection.fail(ends.shift()!, new HoldfastError(error.code, error.message, { retryable: true }));
    }
    if (queue.resumeAt <= now) {
      queue.resumeAt = Infinity;
      queue.change?.cancel();
      while (waits.size > 0 && round.size < (queue.width || 1)) {
        const call = waits.shift()!;
        ends.delete(call);
        round.add(call);
        this.#connection.resume(call);
      }
      queue.width = Math.min(WAITERS_MAX, 2 * (queue.width || 1));
    }
    queue.timerAt = Infinity;
    this.#plan(queue);
  }
}
