/**
 * Tiny runs of the benchmarks, to keep them working. The measured figures are ignored. They run one at a time,
 * because some use all the CPU time that they get, and would starve the servers of the others.
 */
import { execFile, spawn } from 'node:child_process';
import { mkdir, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { SCENARIOS } from '../../bench/runner/scenarios.ts';
import { openChromium } from '../../harness/servers/programs/chromium.ts';
import { ROOT, temporaryFolder } from '../../harness/servers/holdfast.ts';
import { etcdMissing } from '../servers/missing/etcd.ts';
import { redisMissing } from '../servers/missing/redis.ts';

const run = promisify(execFile);
let folder: Awaited<ReturnType<typeof temporaryFolder>>;

beforeAll(async () => {
  folder = await temporaryFolder();
});
afterAll(() => folder.remove());

function program(name: string, args: readonly string[]) {
  const env = { ...process.env, HOLDFAST_TEST_PATIENT: 'true' };
  return run(process.execPath, [join(ROOT, 'build', name), ...args], { cwd: folder.path, env });
}

/** The command lines of running processes that contain `path`. */
async function commandsWith(path: string): Promise<string[]> {
  const pids = (await readdir('/proc')).filter((name) => /^\d+$/.test(name));
  const commands = await Promise.all(
    pids.map((pid) => readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')),
  );
  return commands.filter((command) => command.includes(path));
}

test.skipIf(etcdMissing)('ceiling, Holdfast on etcd and on the embedded store, in one table', async () => {
  const json = join(folder.path, 'bench.json');
  // Enough names that every op can be sent on time, however slow the machine is.
  const rates = ['--rates', '1000', '--seconds', '1', '--warmup', '0.5', '--names', '8192'];
  const { stdout } = await program('bench/run.js', [...rates, '--json', json]);
  const { rows } = JSON.parse(await readFile(json, 'utf8'));
  expect(rows.map(({ what }: { what: string }) => what)).toEqual([
    'ceiling',
    'Holdfast, etcd',
    'Holdfast, embedded',
  ]);
  for (const row of rows) {
    expect(row.bad).toBe(0);
    expect(row.latency.count).toBeGreaterThan(row.offered / 2);
    expect(row.cpu.load.total).toBeGreaterThan(0);
  }
  expect(stdout).toContain('× ceiling');
  expect(stdout).toMatch(/etcd s0: database and snapshots \d+ MiB/);
});

test.skipIf(etcdMissing)('held locks and their takeover', async () => {
  const { stdout } = await program('bench/costs/worker/held.js', [
    '--locks',
    '5000',
    '--shards',
    '1',
    '--read-seconds',
    '0.5',
  ]);
  expect(stdout).toMatch(/half of the slots after \d+ ms, and all after \d+ ms\n5056 locks held/);
});

test.skipIf(etcdMissing)('wrk takes locks through both front ends', async () => {
  const json = join(folder.path, 'http.json');
  await program('bench/run.js', ['http', '--runs', '1', '--seconds', '2', '--warmup', '1', '--json', json]);
  const { rows } = JSON.parse(await readFile(json, 'utf8'));
  expect(rows).toMatchObject([{ name: 'uws' }, { name: 'node' }]);
  for (const { median } of rows) expect(median.achieved).toBeGreaterThan(0);
});

test.skipIf(etcdMissing)('held locks during events', async () => {
  const { stdout } = await program('bench/costs/worker/held.js', ['--locks', '5000', '--events', 'all']);
  expect(stdout.match(/slowest acquire .* settled after \d+ ms/g)).toHaveLength(6);
});

test.skipIf(etcdMissing)('an interrupted benchmark ends its servers and removes their data', async () => {
  const TMPDIR = join(folder.path, 'interrupted');
  await mkdir(TMPDIR);
  const held = join(ROOT, 'build/bench/costs/worker/held.js');
  const child = spawn(process.execPath, [held, '--shards', '1'], {
    env: { ...process.env, TMPDIR },
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  // The benchmark prints its first line when all servers are running.
  child.stdout.once('data', () => child.kill('SIGINT'));
  const code = await new Promise((resolve) => child.once('exit', resolve));
  expect(code).toBe(130);
  expect(await readdir(TMPDIR)).toEqual([]);
  expect(await commandsWith(TMPDIR)).toEqual([]);
});

// Fewer ops than `LIMITS.queuedOpsMax`, so none is rejected, however slow this machine is.
test.skipIf(etcdMissing)('many locks over two shards', async () => {
  const { stdout } = await program('bench/costs/worker/hundred-thousand.js', ['--locks', '50000']);
  expect(stdout).toContain('50000 different locks taken, all released, 0 failures');
});

test.skipIf(etcdMissing)('one and two processes, local and forwarded', async () => {
  const json = join(folder.path, 'processes.json');
  // Enough names for every op of the run, so that none waits for the response to an earlier one.
  const args = ['--processes', '1,2', '--rate', '4000', '--ladder', '', '--names', '8192', '--json', json];
  const { stdout } = await program('bench/costs/cluster/processes.js', [
    ...args,
    '--seconds',
    '1',
    '--warmup',
    '0.5',
  ]);
  const { rows } = JSON.parse(await readFile(json, 'utf8'));
  expect(rows.map((row: { processes: number; kind: string }) => [row.processes, row.kind])).toEqual([
    [1, 'local'],
    [2, 'local'],
    [2, 'forwarded'],
  ]);
  for (const row of rows) {
    expect(row.bad).toBe(0);
    expect(row.p50Ms).toBeGreaterThan(0);
  }
  expect(stdout).toMatch(/the hop at \d+ ops\/s over 2 processes: P50 [+-]/);
});

test.skipIf(etcdMissing)('Holdfast compared with a nested Txn per batch', async () => {
  const out = join(folder.path, 'peers');
  const times = ['--seconds', '2', '--sweep-seconds', '0', '--rate-seconds', '1', '--warmup-seconds', '0.1'];
  const args = ['--runs', '1', '--only', 'holdfast,nested-txn', '--out', out, '--markdown', ...times];
  const { stdout } = await program('bench/alternatives/main.js', args);
  const { rows } = JSON.parse(await readFile(join(out, 'peers.json'), 'utf8'));
  expect(rows.map((row: { key: string }) => row.key)).toEqual(['holdfast', 'nested-txn']);
  for (const row of rows) {
    expect(row.failed).toBe(0);
    expect(row.opsPerSecond).toBeGreaterThan(0);
    expect(row.pacedP50Ms).toBeGreaterThan(0);
  }
  expect(stdout).toMatch(/(met {3}|MISSED) {2}≥ 5 × nested Txn per batch/);
  expect(stdout).toContain('| Holdfast, frames of 64 |');
  expect(await readFile(join(out, 'peers.html'), 'utf8')).toContain('<svg');
});

test.skipIf(etcdMissing)('the scale benchmark writes samples, a page and a plan', async () => {
  const out = join(folder.path, 'scale');
  const only = ['--only', 'rate', '--seconds', '1.5', '--warmup', '0.5', '--quick'];
  const { stdout } = await program('bench/costs/scale/main.js', [...only, '--out', out]);
  const { samples, failures } = JSON.parse(await readFile(join(out, 'scale.json'), 'utf8'));
  expect(failures).toEqual([]);
  expect(samples).toHaveLength(2);
  for (const sample of samples) {
    expect(sample.achieved).toBeGreaterThan(0);
    expect(sample.commitsPerSecond).toBeGreaterThan(0);
    expect(sample.cores.front).toBeGreaterThan(0);
    expect(sample.memory.etcd).toBeGreaterThan(0);
  }
  expect(stdout).toContain('Offered rate');
  expect(await readFile(join(out, 'scale.html'), 'utf8')).toContain('<svg');
  // This plan uses the stored reference points.
  const plan = await program('bench/costs/scale/main.js', ['--plan', '66667,10000000']);
  expect(plan.stdout).toMatch(/^10,000,000 +\d+ /m);
});

test.skipIf(etcdMissing || redisMissing)('cached reads, each compared with the owner', async () => {
  const args = ['check', '--seconds', '3', '--rate', '1000', '--every', '1'];
  const { stdout, stderr } = await program('bench/costs/cache/main.js', args);
  expect(stderr).toContain('Redis: stopped');
  expect(Number(/^checks\{result="same"\} (\d+)$/m.exec(stdout)?.[1])).toBeGreaterThan(0);
  expect(stdout).toMatch(/last cached read with the old holder: P50 [\d.]+ .* ms \(\d+ releases/);
});

test('the runner lists its scenarios, rejects others, and writes JSON', async () => {
  expect((await program('bench/run.js', ['--list'])).stdout).toMatch(
    /^What does one event or feature cost\?\n(.+\n)*faults +pauses when/m,
  );
  await expect(program('bench/run.js', ['fault'])).rejects.toThrow('fault is not a scenario');
  await expect(program('bench/run.js', ['machine', 'many'])).rejects.toThrow('Allowed: a number');
  await program('bench/run.js', ['machine', '2000', '8']);
  const results = JSON.parse(await readFile(join(folder.path, 'reports/bench/machine.json'), 'utf8'));
  expect(results).toMatchObject({ scenario: 'machine', args: ['2000', '8'], pairNs: expect.any(Number) });
});

test.each(Object.keys(SCENARIOS))('%s starts, and prints its help', async (scenario) => {
  expect((await program('bench/run.js', [scenario, '--help'])).stdout).toContain('--help');
});

test.skipIf(etcdMissing)('a scenario measures another folder in turns', async () => {
  await program('bench/run.js', [
    'settings',
    '1000',
    '0.5',
    '1',
    'off',
    '--program',
    `this,${ROOT}`,
    '--warmup',
    '0',
  ]);
  const { rows } = JSON.parse(await readFile(join(folder.path, 'reports/bench/settings.json'), 'utf8'));
  expect(rows.map(({ name }: { name: string }) => name)).toEqual(['off', `off@${ROOT}`]);
});

test('the relay delays both directions between two commands', async () => {
  // The relay passes on whole packets, each with its length in two bytes before it.
  const ping = `const from = performance.now(); process.stdout.write(Buffer.of(0, 1, 42));
    process.stdin.once('data', () => { console.error(performance.now() - from); process.exit(); });`;
  const settings = { roundTripMs: 400, commands: [[process.execPath, '-e', ping], ['cat']] };
  const { stderr } = await program('bench/system/relay.js', [JSON.stringify(settings)]);
  expect(Number(stderr)).toBeGreaterThanOrEqual(400);
});

test('a worker alone, without sockets and journal', async () => {
  const { stdout } = await program('bench/costs/worker/loop.js', ['renew', '1']);
  expect(Number(/(\d+) ops\/s/.exec(stdout)?.[1])).toBeGreaterThan(0);
});

test('viewers of the console', async ({ skip }) => {
  const browser = await openChromium();
  if (browser === undefined) return skip('no browser');
  await browser.close();
  const args = ['--locks', '1000', '--viewers', '2', '--seconds', '1'];
  const { stdout } = await program('bench/costs/api/console.js', args);
  expect(stdout.match(/^no viewers: .* % of a core$/gm)).toHaveLength(2);
  expect(stdout.match(/^2 viewers of .* % of a core$/gm)).toHaveLength(4);
});
