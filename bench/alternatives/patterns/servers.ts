/** Starts the service that a library calls. Every service syncs to disk before it responds. */
import { join } from 'node:path';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { leaderOf } from '../../../harness/servers/etcd.ts';
import { startDurableRedis } from '../../../harness/servers/redis.ts';
import { pidsOf, type Setup, startSystem } from '../../system/system.ts';
import { compileC } from '../clients/programs.ts';
import type { Servers } from './closed-loop.ts';
import type { LibraryName } from './libraries.ts';
import type { Storage } from './patterns.ts';

export async function setupOf(storage: Storage): Promise<Setup> {
  if (storage === 'replicated') return { members: 3 };
  if (storage === 'fast') return { store: 'embedded' };
  const source = join(import.meta.dirname, 'slow-disk.c');
  return {
    store: 'embedded',
    env: { LD_PRELOAD: await compileC(source, 'slow-disk.so', '-shared', '-fPIC') },
  };
}

/** Redis has as many independent servers as etcd would have members. */
export async function startServers(library: LibraryName, cluster: Cluster, setup: Setup): Promise<Servers> {
  const { members = 1, env } = setup;
  if (library === 'redlock' || library === 'redis-semaphore') {
    const servers = [];
    while (servers.length < members)
      servers.push(cluster.stopLater(await startDurableRedis(cluster.folder, env)));
    const url = servers.map(({ port }) => `redis://127.0.0.1:${port}`).join();
    return { urls: [url], serverPids: servers.map(({ pid }) => pid!), storePids: [] };
  }
  const system = await startSystem(cluster, library === 'etcd' ? { members, processes: 0 } : setup);
  const etcdPids = pidsOf(system, 'etcd');
  // A follower would forward each request.
  if (library === 'etcd')
    return { urls: [(await leaderOf(system.cluster.shards[0])).url], serverPids: etcdPids, storePids: [] };
  const urls = system.targets.map(({ server }) => server.url);
  return { urls, serverPids: pidsOf(system, 'holdfast'), storePids: etcdPids };
}
