import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const MiB = 1024 * 1024;
const MODULE = new URL('../../../dist/platform/v8/heap-sizes.js', import.meta.url).href;
const IN_THREAD = `
  const space = require('v8').getHeapSpaceStatistics().find((one) => one.space_name === 'new_space');
  console.log(space.space_used_size + space.space_available_size);`;

/** The capacity of the young generation of a thread that starts after `sizeHeaps`. */
async function youngMiB(limitMiB: number, ...flags: string[]): Promise<number> {
  const script = `import('${MODULE}').then(({ sizeHeaps }) => {
    sizeHeaps(1, ${limitMiB * MiB});
    new (require('worker_threads').Worker)(${JSON.stringify(IN_THREAD)}, { eval: true });
  });`;
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '-e', script]);
  return Math.round(Number(stdout) / MiB);
}

test('a worker starts with a large young generation, unless memory is short or the user has sized it', async () => {
  const sizes = [youngMiB(2_048), youngMiB(512), youngMiB(2_048, '--min-semi-space-size=4')];
  const [ample, short, given] = await Promise.all(sizes);
  expect([ample, given]).toEqual([16, 4]);
  expect(short).toBeLessThan(4);
});
