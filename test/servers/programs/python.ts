/** Packages of Python for tests. Each is installed once, in a folder of its own in the cache. */
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import {
  cacheFolder,
  command,
  oneAtATime,
  sayOnStderr,
  works,
} from '../../../src/cli/dev/programs/provide.ts';

/**
 * Returns the environment in which Python finds this package. undefined: this machine has no
 * pip, which is an error in CI.
 *
 * @param name with its version
 */
export async function providePython(name: string): Promise<NodeJS.ProcessEnv | undefined> {
  if (process.env['CI'] !== 'true' && !(await works('python3', ['-m', 'pip', '--version']))) return undefined;
  const folder = cacheFolder(name);
  const done = `${folder}/installed`;
  await mkdir(dirname(folder), { recursive: true });
  await oneAtATime(`${folder}.lock`, `installing ${name}`, sayOnStderr, async () => {
    if (existsSync(done)) return;
    const pip = ['-m', 'pip', 'install', '--quiet', '--no-compile', '--upgrade', '--target', folder, name];
    const failed = await command('python3', pip);
    if (failed !== undefined) throw new Error(`${name} could not be installed: ${failed}`);
    await mkdir(done);
  });
  return { ...process.env, PYTHONPATH: folder };
}
