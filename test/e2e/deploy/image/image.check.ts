/** Builds the real Dockerfile, and tests the image with its own Node, packages and user. */
import { execFileSync, spawn } from 'node:child_process';
import { chmodSync, cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { freePorts } from '../../../../src/cli/dev/servers/ports.ts';
import { HttpClient } from '../../http.ts';
import { HoldfastServer, ROOT, temporaryFolder } from '../../../../harness/servers/holdfast.ts';
import { buildah, buildContainer, CHROOT, provideBaseImages, STORE } from './buildah.ts';

const IMAGE = 'localhost/holdfast';
/** The containers share this machine's network. */
const RUN = ['run', CHROOT, '--env=HOLDFAST_HOST=127.0.0.1'];
const SUITES = {
  API: ['test/e2e/api.front.process.test.ts'],
  TLS: ['test/e2e/access/tls.front.leases.test.ts', 'test/api/tls.front.compute.test.ts'],
  'bad-input': [
    'test/e2e/any-request',
    'test/api/transports/http/http',
    'test/api/umlauts',
    'test/api/transports/sockets/',
  ],
};

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let buildFlags: string[];
let container: string;

const inImage = (...command: string[]): Promise<string> => buildah(...RUN, container, ...command);

beforeAll(async () => {
  folder = await temporaryFolder();
  buildFlags = await provideBaseImages();
  container = await buildContainer(IMAGE, buildFlags);
  chmodSync(folder.path, 0o755);
  for (const path of [
    'src',
    'test',
    'harness',
    'loadtest',
    'tools',
    'docs',
    'package.json',
    'tsconfig.json',
    'vitest.config.ts',
  ])
    cpSync(join(ROOT, path), join(folder.path, path), { recursive: true });
  mkdirSync(join(folder.path, 'node_modules'));
  // The suites start their servers from dist/, so this link makes them test the image's program.
  symlinkSync('/holdfast/dist', join(folder.path, 'dist'));
});
afterAll(async () => {
  await folder.remove();
  await buildah('rm', '--all');
  await buildah('rmi', '--prune');
});

it('has its own user, and one build of uWebSockets.js', async () => {
  expect(await inImage('id', '-u')).toBe('10001');
  expect(await inImage('find', '/holdfast', '-name', 'uws*.node')).toMatch(/^\S+@uwsjs\S+$/);
  expect(parseInt(await inImage('du', '-sm', '--apparent-size', '/holdfast/node_modules'))).toBeLessThan(100);
});

it('passes its health check and holdfast doctor while it serves, and exits with 0 on SIGTERM', async () => {
  const { Entrypoint, Cmd, Healthcheck, StopSignal } = JSON.parse(await buildah('inspect', IMAGE)).Docker
    .config;
  const [port] = await freePorts(1);
  const run = [...RUN, `--env=HOLDFAST_PORT=${port}`, container];
  const command = ['sh', '-c', 'echo "pid $$"; exec "$@"', 'sh', ...Entrypoint, ...Cmd];
  const server = new HoldfastServer(spawn('buildah', [...STORE, ...run, ...command]), port);
  const signal = (name: string): void =>
    void process.kill(Number(/^pid (\d+)/m.exec(server.output)![1]), name);
  onTestFinished(() => (server.isRunning ? signal('SIGKILL') : undefined));
  await server.listening();
  await server.serving();
  expect((await new HttpClient(server.url).acquire('a')).status).toBe(201);
  await buildah(...run, ...Healthcheck.Test.slice(1));
  expect(await buildah(...run, 'holdfast', 'doctor')).toMatch(/^ok +machine\.front.*@uwsjs\/core@20/m);
  signal(StopSignal);
  expect((await server.ended).code).toBe(0);
  expect(server.output).toContain('SIGTERM: finishing open requests');
});

it.each(Object.entries(SUITES))('passes the %s tests', async (_, files) => {
  const output = await buildah(
    ...RUN,
    `--volume=${folder.path}:/suites`,
    `--volume=${join(ROOT, 'node_modules')}:/suites/node_modules:ro`,
    '--workingdir=/suites',
    // Tests that run the listener in their own process need the image's binary too.
    '--env=NODE_PATH=/holdfast/node_modules',
    '--env=HOLDFAST_TEST_FRONT=uws',
    '--env=HOLDFAST_TESTS_DIST_READY=true',
    '--env=NO_COLOR=1',
    '--env=HOME=/data',
    container,
    ...'node node_modules/vitest/vitest.mjs run --configLoader=native --no-cache'.split(' '),
    // Its default place is in node_modules, which is read-only here.
    '--fsModuleCachePath=/data/vitest-modules',
    ...files,
  );
  expect(output).toMatch(/Tests +\d+ passed \(/);
});

it('takes uWebSockets.js from UWS_TARBALL instead', async () => {
  // The layout of an official release, around the binary of the image.
  const release = join(folder.path, 'release');
  const binary = await inImage('node', '-p', '`uws_linux_${process.arch}_${process.versions.modules}.node`');
  const copy = await inImage('find', '/holdfast', '-name', 'uws.node');
  cpSync(join(await buildah('mount', container), copy), join(release, binary));
  writeFileSync(join(release, 'uws_win32_x64_127.node'), '');
  writeFileSync(
    join(release, 'package.json'),
    JSON.stringify({ name: 'uWebSockets.js', version: '20.1.2', main: binary }),
  );
  execFileSync('tar', ['-czf', 'release.tar.gz', 'release'], { cwd: folder.path });
  const flags = [`--volume=${folder.path}:/given`, '--build-arg=UWS_TARBALL=/given/release.tar.gz'];
  const run = [...RUN, await buildContainer(`${IMAGE}-official`, [...buildFlags, ...flags])];
  expect(await buildah(...run, 'holdfast', 'doctor', '--port=0')).toContain(
    'uWebSockets.js@20.1.2, an official',
  );
  expect(await buildah(...run, 'find', '/holdfast', '-name', 'uws*.node', '-printf', '%f')).toBe(binary);
});
