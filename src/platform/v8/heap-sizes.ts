/**
 * Fixes the size of each worker's young generation. By default, it starts at 1 MiB, so the objects of every open
 * commit are promoted. On Node 24 it then grows to 64 MiB, and is collected so seldom that dead buffers pile up.
 * Either way, a heap as small as ours is collected in full after each 8 MiB.
 */
import type { ResourceLimits } from 'node:worker_threads';
import { tuneV8 } from './flags.ts';

const SEMI_SPACE_MIB = 8;

/** A young generation has the size of three semi-spaces. Node's flag `--max-semi-space-size` overrides this. */
export const WORKER_HEAP: ResourceLimits = { maxYoungGenerationSizeMb: 3 * SEMI_SPACE_MIB };

/** Call this before the workers start. A size that the user has given to Node is kept. */
export function sizeHeaps(): void {
  if (!/--min.semi.space.size/.test(process.execArgv.join(' ')))
    tuneV8(`--min-semi-space-size=${SEMI_SPACE_MIB}`);
}
