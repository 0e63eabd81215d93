/** Tests `holdfast/client` as users get it when they install the package. */
import { execFile } from 'node:child_process';
import { cp, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { recipeSources } from '../cli/client/recipe-sources.ts';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { installClient, packClient } from './packed/project.ts';

const run = promisify(execFile);
const MINIFIED_BYTES_MAX = 100_000;
let folder: string;

/** The package as it is installed: package.json and dist/, without the sources. */
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'holdfast-package-'));
  const installed = join(folder, 'node_modules', 'holdfast');
  await mkdir(installed, { recursive: true });
  await symlink(join(ROOT, 'package.json'), join(installed, 'package.json'));
  await cp(join(ROOT, 'dist'), join(installed, 'dist'), { recursive: true });
  // The recipes import holdfast-client. This also installs ws, which both packages need.
  await installClient(await packClient(folder), folder);
});
afterAll(() => rm(folder, { recursive: true, force: true }));

test('it is small in a browser, and nothing of Node or the server is in it', async () => {
  const { outputFiles, metafile } = await build({
    stdin: { contents: "export * from 'holdfast/client'", resolveDir: folder },
    bundle: true,
    minify: true,
    format: 'esm',
    platform: 'browser',
    target: 'es2022',
    write: false,
    metafile: true,
    absWorkingDir: folder,
  });
  const [{ contents }] = outputFiles;
  const foreign = Object.keys(metafile.inputs).filter((path) => !path.includes('dist/client/'));
  expect(foreign).toEqual(['<stdin>']);
  expect(contents.length).toBeLessThanOrEqual(MINIFIED_BYTES_MAX);
});

const PROGRAM = `
import { Holdfast, type Lock, LockHeldError } from 'holdfast/client';
const apiKey: string | undefined = undefined;
const holdfast = new Holdfast({ url: 'http://127.0.0.1:7420', apiKey });
export async function work(signal: AbortSignal): Promise<number> {
  await using lock: Lock = await holdfast.acquire('order-12345', { ttlMs: 30_000, waitMs: 5_000, signal });
  const maybe: Lock | null = await holdfast.tryAcquire('other');
  await maybe?.release();
  const text: string = await holdfast.using('x', {}, async (lock) => lock.name);
  for await (const { held } of holdfast.watch('x')) if (held) break;
  for await (const leadership of holdfast.elect('leader')) leadership.on('danger', () => {});
  // @ts-expect-error a TTL is a number
  await holdfast.acquire('x', { ttlMs: '30s' });
  return lock.fencingToken + text.length + (LockHeldError.length as number);
}
`;

test.each([
  ['nodenext', ['--module', 'nodenext', '--types', 'node'], 'ES2023,ESNext.Disposable', recipeSources()],
  [
    'bundler',
    ['--module', 'esnext', '--moduleResolution', 'bundler', '--types', ''],
    'ES2023,ESNext.Disposable,DOM',
    {},
  ],
])('its types resolve under %s', async (name, flags, lib, recipes) => {
  const project = join(folder, name);
  await mkdir(project, { recursive: true });
  await writeFile(join(project, 'package.json'), '{"type":"module"}');
  const sources = { 'program.ts': PROGRAM, ...recipes };
  for (const [file, text] of Object.entries(sources)) await writeFile(join(project, file), text);
  const compiler = join(ROOT, 'node_modules/typescript/bin/tsc');
  const strict = ['--strict', '--noEmit', '--target', 'es2022', '--exactOptionalPropertyTypes', '--lib', lib];
  const roots = ['--typeRoots', join(ROOT, 'node_modules/@types')];
  const args = [compiler, '--ignoreConfig', ...strict, ...flags, ...roots, ...Object.keys(sources)];
  const result = await run(process.execPath, args, { cwd: project }).catch(
    (error: { stdout: string }) => error,
  );
  expect(result.stdout).toBe('');
});

test('it can be imported by name, and files in the package by path', async () => {
  const program = `
    const { Holdfast } = await import('holdfast/client');
    const direct = await import('holdfast/dist/client/index.js');
    const { default: { name } } = await import('holdfast/package.json', { with: { type: 'json' } });
    console.log(Holdfast === direct.Holdfast, name);`;
  const args = ['--no-warnings', '--input-type=module', '--eval', program];
  const { stdout } = await run(process.execPath, args, { cwd: folder });
  expect(stdout).toBe('true holdfast\n');
});

test('the API reference has every entry of the package', async () => {
  const { exports } = JSON.parse(await readFile(join(ROOT, 'package.json'), 'utf8'));
  const { entryPoints } = JSON.parse(await readFile(join(ROOT, 'typedoc.json'), 'utf8'));
  const types = Object.values(exports as Record<string, { types?: string }>).flatMap(
    ({ types = [] }) => types,
  );
  const sources = types.map((path) => path.replace('./dist/', 'src/').replace('.d.ts', '.ts'));
  expect(entryPoints).toEqual(sources);
});
