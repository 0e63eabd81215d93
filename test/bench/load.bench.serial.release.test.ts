/** Short runs of the load driver against a real server. The measured figures are ignored. */
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { LoadResult } from '../../loadtest/results/result.ts';
import { ROOT, startHoldfast, type HoldfastServer } from '../../harness/servers/holdfast.ts';
import { useFolder } from '../folder.ts';

const run = promisify(execFile);
const folder = useFolder();
let server: HoldfastServer;

beforeAll(async () => {
  server = await startHoldfast({ folder });
});
afterAll(() => server?.stop());

async function load(...args: string[]): Promise<LoadResult & { progress: string }> {
  const json = join(folder, `${Math.random()}.json`);
  const always = ['--url', server.wsUrl, '--warmup', '0.3', '--json', json];
  const program = join(ROOT, 'loadtest/main.ts');
  const { stderr } = await run(process.execPath, [program, ...always, ...args]);
  return { ...(JSON.parse(await readFile(json, 'utf8')) as LoadResult), progress: stderr };
}

// These run concurrently, because they mostly wait for the clock. Each op has a name, so none stays unsent.
test.concurrent.each([
  ['mixed-80-20', ['--rate', '4000', '--names', '8192', '--processes', '2'], 'binary'],
  ['waiters', ['--rate', '400', '--processes', '2', '--share-names', '--names', '4'], 'binary'],
  ['hot-names', ['--rate', '400', '--names', '10', '--protocol', 'json'], 'json'],
  ['sessions', ['--rate', '400', '--hold', '10', '--protocol', 'http'], 'http'],
])('%s %j', async (workload, flags, protocol) => {
  const result = await load('--workload', workload, '--seconds', '1', ...flags);
  expect(result).toMatchObject({ workload, protocol, errors: {}, cut: 0, withoutResponse: 0, seconds: 1 });
  expect(result.safety).toEqual({ twoHolders: 0, fallingFences: 0, examples: [] });
  expect(result.answered).toBeGreaterThan(0);
  expect(result.timeline).toHaveLength(1);
  expect(result.timeline[0].sent).toBeGreaterThan(0);
  expect(result.progress).toMatch(/^ +1 s {2}sent \d+ {2}responses \d+/m);
  if (workload === 'hot-names') expect(result.refusals['lock_held']).toBeGreaterThan(0);
});

test.concurrent.each(['binary', 'http'])(
  'a closed loop over %s ignores the rate, and bounds the open ops',
  async (protocol) => {
    const flags = ['--protocol', protocol, '--ops-per-frame', '2', '--names', '64'];
    const result = await load('--in-flight', '4', '--rate', '1000000', '--seconds', '2', ...flags);
    expect(result).toMatchObject({ errors: {}, unsent: 0, withoutResponse: 0 });
    expect(result.answered).toBeGreaterThan(0);
    const open = [...result.progress.matchAll(/ open (\d+)/g)].map(([, count]) => Number(count));
    expect(Math.max(...open)).toBeGreaterThan(0);
    expect(Math.max(...open)).toBeLessThanOrEqual(4);
  },
);

test.concurrent('the step profile raises the rate in steps', async () => {
  const steps = ['--profile', 'step', '--from', '500', '--to', '1000', '--steps', '2', '--seconds', '4'];
  const result = await load('--names', '8192', '--p95', '10000', '--achieved', '0.1', ...steps);
  expect(result.steps!.map(({ rate }) => rate)).toEqual([500, 1000]);
  expect(result.knee).toBe(1000);
});
