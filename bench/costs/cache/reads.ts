/** Compares strong and cached reads of locks that don't change, on one cluster of three processes. */
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { compare } from '../../runner/interleave.ts';
import { holdfastCores, measureLoad } from '../../load/load.ts';
import { growthFromNow, startSystem } from '../../system/system.ts';
import { CACHED_READS } from '../../system/scrape.ts';

export type ReadsOptions = Readonly<Record<'rate' | 'names' | 'seconds' | 'warmup' | 'runs', number>>;

const SOCKETS = 12;

export async function reads(
  cluster: Cluster,
  { rate, names, seconds, warmup, runs }: ReadsOptions,
): Promise<object> {
  const system = await startSystem(cluster, { processes: 3, redis: true });
  const load = { rate, names, seconds, warmupSeconds: warmup, sockets: SOCKETS };
  const rows = await compare(['strong', 'cached'], runs, async (kind) => {
    const counted = await growthFromNow(system.targets, CACHED_READS);
    const { figures, cpu } = await measureLoad(system, { ...load, workload: `${kind}-reads` });
    const [hits, misses] = await counted();
    const { achieved, p50Ms, p95Ms, failed, cores } = figures;
    const allCores = holdfastCores(cores) + cores.etcd + cpu.get('redis')!.total;
    return { achieved, p50Ms, p95Ms, failed, allCores, hits: hits / Math.max(1, hits + misses) };
  });
  return { rows };
}
