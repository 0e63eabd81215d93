/**
 * Runs the requests that scan a worker's slots, in steps between which other ops pass: pages of listings, and
 * queries for an owner's sessions, the busiest locks or the waits.
 *
 *   queued ──its turn──► running ──step by step──► responded
 *      └── too many are queued, or it has waited for half its timeout ──► `overloaded`
 *
 * Each process that sends scans has a queue for each type of query, and the queues take turns. The sender has
 * already put its callers in a fair order (api/admission/expensive-reads.ts).
 */
import type { Clock, Timer } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { Op, OpFlag } from '../../../platform/op.ts';
import { readQuery, type ScanQuery } from '../../../protocol/binary/queries.ts';
import { readRecord, recordOf } from '../../channel/op-record.ts';
import type { WorkerWith } from '../../shard/dependencies.ts';

/** Yields after each slot. Returns what its response will cost (worker/ops/responses/state-cost.ts). */
export type Scan = Generator<void, number>;

export interface Scanner {
  begin(op: Op, query: ScanQuery): Scan;
  rejectAsOverloaded(op: Op): void;
  /** Sends the responses of a step. */
  flush(): void;
}

interface Request {
  readonly op: Op;
  readonly query: ScanQuery;
  scan?: Scan;
}

/** The share of the time that scans get while other ops arrive, and that their responses get of the main thread. */
const SHARE = 1 / 4;
/** A process sends only a few scans at once, unless their callers have left. */
const QUEUED_MAX = 256;

export class Scans {
  private readonly clock: Clock;
  private readonly waitMsMax: number;
  private readonly scanner: Scanner;
  /** In the order of their turns. No queue is empty. */
  private readonly queues = new Map<string, Request[]>();
  private timer: Timer | undefined;
  /** When the next step may begin, and when it may if other ops have arrived since the last (monotonic ms). */
  private readyAt = -Infinity;
  private sharedReadyAt = -Infinity;

  constructor({ clock, requestTimeoutMs }: WorkerWith<'clock' | 'requestTimeoutMs'>, scanner: Scanner) {
    this.clock = clock;
    this.waitMsMax = requestTimeoutMs / 2;
    this.scanner = scanner;
  }

  get isIdle(): boolean {
    return this.queues.size === 0;
  }

  /** Queues a copy of the op. Call `proceed` afterwards. */
  add(received: Op): void {
    const op = new Op();
    readRecord(recordOf(received), 0, op);
    const query = readQuery(op);
    if (query.type === 'activity' || query.type === 'relay')
      throw new TypeError(`a query of type ${query.type} is not for a worker`);
    const sender = received.flags & OpFlag.forwarded ? received.connection : 0;
    const key = `${sender} ${query.type}`;
    const queue = this.queues.get(key) ?? [];
    if (queue.length >= QUEUED_MAX) return this.scanner.rejectAsOverloaded(received);
    queue.push({ op, query });
    this.queues.set(key, queue);
  }

  /** Other ops have arrived, so the last step is followed by a rest. */
  sawOtherOps(): void {
    if (this.readyAt < this.sharedReadyAt) this.readyAt = this.sharedReadyAt;
  }

  /** Takes the next step if it is due, and schedules the one after it. */
  proceed(): void {
    if (this.isIdle || this.timer !== undefined) return;
    // A timer cannot wait for less than 1 ms.
    if (this.readyAt - this.clock.now() < 1) this.step();
    if (this.isIdle) return;
    this.timer = this.clock.after(Math.max(0, this.readyAt - this.clock.now()), () => {
      this.timer = undefined;
      this.proceed();
    });
  }

  stop(): void {
    this.timer?.cancel();
    this.queues.clear();
  }

  private step(): void {
    const startedAt = this.clock.now();
    let now = startedAt;
    let responsesMs = 0;
    do {
      responsesMs += this.advance(now);
      now = this.clock.now();
    } while (!this.isIdle && now - startedAt + responsesMs < LIMITS.scanStepMs);
    // A step in which the process was paused must not stop the scans for long.
    const restMs = Math.min((now - startedAt) / SHARE, LIMITS.backgroundDebtMsMax);
    this.readyAt = Math.max(this.readyAt, startedAt) + responsesMs / SHARE;
    this.sharedReadyAt = Math.max(this.readyAt, startedAt + restMs);
    this.scanner.flush();
  }

  /** Gives the next queue its turn. Returns the cost of the response, if there is one. */
  private advance(now: number): number {
    const [[key, queue]] = this.queues;
    const [request] = queue;
    const isOverdue = request.scan === undefined && now - request.op.receivedAt > this.waitMsMax;
    const result = isOverdue
      ? undefined
      : (request.scan ??= this.scanner.begin(request.op, request.query)).next();
    if (isOverdue) this.scanner.rejectAsOverloaded(request.op);
    if (isOverdue || result?.done) queue.shift();
    if (queue.length === 0 || this.queues.size > 1) this.queues.delete(key);
    if (queue.length > 0) this.queues.set(key, queue);
    return result?.value ?? 0;
  }
}
