/** Tests the bundled program. It must have few files, because each file slows the start. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { useFolder } from '../folder.ts';
import { FAILED_CHECK } from '../lock/table/arena-checks.ts';
import { ROOT, startHoldfast, temporaryFolder } from '../../harness/servers/holdfast.ts';

const FILES_MAX = 100;
const home = useFolder();

/** The files that one thread loaded, as V8 reports them. */
interface Loaded {
  readonly result: readonly { readonly url: string }[];
}

it('loads few files in each thread of the service', async () => {
  const folder = await temporaryFolder();
  try {
    const coverage = join(folder.path, 'coverage');
    const server = await startHoldfast({ folder: folder.path, env: { NODE_V8_COVERAGE: coverage } });
    await server.stop();
    const threads = readdirSync(coverage).map((name) => {
      const { result }: Loaded = JSON.parse(readFileSync(join(coverage, name), 'utf8'));
      return result.map(({ url }) => url).filter((url) => url.startsWith('file:'));
    });
    const counts = threads.map((files) => files.length);
    expect(Math.max(...counts)).toBeGreaterThan(1);
    expect(Math.max(...counts)).toBeLessThan(FILES_MAX);
    // Embedded shards need no thread that renews leases.
    expect(threads.flat().join('\n')).not.toContain('keeper-thread');
  } finally {
    await folder.remove();
  }
});

it('caches the code of all threads, also if it is killed, and works with a damaged cache or none', async () => {
  const start = (XDG_CACHE_HOME: string) =>
    startHoldfast({ folder: home, env: { XDG_CACHE_HOME, NODE_DEBUG_NATIVE: 'COMPILE_CACHE' } });
  await (await start(home)).kill();
  const warm = await start(home);
  await warm.kill();
  for (const part of ['serve-', 'worker-thread'])
    expect(warm.output).toMatch(new RegExp(`${part}\\S*js was accepted`));

  const entries = readdirSync(join(home, 'holdfast'), { recursive: true, withFileTypes: true });
  for (const entry of entries)
    if (entry.isFile()) writeFileSync(join(entry.parentPath, entry.name), 'damaged');
  const server = await start(home);
  try {
    const printEnv = [join(ROOT, 'dist/cli/main.js'), 'run', 'a', '--', 'env'];
    for (const cache of [{ HOME: home }, {}, { HOME: '/dev/null' }, { HOME: '/proc/self' }]) {
      const env = { PATH: process.env['PATH'], HOLDFAST_URL: server.url, ...cache };
      const { stdout, stderr } = await promisify(execFile)(process.execPath, printEnv, { env });
      expect(stdout).toContain('HOLDFAST_FENCING_TOKEN');
      expect(stdout + stderr).not.toMatch(/cache/i);
    }
  } finally {
    await server.kill();
  }
});

it("imports none of Node's modules, which would load their lazy parts", () => {
  const folder = join(ROOT, 'dist/bundle');
  const files = readdirSync(folder).filter((name) => name.endsWith('.js'));
  expect(files.filter((name) => /from ?["']node:/.test(readFileSync(join(folder, name), 'utf8')))).toEqual(
    [],
  );
});

it('names the sources in stack traces of a thread', async () => {
  const worker = pathToFileURL(join(ROOT, 'dist/worker/thread.js'));
  const program = `const { default: run } = await import('${worker}'); run({ kind: 'start' });`;
  const child = spawn(process.execPath, ['--input-type=module', '--eval', program]);
  let output = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => (output += text));
  await once(child, 'close');
  expect(output).toMatch(/at start \(.*src\/worker\/thread\.ts:\d+/);
});

it('has arenas without the checks that tests add to them', () => {
  const folder = join(ROOT, 'dist/bundle');
  const files = readdirSync(folder).filter((name) => name.endsWith('.js'));
  const code = files.map((name) => readFileSync(join(folder, name), 'utf8')).join('\n');
  expect(code.includes('freeMetadataBlock')).toBe(true);
  expect(code.includes(FAILED_CHECK)).toBe(false);
});

it('has the licences of the packages in the bundle', () => {
  const licenses = readFileSync(join(ROOT, 'dist/bundle/LICENSES.txt'), 'utf8');
  for (const name of ['pino', 'sonic-boom', 'zod'])
    expect(licenses).toContain(`The bundle contains ${name}:`);
});
