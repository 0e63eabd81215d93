/** The folder that a release's `holdfast cluster create` wrote. Its keys protect nothing. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { holdfastOf } from '../../../../harness/servers/release.ts';
import { unpack } from './archives.ts';

export const CLUSTER_FOLDER = 'cluster.tar.gz';
export const MACHINES = { m1: '10.0.0.1', m2: '10.0.0.2', m3: '10.0.0.3' };

export interface StoredCluster {
  readonly path: string;
  /** In ms since 1970. The machines' certificates expire two years later, so a test must not rely on the clock. */
  readonly createdAt: number;
}

export async function unpackClusterFolder(release: string, into: string): Promise<StoredCluster> {
  await unpack({ release, file: CLUSTER_FOLDER }, into, async (program, folder) => {
    const machines = Object.entries(MACHINES).map(([name, host]) => `${name}=${host}`);
    await holdfastOf(program, ['cluster', 'create', ...machines, '--out', 'prod'], folder);
    await writeFile(join(folder, 'created-at.txt'), `${Date.now()}\n`);
  });
  return {
    path: join(into, 'prod'),
    createdAt: Number(await readFile(join(into, 'created-at.txt'), 'utf8')),
  };
}
