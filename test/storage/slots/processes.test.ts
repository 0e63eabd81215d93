import { expect, test } from 'vitest';
import type { ShardSettings } from '../../../src/platform/config/shards.ts';
import { gatewaysWithout, usageShards } from '../../../src/storage/slots/processes/gateway-reach.ts';
import { checkLayout, type Layout } from '../../../src/storage/slots/processes/layout.ts';
import type { RunningProcess } from '../../../src/storage/slots/processes/running.ts';

const shardOf = (name: string, place?: string): ShardSettings => ({
  ...{ name, engine: 'etcd', endpoints: [], weight: 1 },
  ...(place && { place: { name: place, regions: [place] } }),
});

/** Returns the shards that a gateway lacks under plan 2. @param records by shard: the plan in its record there */
function lacking(records: Record<string, number>): string[] {
  const names = ['a', 'b', 'c'];
  const gateways = new Map(
    Object.entries(records).map(([shard, plan]) => [shard, [{ id: 'g', plan } as RunningProcess]]),
  );
  const plan = { version: 2, shards: names.map((name) => shardOf(name)) };
  return names.filter((name) => gatewaysWithout(name, gateways, plan).length > 0);
}

test('a gateway reaches the shards in which it has recorded the current plan', () => {
  expect(lacking({ a: 2, b: 1 })).toEqual(['b', 'c']);
  expect(lacking({ a: 2, b: 2, c: 3 })).toEqual([]);
});

test('the usage is in the first two shards of each place, whatever the order of the file', () => {
  const shards = [shardOf('d', 'east'), shardOf('c', 'west'), shardOf('b', 'west'), shardOf('a', 'west')];
  expect(usageShards(shards).map(({ name }) => name)).toEqual(['a', 'b', 'd']);
});

test('a layout stays valid only if places are appended', () => {
  const layoutOf = (names: string, slots = 4_096): Layout => ({
    id: 'cluster',
    places: Array.from(names, (name) => ({ name, slots, birth: [], born: true })),
  });
  const own = layoutOf('ab');
  for (const stored of [own, layoutOf('a'), layoutOf('abc')]) checkLayout(own, stored);
  for (const stored of [layoutOf('ac'), layoutOf('ab', 256), { id: own.id }, { ...own, id: 'other' }]) {
    expect(() => checkLayout(own, stored)).toThrow(/changed|replaced/);
    expect(() => checkLayout(stored, own)).toThrow(/changed|replaced/);
  }
});
