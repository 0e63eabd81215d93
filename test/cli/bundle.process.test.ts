/** Tests the bundled program. It must have few files, because each file slows the start. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, it } from 'vitest';
import { FAILED_CHECK } from '../lock/table/arena-checks.ts';
import { ROOT, startHoldfast, temporaryFolder } from '../../harness/servers/holdfast.ts';

const FILES_MAX = 100;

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
