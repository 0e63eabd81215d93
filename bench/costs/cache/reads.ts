/** Compares strong and cached reads of locks that don't change, on one cluster of three processes. */
import { join } from 'node:path';
import type { Cluster } from '../../../test/servers/cluster.ts';
import { ROOT } from '../../../test/servers/holdfast.ts';
import { startRedis } from '../../../test/servers/redis.ts';
import { compare } from '../../runner/interleave.ts';
import { holdfastCores, measureLoad } from '../../load/load.ts';
import { startSystem, totalsOf } from '../../system/system.ts';
import { CACHED_READS } from '../../system/scrape.ts';

export type ReadsOptions = Readonly<Record<'rate' | 'names' | 'seconds' | 'warmup' | 'runs', number>>;

const WORKLOADS = { strong: 'strong-reads.yaml', cached: 'reads.yaml' };
const SOCKETS = 12;

export async function reads(
  cluster: Cluster,
  { rate, names, seconds, warmup, runs }: ReadsOptions,
): Promise<object> {
  const redis = cluster.stopLater(await startRedis(cluster.folder));
  const system = await startSystem(cluster, {
    processes: 3,
    args: ['--redis', `redis://127.0.0.1:${redis.port}`],
  });
  system.pids.set('redis', redis.pid!);
  const load = { rate, names, seconds, warmupSeconds: warmup, sockets: SOCKETS };
  const rows = await compare(['strong', 'cached'], runs, async (kind) => {
    const before = await totalsOf(system.targets, CACHED_READS);
    const workload = join(ROOT, 'bench/costs/cache', WORKLOADS[kind]);
    const { figures, cpu } = await measureLoad(system, { ...load, workload });
    const [hits, misses] = (await totalsOf(system.targets, CACHED_READS)).map(
      (count, i) => count - before[i],
    );
    const { achieved, p50Ms, p95Ms, failed, cores } = figures;
    const allCores = holdfastCores(cores) + cores.etcd + cpu.get('redis')!.total;
    return { achieved, p50Ms, p95Ms, failed, allCores, hits: hits / Math.max(1, hits + misses) };
  });
  return { rows };
}
