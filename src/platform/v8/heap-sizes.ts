/**
 * Fixes the size of each worker's young generation. By default, it starts at 1 MiB, so the objects of every open
 * commit are promoted. On Node 24 it then grows to 64 MiB, and is collected so seldom that dead buffers pile up.
 * Either way, a heap as small as ours is collected in full after each 8 MiB.
 */
import { setFlagsFromString } from 'node:v8';
import type { ResourceLimits } from 'node:worker_threads';

const SEMI_SPACE_MIB = 8;

/** A young generation has the size of three semi-spaces. Node's flag `--max-semi-space-size` overrides this. */
export const WORKER_HEAP: ResourceLimits = { maxYoungGenerationSizeMb: 3 * SEMI_SPACE_MIB };

/** Call this before the workers start. A size that the user has given to Node is kept. */
export function sizeHeaps(): void {
  if (!/--min.semi.space.size/.test(process.execArgv.join(' ')))
    setFlagsFromString(`--min-semi-space-size=${SEMI_SPACE_MIB}`);
}

/** From this limit on, the part that locks may not use has room for the largest heaps. */
const AMPLE_MEMORY_BYTES = 2 ** 30;

/**
 * V8 knows nothing of `--memory-limit`, and from Node 24 on a long listing grows the main thread's young generation to
 * 128 MiB. Call this after the threads have started.
 */
export function restrainHeaps(memoryLimitBytes: number): void {
  if (memoryLimitBytes >= AMPLE_MEMORY_BYTES) return;
  setFlagsFromString('--heap-growing-percent=30');
  if (Number.parseInt(process.versions.node) >= 24) setFlagsFromString('--semi-space-growth-factor=1');
}
