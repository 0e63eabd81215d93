import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { closedLoop, openModel } from '../../../bench/alternatives/measure.ts';
import type { LockClient, Shape } from '../../../bench/alternatives/alternative.ts';

vi.mock('node:timers/promises', () => {
  const after = (ms = 0) => new Promise((resolve) => setTimeout(resolve, Math.max(1, ms)));
  return { setTimeout: after, setImmediate: after };
});
beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Runs a measurement on the virtual clock. */
async function virtual<Result>(measurement: Promise<Result>): Promise<Result> {
  await vi.runAllTimersAsync();
  return measurement;
}

function shape(blocks: number, concurrency: number, locksPerBlock = 1): Shape {
  return { blocks, concurrency, locksPerBlock, nameOf: String };
}

/** In-memory locks that respond after `delayMs` and count misuse. */
class Memory implements LockClient {
  readonly held = new Set<number>();
  readonly used = new Set<number>();
  open = 0;
  openMax = 0;
  wrong = 0;
  delayMs: number;

  constructor(delayMs: number) {
    this.delayMs = delayMs;
  }

  async acquire(block: number): Promise<void> {
    if (this.held.has(block)) this.wrong++;
    this.held.add(block);
    this.used.add(block);
    await this.respond();
  }

  async release(block: number): Promise<void> {
    if (!this.held.has(block)) this.wrong++;
    await this.respond();
    this.held.delete(block);
  }

  async close(): Promise<void> {}

  private async respond(): Promise<void> {
    this.openMax = Math.max(this.openMax, ++this.open);
    await pause(this.delayMs);
    this.open--;
  }
}

test('the closed loop keeps the given number of blocks in flight, each used by one worker', async () => {
  const memory = new Memory(5);
  const result = await virtual(closedLoop(memory, shape(12, 4), { warmupMs: 50, ms: 400 }));
  expect(memory.openMax).toBe(4);
  expect(memory.wrong).toBe(0);
  expect(memory.used.size).toBe(12);
  expect(result.errors).toEqual({});
  expect(result.latency.p50Ms).toBeGreaterThan(4);
  expect(result.toWallMs - result.fromWallMs).toBeCloseTo(400, 3);
});

test('the rate of the closed loop follows from the response time, and counts names, not blocks', async () => {
  const result = await virtual(closedLoop(new Memory(20), shape(100, 5, 64), { warmupMs: 0, ms: 600 }));
  const ideal = (5 * 64 * 1000) / 20;
  expect(result.achieved).toBeLessThanOrEqual(ideal * 1.05);
  expect(result.achieved).toBeGreaterThan(ideal * 0.95);
  expect(result.offered).toBe(ideal);
  expect(result.latency.count % 64).toBe(0);
});

test('responses during the warm-up are not counted', async () => {
  const memory = new Memory(1);
  const started = performance.now();
  memory.delayMs = 0;
  const slower = setTimeout(() => (memory.delayMs = 300), 100);
  const result = await virtual(closedLoop(memory, shape(10, 1), { warmupMs: 150, ms: 400 }));
  clearTimeout(slower);
  expect(performance.now() - started).toBeGreaterThan(500);
  expect(result.latency.count).toBeLessThanOrEqual(2);
  expect(result.achieved).toBeLessThanOrEqual(2 / 0.4);
});

test('failed acquires are counted by message and not released, and many of them end the run', async () => {
  let released = 0;
  const failing: LockClient = {
    acquire: () => Promise.reject(new Error('it is held')),
    release: async () => void released++,
    close: async () => {},
  };
  const started = performance.now();
  const result = await virtual(closedLoop(failing, shape(8, 2), { warmupMs: 0, ms: 20_000 }));
  expect(performance.now() - started).toBeLessThan(5_000);
  expect(released).toBe(0);
  expect(result.achieved).toBe(0);
  const count = result.errors['it is held'];
  expect(count).toBeGreaterThanOrEqual(100);
  expect(count).toBeLessThan(110);
});

test('the open model sends on schedule without waiting for responses, and measures from the intended time', async () => {
  const memory = new Memory(250);
  const result = await virtual(openModel(memory, shape(1_000, 1), { warmupMs: 0, ms: 500 }, 200));
  expect(memory.openMax).toBeGreaterThan(15);
  expect(memory.wrong).toBe(0);
  expect(result.offered).toBeCloseTo(200, 0);
  expect(result.latency.p50Ms).toBeGreaterThan(245);
  expect(result.withoutResponse).toBe(0);
});

test('a stall counts towards the latency of every op that was due during it', async () => {
  const memory = new Memory(0);
  const stall = setTimeout(() => vi.advanceTimersByTime(200), 250);
  const result = await virtual(openModel(memory, shape(1_000, 1), { warmupMs: 0, ms: 400 }, 400));
  clearTimeout(stall);
  expect(result.offered).toBeCloseTo(400, 0);
  expect(result.latency.maxMs).toBeGreaterThan(150);
});

test('the open model reports ops without a response, and does not reuse a name that is in flight', async () => {
  const deaf: LockClient = {
    acquire: () => new Promise(() => {}),
    release: async () => {},
    close: async () => {},
  };
  const result = await virtual(openModel(deaf, shape(10, 1), { warmupMs: 0, ms: 200 }, 200, 20));
  expect(result.withoutResponse).toBe(10);
  expect(result.errors).toEqual({ 'all names are still in flight': 10 });
  expect(result.achieved).toBe(0);
});

test("the open model does not count the warm-up's backlog", async () => {
  const memory = new Memory(500);
  setTimeout(() => (memory.delayMs = 1), 499);
  const result = await virtual(openModel(memory, shape(1_000, 1), { warmupMs: 500, ms: 1_000 }, 200));
  expect(result).toMatchObject({ offered: 200, achieved: 200 });
});
