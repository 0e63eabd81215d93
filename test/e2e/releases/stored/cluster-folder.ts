/** The folder that a release's `holdfast cluster create` wrote. Its keys protect nothing. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { holdfastOf } from '../../../../harness/servers/release.ts';
import { unpack } from './archives.ts';

export const CLUSTER_FOLDER = 'cluster.tar.gz';
/** Since 0.15.0: the folder after `create --name`, `add`, and the replacement of a member. */
export const GROWN_CLUSTER_FOLDER = 'cluster-grown.tar.gz';
export const MACHINES = { m1: '10.0.0.1', m2: '10.0.0.2', m3: '10.0.0.3' };
export const GROWN_MACHINES = { ...MACHINES, m3: '10.0.0.13', m4: '10.0.0.4' };
export const BALANCER = 'locks.example';

export interface StoredCluster {
  readonly path: string;
  /** In ms since 1970. The machines' certificates expire two years later, so a test must not rely on the clock. */
  readonly createdAt: number;
}

export async function unpackClusterFolder(
  release: string,
  into: string,
  file = CLUSTER_FOLDER,
): Promise<StoredCluster> {
  await unpack({ release, file }, into, async (program, folder) => {
    const run = (...words: string[]) => holdfastOf(program, ['cluster', ...words], folder);
    const machines = Object.entries(MACHINES).map(([name, host]) => `${name}=${host}`);
    if (file === CLUSTER_FOLDER) await run('create', ...machines, '--out', 'prod');
    else {
      await run('create', ...machines, '--out', 'prod', '--name', BALANCER);
      await run('add', 'prod', `m4=${GROWN_MACHINES.m4}`);
      await run('renew', 'prod', `m3=${GROWN_MACHINES.m3}`);
    }
    await writeFile(join(folder, 'created-at.txt'), `${Date.now()}\n`);
  });
  return {
    path: join(into, 'prod'),
    createdAt: Number(await readFile(join(into, 'created-at.txt'), 'utf8')),
  };
}
