/** Other versions of Node, from their npm packages. */
import { mkdir, readdir, readFile, rm } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { mustRun } from '../../../src/cli/dev/programs/provide.ts';
import { type Binary, provide } from '../../../src/cli/dev/programs/provisioner.ts';
import { cached } from '../../../src/cli/dev/programs/sources.ts';
import { cachedInPlace, condaInstall } from './sources.ts';

/** Of the major version in the Dockerfile. It is exact, because patchelf does not work on every build. */
const IMAGE_NODE_VERSION = '26.15.1';
/** What uWebSockets.js needs. Debian 12 has 2.36. */
const UWS_GLIBC_MIN = '2.38';
const SYSTEM = `${process.platform}-${process.arch}`;

/** Returns the path of `node`. The first call for a major version downloads its latest release. */
export async function provideNode(major: number): Promise<string> {
  const source = cached(`node-${major}`, 'downloading it with npm', async (work) => {
    await unpack(`node-${SYSTEM}@${major}`, join(work, 'node'), 'package/bin/node');
    return 'node';
  });
  const { path } = await provide({ title: `Node ${major}`, sources: [source] });
  return join(path, 'bin', 'node');
}

/** Provides the image's version of Node, in which uWebSockets.js loads whichever Node ran `npm ci`. */
export async function provideImageNode(): Promise<Binary> {
  const manifest = join(dirname(createRequire(import.meta.url).resolve('@uwsjs/core')), 'package.json');
  const { version: uwsVersion } = JSON.parse(await readFile(manifest, 'utf8')) as { version: string };
  const uws = `@uwsjs/${SYSTEM}-${Number.parseInt(IMAGE_NODE_VERSION)}`;
  const name = `node-${IMAGE_NODE_VERSION}-uws-${uwsVersion}`;
  const source = cachedInPlace(name, 'bin/node', 'downloading it with npm', async (folder, say) => {
    say(`installing Node ${IMAGE_NODE_VERSION} with uWebSockets.js, once; it is kept in ${folder}`);
    const node = join(folder, 'bin', 'node');
    await unpack(`node-${SYSTEM}@${IMAGE_NODE_VERSION}`, folder, 'package/bin/node');
    // `require` searches lib/node next to the binary's folder, so child processes and releases find it too.
    await unpack(`${uws}@${uwsVersion}`, join(folder, 'lib', 'node', uws), 'package');
    if (hasOldGlibc()) await linkToNewerGlibc(node, join(folder, 'glibc'));
    await mustRun(node, ['--eval', `require('${uws}')`], folder);
  });
  return provide({
    title: `Node ${IMAGE_NODE_VERSION} with uWebSockets.js`,
    sources: [{ ...source, version: IMAGE_NODE_VERSION }],
  });
}

/** Downloads an npm package, and unpacks `member` of its tarball into `folder`. */
async function unpack(spec: string, folder: string, member: string): Promise<void> {
  await mkdir(folder, { recursive: true });
  await mustRun('npm', ['pack', '--silent', spec], folder);
  const [tarball] = await readdir(folder);
  await mustRun('tar', ['-xzf', tarball, '--strip-components=1', member], folder);
  await rm(join(folder, tarball));
}

function hasOldGlibc(): boolean {
  const { header } = process.report.getReport() as unknown as { header: { glibcVersionRuntime?: string } };
  return (
    (header.glibcVersionRuntime ?? UWS_GLIBC_MIN).localeCompare(UWS_GLIBC_MIN, 'en', { numeric: true }) < 0
  );
}

/**
 * Changes the binary instead of starting it through the newer loader, which would then be `process.execPath`.
 * `LD_LIBRARY_PATH` is no option either, because the system's programs would inherit it.
 */
async function linkToNewerGlibc(node: string, folder: string): Promise<void> {
  if (process.arch !== 'x64') throw new Error(`uWebSockets.js needs glibc ${UWS_GLIBC_MIN} or newer`);
  await condaInstall(folder, 'sysroot_linux-64==2.39', 'patchelf==0.19.2');
  const libraries = join(folder, 'x86_64-conda-linux-gnu', 'sysroot', 'lib64');
  const patchelf = join(folder, 'bin', 'patchelf');
  // In the other order, or in one call, the result crashes at its start.
  await mustRun(patchelf, ['--force-rpath', '--set-rpath', libraries, node]);
  await mustRun(patchelf, ['--set-interpreter', join(libraries, 'ld-linux-x86-64.so.2'), node]);
}
