/** Runs the gate against real servers. The measured figures are ignored. */
import { execFile, spawn } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { EXIT_CONFIG } from '../../src/platform/config/error.ts';
import { etcdMissing } from '../servers/missing/etcd.ts';
import { ROOT, temporaryFolder } from '../../harness/servers/holdfast.ts';

const GATE = join(ROOT, 'bench', 'slo', 'main.ts');
const QUICK = 'quick: { rate: 2000, seconds: 1, warmupSeconds: 0.2, sockets: 4, names: 4096, clients: 64 }';
/** No server responds within a microsecond. */
const IMPOSSIBLE = `
seconds: 1
warmupSeconds: 0
runs: 1
${QUICK}
profiles:
  hopeless:
    about: a target that nobody meets
    workload: waiters
    rate: 1000
    clients: 256
    targets: { p50Ms: 0.001, handOffP50Ms: 60000, errorRate: 0 }
`;

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
/** Gives the gate its own temporary folder, so that its leftovers can be detected. */
let env: NodeJS.ProcessEnv;

beforeAll(async () => {
  folder = await temporaryFolder();
  env = { ...process.env, TMPDIR: join(folder.path, 'temporary') };
  await mkdir(env['TMPDIR']!);
});
afterAll(() => folder.remove());

function gate(...args: string[]): Promise<{ code: number | null; stdout: string; stderr: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [GATE, ...args], { env }, (error, stdout, stderr) => {
      resolve({ code: error === null ? 0 : (error.code as unknown as number), stdout, stderr });
    });
  });
}

function foldersLeft(): string[] {
  return readdirSync(env['TMPDIR']!).filter((name) => name.startsWith('holdfast-'));
}

test.skipIf(etcdMissing)('a quick run works, and its report is complete', async () => {
  const { code, stdout, stderr } = await gate(
    '--quick',
    '--only',
    'steady,production,cluster-direct,contended',
    '--out',
    folder.path,
  );
  expect(code, stderr + stdout).toBe(0);
  expect(stdout).toMatch(/^steady .* works$/m);
  expect(stdout).toMatch(/^ {2}its ceiling /m);
  expect(stderr).not.toContain('may be forwarded');
  expect(stdout).toContain('no target was judged');
  expect(stdout).toContain('Service levels on one etcd member.');

  const found = JSON.parse(await readFile(join(folder.path, 'slo.json'), 'utf8'));
  expect(found).toMatchObject({
    format: 'holdfast-slo-1',
    passed: true,
    isQuick: true,
    isInterrupted: false,
  });
  expect(found.versions).toMatchObject({ node: process.version, etcd: expect.stringMatching(/^\d/) });
  const [steady] = found.profiles;
  expect(steady.runs[0].result).toMatchObject({ safety: { twoHolders: 0, fallingFences: 0 }, errors: {} });
  expect(steady.runs[0].result.latency.count).toBeGreaterThan(1_000);
  expect(steady.runs[0].cpu.holdfast.total).toBeGreaterThan(0);
  expect(steady.runs[0].counters.commitsPerSecond).toBeGreaterThan(0);
  expect(steady.runs[0].footprint.logBytes).toBeGreaterThan(1e6);
  expect(steady.ceilings[0].result.latency.count).toBeGreaterThan(1_000);

  const html = await readFile(join(folder.path, 'slo.html'), 'utf8');
  for (const text of [
    'smoke test',
    'steady: works',
    'production: works',
    'contended: works',
    'Latency by percentile',
    '4,000 ops/s',
  ]) {
    expect(html).toContain(text);
  }
  const figures = readdirSync(join(folder.path, 'figures'));
  for (const name of ['percentiles', 'p95', 'cpu', 'footprint', 'steady-histogram', 'contended-throughput']) {
    expect(figures).toContain(`${name}.svg`);
  }
  expect(foldersLeft()).toEqual([]);

  // The same figures give the same report.
  const again = join(folder.path, 'again');
  expect(await gate('--redraw', join(folder.path, 'slo.json'), '--out', again)).toMatchObject({ code: 0 });
  expect(await readFile(join(again, 'slo.html'), 'utf8')).toBe(html);
});

test.skipIf(etcdMissing)('a missed target is named, and the gate fails', async () => {
  const config = join(folder.path, 'slo.yaml');
  await writeFile(config, IMPOSSIBLE);
  const out = join(folder.path, 'missed');
  const { code, stdout } = await gate('--config', config, '--members', '3', '--out', out);
  expect(code).toBe(1);
  expect(stdout).toMatch(/^hopeless .* MISSED$/m);
  expect(stdout).toMatch(/hopeless: P50 ≤ 0\.001 ms \(\d+\.\d\d ms\)/);
  // Targets that were met are not listed.
  expect(stdout).not.toContain('hand-off');
  expect(stdout).toContain('0 of 1 profiles met their targets: FAILED');
  expect(await readFile(join(out, 'slo.html'), 'utf8')).toContain('hopeless: MISSED');
  expect(stdout).toContain('on a quorum of three etcd members');
  const { members, profiles } = JSON.parse(await readFile(join(out, 'slo.json'), 'utf8'));
  expect(members).toBe(3);
  expect(profiles[0].runs[0].cpu['etcd-3'].total).toBeGreaterThan(0);
});

test.skipIf(etcdMissing)(
  'an interrupted run ends soon, leaves nothing behind and counts as failed',
  async () => {
    const out = join(folder.path, 'interrupted');
    const child = spawn(process.execPath, [GATE, '--only', 'steady', '--out', out], {
      env,
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    let output = '';
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      if (!output.includes('the ceiling') && (output + text).includes('the ceiling')) child.kill('SIGINT');
      output += text;
    });
    const code = await new Promise((resolve) => child.once('exit', resolve));
    expect(code, output).toBe(130);
    expect(foldersLeft()).toEqual([]);
    expect(JSON.parse(await readFile(join(out, 'slo.json'), 'utf8'))).toMatchObject({
      isInterrupted: true,
      passed: false,
    });
  },
);

test('invalid settings exit with their own code', async () => {
  const { code, stderr } = await gate('--only', 'nothing');
  expect(code).toBe(EXIT_CONFIG);
  expect(stderr).toContain('has no profile nothing; allowed: steady, busy, peak');
  expect(existsSync(join(folder.path, 'nothing'))).toBe(false);
});
