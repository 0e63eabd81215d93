import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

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
  const script = `import('${MODULE}').then(({ sizeHeaps, WORKER_HEAP }) => {
    sizeHeaps();
    new (require('worker_threads').Worker)(${JSON.stringify(IN_THREAD)}, { eval: true, resourceLimits: WORKER_HEAP });
  });`;
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '-e', script]);
  return stdout.split(' ').map((bytes) => Math.round(Number(bytes) / MiB));
}

test("a worker's young generation has a fixed size, unless the user has chosen another", async () => {
  expect(await youngMiB()).toEqual([8, 8]);
  expect(await youngMiB('--min-semi-space-size=4', '--max-semi-space-size=4')).toEqual([4, 4]);
});
