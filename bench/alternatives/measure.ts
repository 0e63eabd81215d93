/**
 * The two ways in which every alternative is measured.
 *
 *   closed loop   each worker repeats acquire ─► release ─► next block, without pausing.
 *                 This gives the highest rate for that number of requests in flight.
 *   open model    blocks arrive on schedule, whether or not earlier blocks have completed;
 *                 an acquire's latency counts from its intended time, a release's from the grant.
 */
import { setImmediate as turn, setTimeout as pause } from 'node:timers/promises';
import type { Histogram } from 'hdr-histogram-js';
import { latencyOf, newHistogram, type Latency } from '../../loadtest/results/latency.ts';
import { type LockClient, Overloaded, type Shape } from './alternative.ts';

/** An op is one acquire or one release of one name. */
export interface LoopResult {
  readonly opsPerSecond: number;
  /** The scheduled rate. In the closed loop it equals opsPerSecond. */
  readonly offeredPerSecond: number;
  readonly latency: Omit<Latency, 'histogram'>;
  /** Failures by message, including the warm-up. */
  readonly failures: Readonly<Record<string, number>>;
  /**
   * Acquires of the closed loop that were rejected as overloaded, including the warm-up. They count as
   * neither ops nor failures.
   */
  readonly refused: number;
  /** Blocks that got no response within the drain time. */
  readonly withoutResponse: number;
  /** The measured time, in ms since 1970. */
  readonly fromWallMs: number;
  readonly toWallMs: number;
}

export interface LoopTime {
  readonly warmupMs: number;
  readonly ms: number;
}

/** A run stops after this many failures, because the rest would most likely fail too. */
const FAILURES_MAX = 100;
const MESSAGE_CHARACTERS_MAX = 160;
const DRAIN_MS = 5_000;
/** After a rejection, a worker of the closed loop waits this long and then retries the block. */
const REJECTED_PAUSE_MS = 20;

class Measure {
  readonly from: number;
  readonly to: number;
  readonly failures: Record<string, number> = {};
  failed = 0;
  refused = 0;
  offered = 0;
  private readonly latency: Histogram = newHistogram();
  private readonly locks: number;
  private onTime = 0;

  constructor(time: LoopTime, locksPerBlock: number) {
    this.from = performance.now() + time.warmupMs;
    this.to = this.from + time.ms;
    this.locks = locksPerBlock;
  }

  get goesOn(): boolean {
    return performance.now() < this.to && this.failed < FAILURES_MAX;
  }

  /** Records that a block completed now. `since` is its intended send time, and `dueAt` decides whether it counts. */
  responded(since: number, dueAt = since): void {
    const now = performance.now();
    if (dueAt < this.from || dueAt >= this.to) return;
    if (now < this.to) this.onTime += this.locks;
    this.latency.recordValueWithCount(Math.max(0, Math.round((now - since) * 1000)), this.locks);
  }

  fail(error: unknown): void {
    const message = (error instanceof Error ? error.message : String(error)).slice(0, MESSAGE_CHARACTERS_MAX);
    this.failures[message] = (this.failures[message] ?? 0) + 1;
    this.failed++;
  }

  result(offered: number | undefined, withoutResponse: number): LoopResult {
    const seconds = (this.to - this.from) / 1000;
    const { histogram: _, ...latency } = latencyOf(this.latency);
    return {
      opsPerSecond: this.onTime / seconds,
      offeredPerSecond: (offered ?? this.onTime) / seconds,
      latency,
      failures: this.failures,
      refused: this.refused,
      withoutResponse,
      fromWallMs: performance.timeOrigin + this.from,
      toWallMs: performance.timeOrigin + this.to,
    };
  }
}

/** Keeps `shape.concurrency` blocks in flight at all times. */
export async function closedLoop(client: LockClient, shape: Shape, time: LoopTime): Promise<LoopResult> {
  const measure = new Measure(time, shape.locksPerBlock);
  const workers = Array.from({ length: shape.concurrency }, (_, i) => worker(client, shape, measure, i));
  await Promise.all(workers);
  return measure.result(undefined, 0);
}

/** Cycles through this worker's blocks: `first`, `first` + concurrency, … */
async function worker(client: LockClient, shape: Shape, measure: Measure, first: number): Promise<void> {
  const { blocks, concurrency } = shape;
  for (let block = first; measure.goesOn;) {
    const sentAt = performance.now();
    try {
      await client.acquire(block);
      measure.responded(sentAt);
      const releasedAt = performance.now();
      await client.release(block);
      measure.responded(releasedAt);
    } catch (error) {
      if (error instanceof Overloaded) {
        measure.refused += shape.locksPerBlock;
        await pause(REJECTED_PAUSE_MS);
        continue;
      }
      measure.fail(error);
      // Yield, so that a client that fails without I/O cannot starve the other workers.
      await turn();
    }
    block += concurrency;
    if (block >= blocks) block = first;
  }
}

/**
 * @param opsPerSecond acquires and releases together
 * @param drainMs how long to wait for outstanding responses
 */
export async function openModel(
  client: LockClient,
  shape: Shape,
  time: LoopTime,
  opsPerSecond: number,
  drainMs = DRAIN_MS,
): Promise<LoopResult> {
  const measure = new Measure(time, shape.locksPerBlock);
  const everyMs = (2 * shape.locksPerBlock * 1000) / opsPerSecond;
  const startAt = measure.from - time.warmupMs;
  let offered = 0;
  const open = new Set<number>();
  const pair = async (block: number, dueAt: number): Promise<void> => {
    if (open.has(block)) return measure.fail(new Error('all names are still in flight'));
    open.add(block);
    try {
      await client.acquire(block);
      measure.responded(dueAt);
      const releasedAt = performance.now();
      await client.release(block);
      measure.responded(releasedAt, dueAt);
    } catch (error) {
      measure.fail(error);
    }
    open.delete(block);
  };
  for (let arrived = 0; measure.failed < FAILURES_MAX;) {
    const dueAt = startAt + arrived * everyMs;
    if (dueAt >= measure.to) break;
    if (dueAt > performance.now()) {
      await pause(1);
      continue;
    }
    if (dueAt >= measure.from) offered += 2 * shape.locksPerBlock;
    void pair(arrived++ % shape.blocks, dueAt);
  }
  const until = performance.now() + drainMs;
  while (open.size > 0 && performance.now() < until) await pause(1);
  return measure.result(offered, open.size);
}
