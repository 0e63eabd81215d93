/** How to run load.py. */
import { join } from 'node:path';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { provideVirtualEnvironment } from '../../../harness/servers/programs/languages.ts';

export const LOAD_ENV = { ...process.env, PYTHONPATH: join(ROOT, 'clients/python/src') };

export async function buildPython(): Promise<string[]> {
  const python = await provideVirtualEnvironment(['websockets', 'redis[hiredis]']);
  return [python.path, '-B', join(ROOT, 'bench/alternatives/clients/load.py')];
}
