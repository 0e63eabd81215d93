/**
 * Sizes V8's heaps for a server. By default, a thread's young generation starts at 1 MiB, so the objects of every
 * open commit and frame are promoted. A heap as small as ours is then collected in full after each 8 MiB of them.
 */
import { totalmem } from 'node:os';
import { setFlagsFromString } from 'node:v8';
import { memoryBytesMax } from '../resources/cgroups.ts';

const FLAGS = {
  // V8 reads these two when it creates a heap, so they reach only the threads that start later.
  'min-semi-space-size': 16,
  'initial-old-space-size': 64,
  // The main thread's young generation reaches that size in one step.
  'semi-space-growth-factor': 16,
};

/** The flags cost each thread up to about 100 MiB. They are left out unless that is a small share of the memory. */
const BYTES_PER_THREAD_MIN = 384 * 1024 * 1024;

/** Call this before the workers start. Flags that the user has given to Node are kept. */
export function sizeHeaps(workers: number, limitBytes = Math.min(totalmem(), memoryBytesMax())): void {
  if (limitBytes / (workers + 1) < BYTES_PER_THREAD_MIN) return;
  const given = process.execArgv.join(' ').replaceAll('_', '-');
  for (const [flag, value] of Object.entries(FLAGS))
    if (!given.includes(`--${flag}`)) setFlagsFromString(`--${flag}=${value}`);
}
