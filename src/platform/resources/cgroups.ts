/**
 * Reads the limits of this process's control groups, v1 or v2. A limit that is not set is Infinity.
 * Each `root` is the folder that contains `proc` and `sys`.
 */
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';

/** Returns the content of one of a group's files, or '' if it has no such file. */
type Group = (file: string) => string;

/** In cores, which may be a fraction. */
export function cpuQuota(root: string): number {
  return lowest(groupsOf(root, 'cpu'), (read) => {
    const both = read('cpu.max') || `${read('cpu.cfs_quota_us')} ${read('cpu.cfs_period_us')}`;
    const [quota, period] = both.split(' ').map(Number);
    return quota / period;
  });
}

export function tasksMax(): number {
  return lowest(groupsOf('/', 'pids'), (read) => Number(read('pids.max')));
}

export interface GroupMemory {
  /** Above this, the kernel kills a process. */
  readonly maxBytes: number;
  /** Above this, cgroup v2 throttles the process, which without swap nearly stops it. */
  readonly highBytes: number;
  /** The soft limits of cgroup v1. They bound nothing while the machine has free memory. */
  readonly reservations: readonly number[];
}

/** @throws Error if no file descriptor is free */
export function groupMemory(root = '/'): GroupMemory {
  const groups = groupsOf(root, 'memory');
  const own = groups.find((read) => read('memory.limit_in_bytes') !== '');
  // In v1, this also covers the ancestors that a container can't see, such as the group of an ECS task.
  const inherited = Number(/^hierarchical_memory_limit (\d+)/m.exec(own?.('memory.stat') ?? '')?.[1]);
  // Older kernels can exempt the children of a v1 group from its limit.
  const limiting = groups.filter((read) => read === own || read('memory.use_hierarchy').trim() !== '0');
  const visible = lowest(limiting, (read) => Number(read('memory.max') || read('memory.limit_in_bytes')));
  return {
    maxBytes: Math.min(visible, inherited || Infinity),
    highBytes: lowest(groups, (read) => Number(read('memory.high'))),
    reservations: groups.map((read) => Number(read('memory.soft_limit_in_bytes'))).filter(Boolean),
  };
}

function lowest(groups: readonly Group[], limitOf: (group: Group) => number): number {
  return Math.min(...groups.map(limitOf).filter((limit) => limit > 0));
}

/** Returns the process's own group, and then its visible ancestors, whose limits apply to it too. */
function groupsOf(root: string, controller: string): Group[] {
  const groups: Group[] = [];
  const mounts = groupFile(root, 'proc/self/mountinfo');
  for (const [, controllers, path] of groupFile(root, 'proc/self/cgroup').matchAll(
    /^\d+:([^:]*):(\/.*)$/gm,
  )) {
    const isV2 = controllers === '';
    if (!isV2 && !controllers.split(',').includes(controller)) continue;
    for (const [point, top] of mountsOf(mounts, isV2 ? undefined : controller)) {
      const below = posix.relative(top, path);
      // The group is outside the mounted part of the hierarchy, or outside the cgroup namespace.
      if ([below, path].some((one) => one.split('/').includes('..'))) continue;
      for (let group = `/${below}`; ; group = posix.dirname(group)) {
        groups.push((file) => groupFile(root, point, group, file));
        if (group === '/') break;
      }
    }
  }
  return groups;
}

/**
 * Returns where a hierarchy is mounted, and which of its groups is at the top there. A container without a cgroup
 * namespace has its own group at the top.
 * @param controller undefined for v2
 */
function mountsOf(mountInfo: string, controller: string | undefined): Map<string, string> {
  const mounts = new Map<string, string>();
  for (const [, top, point, version, options] of mountInfo.matchAll(
    /^\S+ \S+ \S+ (\S+) (\S+) .* - cgroup(2?) \S+ (\S+)$/gm,
  )) {
    const isIt = controller === undefined ? version === '2' : options.split(',').includes(controller);
    if (isIt) mounts.set(unescapePath(point), unescapePath(top));
  }
  // Sandboxes may provide the files at the usual location without mounting a hierarchy there.
  const usual = posix.join('/sys/fs/cgroup', controller ?? '');
  return mounts.has(usual) ? mounts : mounts.set(usual, '/');
}

/** The kernel writes spaces and backslashes in octal. The latter are common in the names of systemd's units. */
function unescapePath(path: string): string {
  return path.replaceAll(/\\([0-7]{3})/g, (_, code: string) => String.fromCodePoint(parseInt(code, 8)));
}

/** @throws Error if no file descriptor is free, which must not pass for the absence of a limit */
function groupFile(...path: string[]): string {
  try {
    return readFileSync(join(...path), 'utf8');
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'EMFILE' || code === 'ENFILE') throw error;
    return '';
  }
}

/** Returns '' if the file can't be read. */
export function systemFile(...path: string[]): string {
  try {
    return groupFile(...path);
  } catch {
    return '';
  }
}
