/** Tests which HTTP and WebSocket server `holdfast serve` chooses, and what it logs about the choice. */
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { HttpClient } from '../e2e/http.ts';
import { startHoldfast } from '../../harness/servers/holdfast.ts';
import { holdfast } from './command.ts';
import { useFolder } from '../folder.ts';

const withoutUws = { NODE_OPTIONS: `--require "${join(import.meta.dirname, 'without-uws.cjs')}"` };
const folder = useFolder();
const { header } = process.report.getReport() as { header: { glibcVersionRuntime?: string } };

describe.runIf(['2.36', '2.37'].includes(header.glibcVersionRuntime ?? ''))('on an older glibc', () => {
  /** Not even root can create a file there. */
  const READ_ONLY = '/proc';

  it.each(['writable', 'read-only'])(
    'serves with uWebSockets.js if the temporary folder is %s',
    async (kind) => {
      const own = join(folder, kind);
      mkdirSync(own);
      const env = { TMPDIR: kind === 'writable' ? own : READ_ONLY };
      const { stdout } = await holdfast(['doctor', '--port', '0', '--data', 'data'], own, env);
      expect(stdout).toMatch(/^ok +machine\.front.*private copy/m);
      expect(existsSync(join(own, 'data'))).toBe(false);
      const server = await startHoldfast({ folder: own, args: ['--front', 'auto'], env });
      const { status } = await new HttpClient(server.url).acquire(kind);
      const files = readdirSync(own, { recursive: true, encoding: 'utf8' });
      expect([status, (await server.stop()).code]).toEqual([201, 0]);
      expect(server.output.match(/serving with.*/g)).toEqual([
        expect.stringMatching(/uWebSockets\.js, as a private copy/),
      ]);
      expect(files.filter((name) => name.endsWith('.node'))).toEqual([]);
    },
  );

  it('names each folder that could not take the copy', async () => {
    const { stdout } = await holdfast(['doctor', '--port', '0', '--data', '/sys/data'], folder, {
      TMPDIR: READ_ONLY,
    });
    expect(stdout).toMatch(/^warn +machine\.front.*node:http.*in \/proc, E.*; in \/sys, E/m);
  });
});

it.each([
  ['auto', /does not load on Node v\d+.*@20\.\d+.*GLIBC_2\.38 not found.*npm ci/],
  ['node', /the setting front is node/],
])('serves without uWebSockets.js with --front %s, and logs why once', async (front, reason) => {
  const server = await startHoldfast({ folder, args: ['--front', front], env: withoutUws });
  const { status } = await new HttpClient(server.url).acquire(front);
  expect([status, (await server.stop()).code]).toEqual([201, 0]);
  expect(server.output.match(/serving with node:http.*/g)).toEqual([expect.stringMatching(reason)]);
});

it('exits with one line if --front uws does not load, and runs the other commands without it', async () => {
  expect((await holdfast(['--version'], folder, withoutUws)).code).toBe(0);
  const { code, stderr } = await holdfast(['serve', '--port', '0', '--front', 'uws'], folder, withoutUws);
  expect([code, stderr]).toEqual([
    69,
    expect.stringMatching(/^holdfast: uWebSockets\.js does not load.*\n$/),
  ]);
});

it('prefers an official uWebSockets.js to the bundled ones', async () => {
  const modules = join(folder, 'modules');
  const official = join(modules, 'uWebSockets.js');
  mkdirSync(official, { recursive: true });
  writeFileSync(join(official, 'package.json'), '{"name":"uWebSockets.js","version":"20.1.2"}');
  writeFileSync(join(official, 'index.js'), 'exports.App = () => process.exit(42);');
  expect((await holdfast(['serve', '--port', '0'], folder, { NODE_PATH: modules })).code).toBe(42);
  const doctor = async (): Promise<string> =>
    (await holdfast(['doctor', '--port', '0'], folder, { NODE_PATH: modules })).stdout;
  expect(await doctor()).toContain('from uWebSockets.js@20.1.2, an official release');
  writeFileSync(join(official, 'index.js'), 'throw new Error("no binary");');
  expect(await doctor()).toMatch(/^warn +machine\.front.*uWebSockets\.js@20\.1\.2: no binary/m);
});
