/**
 * Builds and runs images with buildah, which needs neither a daemon nor control groups. The images have a
 * store of their own, so that a stand-in for a base image never reaches the user's builds.
 */
import { execFile } from 'node:child_process';
import { readFileSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { cacheFolder, mustRun, printToStderr, works } from '../../../../src/cli/dev/programs/provide.ts';
import { aptInstall } from '../../../../harness/servers/programs/apt.ts';
import { provideDebian } from '../../../../harness/servers/programs/debian.ts';
import { ROOT } from '../../../../harness/servers/holdfast.ts';
import { provideNode } from '../../../../harness/servers/programs/node.ts';

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const [NODE_IMAGE, DEBIAN_IMAGE] = [...read('Dockerfile').matchAll(/^FROM (\S+)/gm)].map(
  ([, name]) => `docker.io/library/${name}`,
);
const [, NODE_MAJOR, DEBIAN_SUITE] = /:(\d+)-(\w+)/.exec(NODE_IMAGE)!;

export const STORE = ['--root', cacheFolder('images/store'), '--runroot', cacheFolder('images/run')];
export const CHROOT = '--isolation=chroot';

async function outputOf(program: string, ...args: string[]): Promise<string> {
  try {
    return (await promisify(execFile)(program, args, { maxBuffer: Infinity })).stdout.trim();
  } catch (error) {
    const { message, stdout } = error as Error & { stdout: string };
    throw new Error(`${message}\n${stdout}`, { cause: error });
  }
}

export function buildah(...args: string[]): Promise<string> {
  return outputOf('buildah', ...STORE, ...args);
}

/** Pulls the base images, or else makes stand-ins. Returns the flags that builds on them need. */
export async function provideBaseImages(): Promise<string[]> {
  if (process.platform !== 'linux' || process.getuid!() !== 0)
    throw new Error('the tests of the image need Linux and root');
  if (!(await works('buildah', ['--version']))) await aptInstall('buildah');
  try {
    if (process.env['HOLDFAST_IMAGE_STAND_INS']) throw new Error('HOLDFAST_IMAGE_STAND_INS is set');
    for (const image of [NODE_IMAGE, DEBIAN_IMAGE]) await buildah('pull', '--policy=always', image);
    return [];
  } catch (error) {
    printToStderr(`!! The base images are STAND-INS from debootstrap and npm: ${(error as Error).message}`);
  }
  await makeStandIns();
  // `npm ci` on this machine has cached all other packages.
  const version = JSON.parse(read('package.json')).optionalDependencies['@uwsjs/core'];
  await mustRun('npm', ['cache', 'add', `@uwsjs/linux-${process.arch}-${NODE_MAJOR}@${version}`]);
  return ['--volume', `${await outputOf('npm', 'config', 'get', 'cache')}:/npm-cache`];
}

export const provideDebianOfImage = (): Promise<string> => provideDebian(DEBIAN_SUITE);
export const provideNodeOfImage = (): Promise<string> => provideNode(Number(NODE_MAJOR));

export async function npmFolder(): Promise<string> {
  return join(realpathSync(await outputOf('sh', '-c', 'command -v npm')), '../..');
}

async function makeStandIns(): Promise<void> {
  const debian = await provideDebianOfImage();
  const base = await buildah('from', 'scratch');
  await buildah('add', base, debian, '/');
  await buildah('config', '--env', 'PATH=/usr/local/bin:/usr/sbin:/usr/bin', base);
  await buildah('commit', '--rm', base, DEBIAN_IMAGE);

  const node = await buildah('from', '--pull-never', DEBIAN_IMAGE);
  await buildah('add', node, await provideNodeOfImage(), '/usr/local/bin/node');
  // Like the real image, this one has the library that Node needs, and Debian's does not.
  const atomic = (await outputOf('sh', '-c', 'ls /usr/lib/*-linux-gnu/libatomic.so.1')).split('\n')[0];
  await buildah('add', node, realpathSync(atomic), atomic);
  await buildah('add', node, await npmFolder(), '/usr/local/lib/npm');
  await buildah('run', CHROOT, node, 'ln', '-s', '../lib/npm/bin/npm-cli.js', '/usr/local/bin/npm');
  const settings = [
    'offline=true',
    'cache=/npm-cache',
    `registry=${await outputOf('npm', 'config', 'get', 'registry')}`,
  ];
  await buildah('config', ...settings.map((setting) => `--env=npm_config_${setting}`), node);
  await buildah('commit', '--rm', node, NODE_IMAGE);
}

/** Builds the Dockerfile, and returns the name of a container of the image. */
export async function buildContainer(tag: string, flags: readonly string[]): Promise<string> {
  await buildah('bud', '--format=docker', '--pull-never', CHROOT, '--tag', tag, ...flags, ROOT);
  return buildah('from', '--pull-never', tag);
}
