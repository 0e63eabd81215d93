/**
 * The two ways in which the clients of other services are measured.
 *
 *   closed loop   each worker repeats acquire ─► release ─► next block, without pausing.
 *                 This gives the highest rate for that number of requests in flight.
 *   open model    blocks arrive on schedule, whether or not earlier blocks have completed;
 *                 an acquire's latency counts from its intended time, a release's from the grant.
 */
import { setImmediate as turn, setTimeout as pause } from 'node:timers/promises';
import type { Recorder } from '../../loadtest/results/recorder.ts';
import type { LoadResult } from '../../loadtest/results/result.ts';
import { startRecorder, UNCHECKED } from '../load/recorder.ts';
import type { LockClient, Shape } from './alternative.ts';

export interface LoopTime {
  readonly warmupMs: number;
  readonly ms: number;
}

/** A run stops after this many failures, because the rest would most likely fail too. */
const FAILURES_MAX = 100;
const MESSAGE_CHARACTERS_MAX = 160;
const DRAIN_MS = 5_000;

/** An op is one acquire or one release of one name. */
class Measure {
  readonly startAt = performance.now();
  readonly to: number;
  readonly recorder: Recorder;
  private readonly client: LockClient;
  private readonly locks: number;

  constructor(client: LockClient, { locksPerBlock }: Shape, { warmupMs, ms }: LoopTime) {
    this.client = client;
    this.locks = locksPerBlock;
    this.to = this.startAt + warmupMs + ms;
    this.recorder = startRecorder(this.startAt, this.startAt + warmupMs, this.to, locksPerBlock);
  }

  goesOnAt(time: number): boolean {
    return time < this.to && this.recorder.failures < FAILURES_MAX;
  }

  /** Acquires and releases a block. `dueAt` is its intended send time, which decides whether it is measured. */
  async pair(block: number, dueAt: number): Promise<void> {
    const { client, recorder, locks } = this;
    recorder.offered(dueAt, 2 * locks);
    try {
      await client.acquire(block);
      const grantedAt = performance.now();
      recorder.responded(0, dueAt, grantedAt, locks);
      await client.release(block);
      recorder.responded(0, grantedAt, performance.now(), locks, dueAt);
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error);
      recorder.failed(message.slice(0, MESSAGE_CHARACTERS_MAX), dueAt, performance.now());
      // Yield, so that a client that fails without I/O cannot starve the other workers.
      await turn();
    }
  }
}

/** Keeps `shape.concurrency` blocks in flight. Worker i cycles through the blocks i, i + concurrency, … */
export async function closedLoop(client: LockClient, shape: Shape, time: LoopTime): Promise<LoadResult> {
  const { blocks, concurrency } = shape;
  const measure = new Measure(client, shape, time);
  const work = async (first: number): Promise<void> => {
    for (let block = first; measure.goesOnAt(performance.now());) {
      await measure.pair(block, performance.now());
      block = block + concurrency < blocks ? block + concurrency : first;
    }
  };
  await Promise.all(Array.from({ length: concurrency }, (_, i) => work(i)));
  return measure.recorder.result(0, UNCHECKED);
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
): Promise<LoadResult> {
  const measure = new Measure(client, shape, time);
  const everyMs = (2 * shape.locksPerBlock * 1000) / opsPerSecond;
  const open = new Set<number>();
  for (let arrived = 0; measure.goesOnAt(measure.startAt + arrived * everyMs); arrived++) {
    const [block, dueAt] = [arrived % shape.blocks, measure.startAt + arrived * everyMs];
    while (dueAt > performance.now()) await pause(1);
    if (open.has(block)) {
      measure.recorder.failed('all names are still in flight', dueAt, performance.now());
      continue;
    }
    open.add(block);
    void measure.pair(block, dueAt).then(() => open.delete(block));
  }
  const until = performance.now() + drainMs;
  while (open.size > 0 && performance.now() < until) await pause(1);
  return measure.recorder.result(open.size, UNCHECKED);
}
