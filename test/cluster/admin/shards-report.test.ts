/** How many slots a process reports as yet to move. */
import { expect, test } from 'vitest';
import type { ShardList } from '../../../src/cluster/admin/shard-list.ts';
import { slotsToMoveOf } from '../../../src/cluster/admin/shards-report.ts';
import type { Routing } from '../../../src/cluster/routing/routing.ts';

/** All slots should be in s1. */
const LIST = {
  names: ['s0', 's1'],
  plan: {
    version: 1,
    shards: [
      { name: 's0', weight: 0 },
      { name: 's1', weight: 1 },
    ],
  },
} as unknown as ShardList;

test.each<[string, string | undefined, string | undefined, number]>([
  ['in its target', 's1', undefined, 0],
  ['elsewhere', 's0', undefined, 1],
  ['elsewhere while its target is down', 's0', 's1', 1],
  ['in transit', undefined, undefined, 1],
  ['unseen while another shard is down', undefined, 's0', 1],
  ['unseen while its target is down', undefined, 's1', 0],
])('a slot that is %s', (_, shard, down, expected) => {
  const routing = { map: { isShardDown: LIST.names.map((name) => name === down) } } as Routing;
  expect(slotsToMoveOf(LIST, routing, new Map([[0, shard]]))).toBe(expected);
});
