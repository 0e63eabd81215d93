/** Checks that `compare` works. One run gives no verdict, so the machine's speed does not matter. */
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ROOT, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { releaseMissing } from '../../servers/missing/release.ts';
import { LATEST_RELEASE } from '../../../harness/servers/release.ts';

let folder: Awaited<ReturnType<typeof temporaryFolder>>;

beforeAll(async () => void (folder = await temporaryFolder()));
afterAll(() => folder.remove());

function compare(...args: string[]): Promise<{ code: unknown; stdout: string; stderr: string }> {
  const env = { ...process.env, HOLDFAST_TEST_PATIENT: 'true', INIT_CWD: folder.path };
  const command = [join(ROOT, 'bench/run.ts'), 'compare', ...args];
  return new Promise((resolve) => {
    execFile(process.execPath, command, { cwd: folder.path, env }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, stdout, stderr }),
    );
  });
}

test.skipIf(etcdMissing || releaseMissing)('runs this checkout beside the latest release', async () => {
  const short = ['--runs', '1', '--seconds', '1', '--warmup', '0.3', '--json', 'compare.json'];
  const { code, stdout, stderr } = await compare('--only', 'slow-shard', ...short);
  expect(code, stderr).toBe(0);
  expect(stdout).toMatch(new RegExp(`this checkout +${LATEST_RELEASE} +ratio`));
  expect(stdout).toMatch(/slow-shard +1 +CPU time per op, µs .* too few runs +no clear difference/);

  const [{ runs }] = JSON.parse(await readFile(join(folder.path, 'compare.json'), 'utf8')).rows;
  expect(runs[0]).toHaveLength(2);
  for (const { cpuUsPerOp, p95Ms } of runs[0]) {
    expect(cpuUsPerOp).toBeGreaterThan(0);
    // It is 0 if the machine stalled for the whole measured time.
    expect(p95Ms === 0 || p95Ms >= 100, `P95 ${p95Ms} ms`).toBe(true);
  }
});

test.skipIf(etcdMissing).for([
  { args: ['no-such-thing'], message: '"no-such-thing" is neither a folder nor a commit' },
  { args: ['.'], message: 'has no dist/cli/main.js' },
  { args: ['--only', 'steady,fast'], message: 'Allowed: steady, node-front' },
  { args: ['--runs', '0'], message: 'Allowed: a whole number' },
])('$args is an error that does not look like a loss', async ({ args, message }) => {
  expect(await compare(...args)).toMatchObject({ code: 2, stderr: expect.stringContaining(message) });
});
