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
  return run(process.execPath, [join(ROOT, name), ...args], { cwd: folder.path, env });
}

/** The command lines of running processes that contain `path`. */
async function commandsWith(path: string): Promise<string[]> {
  const pids = (await readdir('/proc')).filter((name) => /^\d+$/.test(name));
  const commands = await Promise.all(
    pids.map((pid) => readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')),
  );
  return commands.filter((command) => command.includes(path));
}

test.skipIf(etcdMissing)('held locks and their takeover', async () => {
  const { stdout } = await program('bench/costs/worker/held.ts', [
    '--locks',
    '5000',
    '--shards',
    '1',
    '--read-seconds',
    '0.5',
  ]);
  expect(stdout).toMatch(/half of the slots after \d+ ms, and all after \d+ ms\n5056 locks held/);
});

test.skipIf(etcdMissing)(
  'wrk takes locks through both front ends, of this checkout and of another folder in turns',
  async () => {
    const json = join(folder.path, 'http.json');
    const short = ['--runs', '1', '--seconds', '1', '--warmup', '1'];
    await program('bench/run.ts', ['http', ...short, '--program', `this,${ROOT}`, '--json', json]);
    const { rows } = JSON.parse(await readFile(json, 'utf8'));
    const names = ['uws', `uws@${ROOT}`, 'node', `node@${ROOT}`];
    expect(rows.map(({ name }: { name: string }) => name).sort()).toEqual(names.sort());
    for (const { median } of rows) expect(median.achieved).toBeGreaterThan(0);
  },
);

test.skipIf(etcdMissing)('held locks during events', async () => {
  const { stdout } = await program('bench/costs/worker/held.ts', ['--locks', '5000', '--events', 'all']);
  expect(stdout.match(/slowest acquire .* settled after \d+ ms/g)).toHaveLength(6);
});

test.skipIf(etcdMissing)('an interrupted benchmark ends its servers and removes their data', async () => {
  const TMPDIR = join(folder.path, 'interrupted');
  await mkdir(TMPDIR);
  const held = join(ROOT, 'bench/costs/worker/held.ts');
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

test.skipIf(etcdMissing || redisMissing)('Holdfast compared with etcd and Redis', async () => {
  const out = join(folder.path, 'peers');
  const keys = ['holdfast', 'etcd-lock', 'redis-always', 'redlock-always'];
  const times = ['--seconds', '2', '--sweep-seconds', '0', '--rate-seconds', '1', '--warmup-seconds', '0.1'];
  const args = ['--runs', '1', '--only', keys.join(), '--out', out, '--markdown', ...times];
  const { stdout } = await program('bench/alternatives/main.ts', args);
  const { rows } = JSON.parse(await readFile(join(out, 'peers.json'), 'utf8'));
  expect(rows.map((row: { key: string }) => row.key)).toEqual(keys);
  for (const row of rows) {
    expect(row.failed).toBe(0);
    expect(row.opsPerSecond).toBeGreaterThan(0);
    expect(row.pacedP50Ms).toBeGreaterThan(0);
  }
  expect(stdout).toMatch(/(met {3}|MISSED) {2}≥ 100 × etcd's lock service/);
  expect(stdout).toContain('| Holdfast, frames of 64 |');
  expect(await readFile(join(out, 'peers.html'), 'utf8')).toContain('<svg');
});

test.skipIf(etcdMissing)('the scale benchmark writes samples, a page and a plan', async () => {
  const out = join(folder.path, 'scale');
  const only = ['--only', 'rate', '--seconds', '1.5', '--warmup', '0.5', '--quick'];
  const { stdout } = await program('bench/costs/scale/main.ts', [...only, '--out', out]);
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
  const plan = await program('bench/costs/scale/main.ts', ['--plan', '66667,10000000']);
  expect(plan.stdout).toMatch(/^10,000,000 +\d+ /m);
});

test('the runner lists its scenarios, rejects others, and writes JSON', async () => {
  expect((await program('bench/run.ts', ['--list'])).stdout).toMatch(
    /^What does one event or feature cost\?\n(.+\n)*faults +pauses when/m,
  );
  await expect(program('bench/run.ts', ['fault'])).rejects.toThrow('fault is not a scenario');
  await expect(program('bench/run.ts', ['trail', 'many'])).rejects.toThrow('Allowed: a number');
  await program('bench/run.ts', ['trail', '4']);
  const results = JSON.parse(await readFile(join(folder.path, 'reports/bench/trail.json'), 'utf8'));
  expect(results).toMatchObject({ scenario: 'trail', args: ['4'], rows: expect.any(Array) });
});

test.each(Object.keys(SCENARIOS))('%s starts, and prints its help', async (scenario) => {
  expect((await program('bench/run.ts', [scenario, '--help'])).stdout).toContain('--help');
});

test('the relay delays both directions between two commands', async () => {
  // The relay passes on whole packets, each with its length in two bytes before it.
  const ping = `const from = performance.now(); process.stdout.write(Buffer.of(0, 1, 42));
    process.stdin.once('data', () => { console.error(performance.now() - from); process.exit(); });`;
  const settings = { roundTripMs: 400, commands: [[process.execPath, '-e', ping], ['cat']] };
  const { stderr } = await program('bench/system/relay.ts', [JSON.stringify(settings)]);
  expect(Number(stderr)).toBeGreaterThanOrEqual(400);
});
