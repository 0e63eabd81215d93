/** The memory limit in mock control groups, laid out as the kernel's admin guide describes them. */
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { MemoryLimitWatcher, systemMemoryBytes } from '../../src/platform/resources/memory-limit.ts';
import { useFolder } from '../folder.ts';

const MIB = 2 ** 20;
const NO_V1_LIMIT = '9223372036854771712\n';
const V1 = 'sys/fs/cgroup/memory';
const V2 = 'sys/fs/cgroup';

const folder = useFolder();
const mib = (count: number): string => `${count * MIB}\n`;
const mount = (top: string, point: string, type: string): string =>
  `40 36 0:36 ${top} ${point} rw,relatime shared:9 - ${type}\n`;

/** What is tested, the files, what Node reports, and the limit. The last two are in MiB. */
const CASES: [string, Record<string, string>, number, number][] = [
  ['a system without control groups', {}, 0, Infinity],
  ['a limit that only Node knows', {}, 300, 300],
  [
    'v1 with a reservation',
    {
      'proc/self/cgroup': '4:memory:/box\n0::/\n',
      [`${V1}/box/memory.limit_in_bytes`]: mib(400),
      [`${V1}/box/memory.soft_limit_in_bytes`]: mib(128),
    },
    128,
    400,
  ],
  [
    'v1 with only a reservation, at the top of a container',
    {
      'proc/self/cgroup': '4:memory:/docker/1f\n',
      [`${V1}/memory.limit_in_bytes`]: NO_V1_LIMIT,
      [`${V1}/memory.soft_limit_in_bytes`]: mib(128),
    },
    128,
    Infinity,
  ],
  [
    'v1 with a limit on an ancestor that the container cannot see',
    {
      'proc/self/cgroup': '4:memory:/ecs/task/1f\n',
      'proc/self/mountinfo': mount('/ecs/task/1f', `/${V1}`, 'cgroup cgroup rw,memory'),
      [`${V1}/memory.limit_in_bytes`]: NO_V1_LIMIT,
      [`${V1}/memory.stat`]: `rss 4096\nhierarchical_memory_limit ${mib(400)}hierarchical_memsw_limit ${mib(800)}`,
    },
    0,
    400,
  ],
  [
    'v1 with an ancestor that does not limit its children',
    {
      'proc/self/cgroup': '4:memory:/a/b\n',
      [`${V1}/a/memory.limit_in_bytes`]: mib(100),
      [`${V1}/a/memory.use_hierarchy`]: '0\n',
      [`${V1}/a/b/memory.limit_in_bytes`]: mib(400),
      [`${V1}/a/b/memory.use_hierarchy`]: '0\n',
    },
    400,
    400,
  ],
  [
    'v1 with a service inside a container, and two controllers in one mount',
    {
      'proc/self/cgroup': '4:blkio,memory:/lxc\\x2d1/holdfast.service\n',
      'proc/self/mountinfo': mount('/lxc\\134x2d1', '/groups/io\\040memory', 'cgroup none rw,blkio,memory'),
      'groups/io memory/memory.limit_in_bytes': mib(400),
      'groups/io memory/holdfast.service/memory.limit_in_bytes': mib(300),
    },
    0,
    300,
  ],
  [
    'v2 with protections',
    {
      'proc/self/cgroup': '0::/\n',
      [`${V2}/memory.min`]: mib(64),
      [`${V2}/memory.low`]: mib(128),
      [`${V2}/memory.high`]: 'max\n',
      [`${V2}/memory.max`]: mib(400),
    },
    400,
    400,
  ],
  [
    'v2 with an ancestor that throttles',
    {
      'proc/self/cgroup': '0::/a.slice/b.service\n',
      [`${V2}/a.slice/memory.high`]: mib(300),
      [`${V2}/a.slice/b.service/memory.high`]: 'max\n',
      [`${V2}/a.slice/b.service/memory.max`]: mib(400),
    },
    400,
    300,
  ],
  [
    'v2 beside v1',
    {
      'proc/self/cgroup': '1:cpu:/\n0::/box\n',
      'proc/self/mountinfo': mount('/', `/${V2}/unified`, 'cgroup2 cgroup2 rw'),
      [`${V2}/unified/box/memory.max`]: mib(400),
    },
    0,
    400,
  ],
  [
    'v2 with a group outside the namespace',
    { 'proc/self/cgroup': '0::/../other\n', [`${V2}/memory.max`]: mib(100) },
    0,
    Infinity,
  ],
];

it.for(CASES)('reads %s', ([, files, constrainedMib, limitMib]) => {
  const root = mkdtempSync(join(folder, 'root-'));
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), content);
  }
  const constrained = vi.spyOn(process, 'constrainedMemory').mockReturnValue(constrainedMib * MIB);
  const bytes = systemMemoryBytes(root);
  constrained.mockRestore();
  expect(bytes).toBe(Math.min(totalmem(), limitMib * MIB));
});

it.each([
  [undefined, [64 * MIB]],
  [32 * MIB, []],
])('follows a resized container, unless the limit is set: %s', (fixedBytes, expected) => {
  const timers: (() => void)[] = [];
  const clock = {
    now: () => 0,
    wallMs: () => 0,
    after: (_: number, run: () => void) => (timers.push(run), { cancel() {} }),
  };
  const constrained = vi.spyOn(process, 'constrainedMemory').mockReturnValue(32 * MIB);
  const changes: number[] = [];
  new MemoryLimitWatcher(fixedBytes, clock, { info() {}, debug() {} }).start((bytes) => changes.push(bytes));
  for (const limitMib of [32, 64, 64]) {
    constrained.mockReturnValue(limitMib * MIB);
    timers.shift()?.();
  }
  constrained.mockRestore();
  expect(changes).toEqual(expected);
});
