/** Runs the API suites, both the server and its clients, on each supported version of Node. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'vitest';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { OTHER_NODES, provideNode } from '../../harness/servers/programs/node.ts';

const VITEST = [join(ROOT, 'node_modules/vitest/vitest.mjs'), 'run', '--maxWorkers=1'];

/** Each of the tests within has the usual limit. */
const ALL_SUITES = { timeout: 30 * 60_000 };

test.for(OTHER_NODES)('the API suites pass on Node %i', ALL_SUITES, async (major, { expect, skip }) => {
  const node = await provideNode(major).catch((error: Error) => {
    if (process.env['CI'] === 'true') throw error;
    return skip(error.message);
  });
  const own = Object.entries(process.env).filter(([name]) => !name.startsWith('VITEST'));
  const env = { ...Object.fromEntries(own), NO_COLOR: '1', HOLDFAST_TEST_FRONT: 'node' };
  const options = { cwd: ROOT, env, maxBuffer: Infinity };
  const { error, output } = await new Promise<{ error: Error | null; output: string }>((resolve) => {
    execFile(node, [...VITEST, '.front.'], options, (error, stdout, stderr) =>
      resolve({ error, output: stdout + stderr }),
    );
  });
  expect(error === null, output).toBe(true);
  expect(output).toMatch(/Tests +\d{3,} passed \(/);
});
