/** Tests the tarball of `npm run pack:client` in the runtimes and tools of its users. */
import { copyFile, readFile, writeFile } from 'node:fs/promises';
import { builtinModules } from 'node:module';
import { join } from 'node:path';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ROOT, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { provideNpmTools } from '../../../harness/servers/programs/npm.ts';
import { provideTool } from '../../../harness/servers/programs/table.ts';
import { Player } from '../../conformance/telemetry/player.ts';
import { DRIVERS } from '../../conformance/toolchains.ts';
import { useServer } from '../live/server.ts';
import { installClient, packClient, required, runIn } from './project.ts';

const INSTALLED_KIB_MAX = 2_000;
const ENTRIES = ['', '/http', '/fence', '/redlock', '/testing'].map((path) => `holdfast-client${path}`);

/** The origin of the page that Jest's jsdom simulates. */
const live = useServer(['--allow-origin', 'http://localhost']);
let project: Awaited<ReturnType<typeof temporaryFolder>>;
let tarball: string;
let installed: string;

const outputOf = (...command: string[]): Promise<string> =>
  runIn(project.path, command, { SERVER_URL: live.server.url, DENO_NO_UPDATE_CHECK: '1' });
const node = (...args: string[]): Promise<string> => outputOf(process.execPath, ...args);

beforeAll(async () => {
  project = await temporaryFolder();
  tarball = await packClient(project.path);
  installed = await installClient(tarball, project.path);
  await writeFile(join(project.path, 'package.json'), '{"dependencies":{"holdfast-client":"*"}}');
  await copyFile(join(import.meta.dirname, 'program.mjs'), join(project.path, 'program.mjs'));
  await copyFile(join(import.meta.dirname, 'jest-suite.cjs'), join(project.path, 'client.test.js'));
  await copyFile(join(import.meta.dirname, 'jsdom-suite.cjs'), join(project.path, 'jsdom.test.js'));
});
afterAll(() => project.remove());

describe.concurrent('holdfast-client', () => {
  test('is small, needs only ws, and has no scripts', async () => {
    const manifest = JSON.parse(await readFile(join(installed, 'package.json'), 'utf8'));
    expect(tarball).toBe(join(project.path, `holdfast-client-${manifest.version}.tgz`));
    expect(Object.keys(manifest).filter((key) => /dependencies|scripts/i.test(key))).toEqual([
      'dependencies',
    ]);
    expect(Object.keys(manifest.dependencies)).toEqual(['ws']);
    expect(Number.parseInt(await outputOf('du', '-sk', 'node_modules'))).toBeLessThan(INSTALLED_KIB_MAX);
  });

  test('exports the same objects to import and require, under the names that holdfast exports', async () => {
    const program = `(async () => {
      for (const entry of ${JSON.stringify(ENTRIES)}) {
        const [imported, required] = [await import(entry), require(entry)];
        console.log(Object.keys(imported).filter((name) => imported[name] === required[name]).join());
      }
    })()`;
    const sources = await Promise.all([
      import('../../../src/client/index.ts'),
      import('../../../src/client/http-link.ts'),
      import('../../../src/client/fence/index.ts'),
      import('../../../src/client/redlock/redlock.ts'),
      import('../../../src/client/testing/fake-service.ts'),
    ]);
    const names = sources.map((source) => Object.keys(source).sort().join());
    expect((await node('--eval', program)).split('\n')).toEqual(names);
  });

  test('gives a browser bundle one copy of its modules, and nothing of Node', async () => {
    const contents = "export * from 'holdfast-client'; require('holdfast-client/testing').FakeService;";
    const { metafile } = await build({
      stdin: { contents, resolveDir: project.path },
      bundle: true,
      write: false,
      metafile: true,
    });
    expect(Object.keys(metafile.inputs).filter((path) => !path.includes('/esm/'))).toEqual(['<stdin>']);
  });

  test("runs its README's examples", async () => {
    const readme = await readFile(join(installed, 'README.md'), 'utf8');
    const code = [...readme.matchAll(/```js\n(.*?)```/gs)].map(([, block]) => block).join('');
    const output = await node(
      '--input-type=module',
      '--eval',
      code.replace('http://127.0.0.1:7420', live.server.url),
    );
    expect(output).toMatch(/^order-3 is ours, fencing token \d+\nnull\nLockLostError$/);
  });

  test('has types that compile for import and require, and are the same for both', async () => {
    const files = {
      'uses.cts': `import { Holdfast } from 'holdfast-client';
        import Redlock from 'holdfast-client/redlock';
        export const wrap = (holdfast: Holdfast): Redlock => new Redlock(holdfast);`,
      'calls.mts': `import { FakeService } from 'holdfast-client/testing';
        import Redlock from 'holdfast-client/redlock';
        import { wrap } from './uses.cjs';
        const holdfast = new FakeService().client();
        export const redlock: Redlock = wrap(holdfast);
        // @ts-expect-error a duration is a number
        void holdfast.using('x', { keepMs: '10m' }, (lock) => lock.detach());`,
    };
    for (const [name, text] of Object.entries(files)) await writeFile(join(project.path, name), text);
    const flags = ['--strict', '--noEmit', '--target', 'es2020', '--module', 'nodenext', '--types', 'node'];
    const roots = ['--typeRoots', join(ROOT, 'node_modules/@types')];
    expect(await node(join(ROOT, 'node_modules/typescript/bin/tsc'), ...flags, ...roots, 'calls.mts')).toBe(
      '',
    );
  });

  test.for(['node', 'bun', 'deno'] as const)(
    'works in %s, which exits by itself',
    async (runtime, context) => {
      const path =
        runtime === 'node' ? process.execPath : (await required(provideTool(runtime), context)).path;
      const flags = runtime === 'deno' ? ['run', '--allow-env', '--allow-read', '--allow-net=127.0.0.1'] : [];
      expect(await outputOf(path, ...flags, 'program.mjs', live.server.url, runtime)).toBe('true true true');
    },
  );

  test.for(['node', 'bun', 'deno'] as const)(
    'reports to an OpenTelemetry that is set up late, from a bundle in %s',
    async (runtime, context) => {
      const path =
        runtime === 'node' ? process.execPath : (await required(provideTool(runtime), context)).path;
      const outfile = join(project.path, `telemetry-${runtime}.mjs`);
      await build({
        entryPoints: [join(DRIVERS, 'telemetry.mjs')],
        // Deno needs the prefix of Node's modules.
        alias: {
          'holdfast/client': 'holdfast-client',
          ...Object.fromEntries(builtinModules.map((name) => [name, name.replace(/^(node:)?/, 'node:')])),
        },
        absWorkingDir: project.path,
        bundle: true,
        minify: true,
        format: 'esm',
        platform: 'node',
        mainFields: ['module', 'main'],
        conditions: ['module'],
        target: 'es2022',
        outfile,
      });
      const flags =
        runtime === 'deno'
          ? ['run', '--allow-env', '--allow-read', '--allow-sys', '--allow-net=127.0.0.1']
          : [];
      const player = new Player([path, ...flags, outfile, runtime], live.server.url);
      context.onTestFinished(() => player.stop());
      const { spans, points } = await player.play([
        { op: 'block', name: `traced-${runtime}`, inside: [{ op: 'span' }] },
      ]);
      const work = spans.find(({ name }) => name === 'holdfast.using');
      const children = spans.filter(({ parentId }) => parentId === work?.spanId);
      expect(children.map(({ name }) => name)).toEqual(['holdfast.acquire', 'query']);
      expect(points).toContainEqual(expect.objectContaining({ name: 'holdfast.client.acquires', count: 1 }));
    },
  );

  test('works in Jest as it comes, and under jsdom', async (context) => {
    const bin = await required(provideNpmTools(), context);
    const output = await node(join(bin, 'jest'), '--cacheDirectory', join(project.path, '.jest'));
    expect(output).toMatch(/Tests: +([1-9]\d*) passed, \1 total/);
  });

  test('passes publint and arethetypeswrong', async (context) => {
    const bin = await required(provideNpmTools(), context);
    expect(await node(join(bin, 'publint'), '--strict', tarball)).not.toMatch(/Errors|Warnings/);
    expect(await node(join(bin, 'attw'), '--no-definitely-typed', tarball)).toContain('No problems found');
  });
});
