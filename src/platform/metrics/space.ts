/** How full the resources are that lock state fills (worker/shard/watermark.ts). */
import { Gauge, type Registry } from 'prom-client';
import { residentBytes } from '../resources/process-memory.ts';
import type { ResourceUse, SpaceUse } from './activity-fields.ts';
import type { WorkerCounters } from './counters.ts';

/** From this use on, a resource is reported as filling up, as by the alert HoldfastFillingUp. */
export const FILLING_RATIO = 0.8;

/** Each resource as its fullest worker sees it. */
export function resourceUses(
  workers: readonly WorkerCounters[],
  shardNames: readonly string[],
): ResourceUse[] {
  const fullest = (uses: SpaceUse[]): SpaceUse => ({
    ratio: Math.max(0, ...uses.map(({ ratio }) => ratio)),
    isFull: uses.some(({ isFull }) => isFull),
  });
  const stores = shardNames.flatMap((shard, i): ResourceUse[] => {
    if (shard === '') return [];
    const uses = workers.map((worker) => worker.storeUse(i));
    const use = fullest(uses);
    // A gateway measures no store, and the quota of an old etcd may be unknown.
    if (use.ratio === 0) return [];
    return [{ resource: uses.some(({ isDisk }) => isDisk) ? 'disk' : 'etcd_quota', shard, ...use }];
  });
  return [
    { resource: 'memory', shard: '', ...fullest(workers.map(({ memoryUse }) => memoryUse)) },
    ...stores,
  ];
}

export function addSpaceMetrics(
  registry: Registry,
  read: () => ResourceUse[],
  memoryLimitBytes?: () => number,
): void {
  const add = (name: string, help: string, valueOf: (use: SpaceUse) => number): Gauge =>
    new Gauge({
      name,
      help,
      labelNames: ['resource', 'shard'],
      registers: [registry],
      collect() {
        this.reset();
        for (const use of read())
          this.set({ resource: use.resource, ...(use.shard && { shard: use.shard }) }, valueOf(use));
      },
    });
  add(
    'holdfast_space_used_ratio',
    'Use of a resource. At 1, requests that add state are rejected.',
    ({ ratio }) => ratio,
  );
  add('holdfast_space_full', '1 while requests that add state are rejected.', ({ isFull }) => Number(isFull));
  if (memoryLimitBytes === undefined) return;
  const limit = new Gauge({
    name: 'holdfast_memory_limit_bytes',
    help: "The memory limit: the container's, the machine's, or --memory-limit.",
    registers: [registry],
    collect: (): void => limit.set(memoryLimitBytes()),
  });
  const used = new Gauge({
    name: 'holdfast_memory_used_bytes',
    help: 'Resident memory without mapped files, which the kernel can reclaim.',
    registers: [registry],
    collect: (): void => used.set(residentBytes()),
  });
}
