/** Provides other versions of Node from their npm packages. Each is unpacked once, into the cache. */
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { cacheFolder, command, oneAtATime, sayOnStderr } from '../../../src/cli/dev/programs/provide.ts';

/** Returns the path of the latest `node` of this major version. */
export async function provideNode(major: number): Promise<string> {
  const path = cacheFolder(`node-${major}`);
  await mkdir(dirname(path), { recursive: true });
  await oneAtATime(`${path}.lock`, `fetching Node ${major}`, sayOnStderr, async () => {
    if (!existsSync(path)) await unpack(`node-${process.platform}-${process.arch}@${major}`, path);
  });
  return join(path, 'bin', 'node');
}

async function unpack(name: string, path: string): Promise<void> {
  const folder = await mkdtemp(`${path}.`);
  try {
    const failed =
      (await command('npm', ['pack', '--silent', name], folder)) ??
      (await command('tar', ['-xzf', ...(await readdir(folder)), 'package/bin/node'], folder));
    if (failed !== undefined) throw new Error(`${name} could not be fetched: ${failed}`);
    await rename(join(folder, 'package'), path);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}
