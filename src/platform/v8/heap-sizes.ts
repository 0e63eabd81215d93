/**
 * Fixes the size of each worker's young generation. By default, it starts at 1 MiB, so the objects of every open
 * commit are promoted. It then grows large, and is collected so seldom that dead buffers pile up.
 * Either way, a heap as small as ours is collected in full after each 8 MiB.
 *
 * The server sets these sizes itself, so they apply however it is started. V8's other flags keep their defaults: more
 * inlining slows a takeover, and a rehearsal on throwaway state only delays the start.
 */
import { getHeapStatistics } from 'node:v8';
import type { ResourceLimits } from 'node:worker_threads';
import { tuneV8 } from './flags.ts';

const SEMI_SPACE_MIB = 8;

/** The heaps may have all other memory. So a small container keeps V8's own limit, which makes it collect early. */
const RESERVED_BYTES = 2 ** 30;

/**
 * Sessions and queues live on the heap. V8's limit for a thread is 2 or 4 GiB on a large machine, so a single worker
 * would crash long before the memory is full. Node's `--max-semi-space-size` and `--max-old-space-size` override this.
 */
export function workerHeap(memoryLimitBytes: number, workers: number): ResourceLimits {
  const bytes = Math.max(getHeapStatistics().heap_size_limit, (memoryLimitBytes - RESERVED_BYTES) / workers);
  // A young generation has the size of three semi-spaces.
  return { maxYoungGenerationSizeMb: 3 * SEMI_SPACE_MIB, maxOldGenerationSizeMb: Math.ceil(bytes / 2 ** 20) };
}

/** Call this before the workers start. A size that the user has given to Node is kept. */
export function sizeHeaps(): void {
  if (!/--min.semi.space.size/.test(process.execArgv.join(' ')))
    tuneV8(`--min-semi-space-size=${SEMI_SPACE_MIB}`);
}
