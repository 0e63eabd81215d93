import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import { expect, test } from 'vitest';
import { workerHeap } from '../../../src/platform/v8/heap-sizes.ts';
import { lockBytesMax } from '../../../src/worker/shard/memory-space.ts';

const MiB = 1024 * 1024;
const MODULE = new URL('../../../dist/platform/v8/heap-sizes.js', import.meta.url).href;
/** Objects that survive make V8 enlarge the young generation. */
const IN_THREAD = `
  const size = () => {
    const space = require('v8').getHeapSpaceStatistics().find((one) => one.space_name === 'new_space');
    return space.space_used_size + space.space_available_size;
  };
  const first = size();
  globalThis.kept = Array.from({ length: 800_000 }, (_, i) => ({ i }));
  console.log(first + ' ' + size());`;

/** The capacity of a worker's young generation, at its start and after it has been busy. */
async function youngMiB(...flags: string[]): Promise<number[]> {
  const script = `import('${MODULE}').then(({ sizeHeaps, workerHeap }) => {
    sizeHeaps();
    new (require('worker_threads').Worker)(${JSON.stringify(IN_THREAD)}, { eval: true, resourceLimits: workerHeap(0, 1) });
  });`;
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '-e', script]);
  return stdout.split(' ').map((bytes) => Math.round(Number(bytes) / MiB));
}

test("a worker's young generation has a fixed size, unless the user has chosen another", async () => {
  expect(await youngMiB()).toEqual([8, 8]);
  expect(await youngMiB('--min-semi-space-size=4', '--max-semi-space-size=4')).toEqual([4, 4]);
});

test.each([1, 2])(
  'the heaps of %i workers have room for all locks that the memory allows',
  async (workers) => {
    const limitBytes = 32 * 1024 * MiB;
    const script = "require('worker_threads').parentPort.postMessage(require('v8').getHeapStatistics())";
    const thread = new Worker(script, { eval: true, resourceLimits: workerHeap(limitBytes, workers) });
    const [{ heap_size_limit: heapBytes }] = await once(thread, 'message');
    expect(workers * heapBytes).toBeGreaterThan(lockBytesMax(limitBytes, workers));
  },
);
