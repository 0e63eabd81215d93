/**
 * Installs the package from a Git URL in an empty folder, and uses it there. npm packs it during the
 * installation, so a tarball from `npm pack` has the same files. Also runs the README's commands with other
 * versions of npm.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { delimiter, join, relative } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import { VERSION } from '../../src/platform/version.ts';
import { HttpClient } from '../e2e/http.ts';
import { until } from '../../harness/patience.ts';
import { ROOT, startHoldfast, temporaryFolder } from '../../harness/servers/holdfast.ts';
import { NEWEST_NPM, provideNpm } from '../../harness/servers/programs/npm.ts';
import { makeRepository } from './repository.ts';

const run = promisify(execFile);
const INSTALL = ['install', '--prefer-offline', '--no-audit', '--no-fund'];
const PROGRAM = `
import { Holdfast, type Lock } from 'holdfast/client';
import Redlock from 'holdfast/redlock';

const holdfast = new Holdfast({ url: process.argv[2]! });
const lock: Lock = await holdfast.acquire('order-1');
console.log(lock.name, lock.fencingToken);
await lock.release();
await new Redlock(holdfast).quit();
`;

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
beforeAll(async () => {
  folder = await temporaryFolder();
});
afterAll(() => folder.remove());

async function filesBelow(folder: string): Promise<string[]> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  const files = entries.filter((entry) => entry.isFile());
  return files.map((entry) => relative(folder, join(entry.parentPath, entry.name)));
}

test('it has no tests or benchmarks, and its command, server, client and types work', async () => {
  const cwd = folder.path;
  // dist/ was built before the tests with servers began.
  const pack = ['pack', '--ignore-scripts', '--json', '--dry-run'];
  const packed = JSON.parse((await run('npm', pack, { cwd: ROOT })).stdout);
  const [{ files }] = Object.values(packed) as { files: { path: string }[] }[];
  const folders = new Set(files.map(({ path }) => (path.includes('/') ? path.split('/')[0] : '')));
  expect([...folders].sort()).toEqual(['', 'deploy', 'dist', 'docs']);

  await writeFile(join(cwd, 'package.json'), '{"private":true,"type":"module"}');
  await run('npm', [...INSTALL, await makeRepository(join(cwd, 'repository'))], { cwd });
  const installed = await filesBelow(join(cwd, 'node_modules/holdfast'));
  expect(installed.filter((path) => !path.startsWith('node_modules/')).sort()).toEqual(
    files.map(({ path }) => path).sort(),
  );
  const version = await run('npx', ['--no', '--', 'holdfast', '--version'], { cwd });
  expect(version.stdout).toMatch(/^\d+\.\d+\.\d+\n$/);
  const head = await run('git', ['rev-parse', 'HEAD'], { cwd: join(cwd, 'repository') });
  const doctor = await run('npx', ['--no', '--', 'holdfast', 'doctor', '--offline'], { cwd });
  expect(doctor.stdout).toContain(`build: Holdfast ${version.stdout.trim()}, commit ${head.stdout}`);

  await writeFile(join(cwd, 'program.ts'), PROGRAM);
  const compiler = join(ROOT, 'node_modules/typescript/bin/tsc');
  const types = ['--types', 'node', '--typeRoots', join(ROOT, 'node_modules/@types')];
  const flags = ['--ignoreConfig', '--strict', '--target', 'es2023', '--module', 'nodenext', ...types];
  const compiled = await run(process.execPath, [compiler, ...flags, 'program.ts'], { cwd }).catch(
    (error: { stdout: string }) => error,
  );
  expect(compiled.stdout).toBe('');

  const server = await startHoldfast({ folder: cwd, program: join(cwd, 'node_modules/holdfast') });
  try {
    const { stdout } = await run(process.execPath, ['program.js', server.url], { cwd, timeout: 30_000 });
    expect(stdout).toMatch(/^order-1 \d{16}\n$/);
    const slo = await run('npx', ['--no', '--', 'holdfast', 'slo', '--url', server.url, '--quick'], { cwd });
    expect(slo.stdout).toContain('It works.');
  } finally {
    await server.stop();
  }
});

test("the README's commands work with the newest npm", async () => {
  const version = NEWEST_NPM;
  const cwd = join(folder.path, version);
  await makeRepository(cwd);
  const paths = [await provideNpm(version), process.env['PATH']];
  // The npm that runs this test names itself in npm_execpath.
  const env = { ...process.env, PATH: paths.join(delimiter), npm_execpath: undefined };
  const npm = async (...args: string[]): Promise<string> => (await run('npm', args, { cwd, env })).stdout;
  expect(await npm('--version')).toBe(`${version}\n`);
  await npm('ci', '--prefer-offline');
  await npm('test', '--', 'test/lock/waits.test.ts');
  await npm('run', 'pack:client');
  await npm('run', 'pack:server');
  expect((await readdir(cwd)).filter((name) => name.endsWith('.tgz'))).toHaveLength(2);
  // The build has written the same command that is committed.
  expect((await run('git', ['status', '--porcelain'], { cwd })).stdout).toBe('');
  await npm('ci', '--omit=dev', '--prefer-offline');

  // Machines without the archive install it in this way.
  const unpacked = join(folder.path, `server-${version}`);
  await mkdir(unpacked);
  await run('tar', ['xzf', `holdfast-${VERSION}.tgz`, '-C', unpacked, '--strip-components', '1'], { cwd });
  await npm('ci', '--omit=dev', '--prefer-offline', '--prefix', unpacked);
  const [port] = await freePorts(1);
  const server = spawn('npm', ['start', '--', `--port=${port}`], {
    cwd: unpacked,
    env,
    detached: true,
    stdio: 'ignore',
  });
  const exited = once(server, 'exit');
  onTestFinished(async () => {
    process.kill(-server.pid!, 'SIGKILL');
    await exited;
  });
  const url = `http://127.0.0.1:${port}`;
  await until(async () => (await fetch(`${url}/readyz`)).ok);
  expect((await new HttpClient(url).acquire('job-1')).status).toBe(201);
});
