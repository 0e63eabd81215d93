/** Python packages for tests. Each is installed once, in its own folder in the cache. */
import { mustRun, works } from '../../../src/cli/dev/programs/provide.ts';
import { provide } from '../../../src/cli/dev/programs/provisioner.ts';
import { requirementOf } from './pinned.ts';
import { cachedInPlace } from './sources.ts';

/**
 * Returns an environment in which Python finds the package. If the machine has no pip, returns undefined; in CI it
 * throws instead.
 */
export async function providePython(packageName: string): Promise<NodeJS.ProcessEnv | undefined> {
  const name = requirementOf(packageName);
  if (process.env['CI'] !== 'true' && !(await works('python3', ['-m', 'pip', '--version']))) return undefined;
  const source = cachedInPlace(name, '', 'installing it with pip', (folder) =>
    mustRun('python3', ['-m', 'pip', 'install', '--quiet', '--no-compile', '--target', folder, name]),
  );
  const { path } = await provide({ title: name, sources: [source] });
  return { ...process.env, PYTHONPATH: path };
}

export const provideRedisPy = (): Promise<NodeJS.ProcessEnv | undefined> => providePython('redis');
