/** Reads the limits of this process's control groups, v1 or v2. A limit that is not set is Infinity. */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/**
 * In cores. Node 20 ignores these quotas.
 * @param root the folder that contains `proc` and `sys`
 */
export function cpuQuota(root: string): number {
  return lowestLimit(root, 'cpu', (read) => {
    const both = read('cpu.max') || `${read('cpu.cfs_quota_us')} ${read('cpu.cfs_period_us')}`;
    const [quota, period] = both.split(' ').map(Number);
    return quota / period;
  });
}

export function tasksMax(): number {
  return lowestLimit('/', 'pids', (read) => Number(read('pids.max')));
}

/** Only hard limits count, unlike in `process.constrainedMemory`. */
export function memoryBytesMax(): number {
  return lowestLimit('/', 'memory', (read) => Number(read('memory.max') || read('memory.limit_in_bytes')));
}

/** The limits of a group's ancestors apply to it too. */
function lowestLimit(
  root: string,
  controller: string,
  limitOf: (read: (file: string) => string) => number,
): number {
  let lowest = Infinity;
  for (const [, controllers, path] of systemFile(root, 'proc/self/cgroup').matchAll(
    /^\d+:([^:]*):(\/.*)$/gm,
  )) {
    const isV2 = controllers === '';
    if (!isV2 && !controllers.split(',').includes(controller)) continue;
    for (let group = path; ; group = dirname(group)) {
      const limit = limitOf((file) => systemFile(root, 'sys/fs/cgroup', isV2 ? '' : controller, group, file));
      if (limit > 0) lowest = Math.min(lowest, limit);
      if (group === '/') break;
    }
  }
  return lowest;
}

/** Returns '' on systems without the file. */
export function systemFile(...path: string[]): string {
  try {
    return readFileSync(join(...path), 'utf8');
  } catch {
    return '';
  }
}
