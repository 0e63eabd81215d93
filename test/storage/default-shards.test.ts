import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { ShardSettings } from '../../src/platform/config/shards.ts';
import { defaultShardsIn } from '../../src/storage/default-shards.ts';
import { recordCluster } from '../../src/storage/expected-cluster.ts';
import { useFolder } from '../folder.ts';
import { prepareTwoShards } from '../two-shards.ts';

const folder = useFolder();
const namesIn = (data: string): string[] =>
  defaultShardsIn(join(folder, data)).shards.map(({ name }) => name);

function record(data: string, engines: ShardSettings['engine'][]): Promise<void> {
  const shards = engines.map((engine, i) => ({ name: `s${i}`, engine, endpoints: [], weight: 1 }));
  return recordCluster('ab', shards, join(folder, data));
}

it('a new data folder gets one shard, and keeps it', async () => {
  expect(namesIn('new')).toEqual(['s0']);
  await record('new', ['embedded']);
  expect(namesIn('new')).toEqual(['s0']);
});

it('a folder with a second shard keeps both', () => {
  prepareTwoShards(join(folder, 'old'));
  expect(namesIn('old')).toEqual(['s0', 's1']);
});

it('a deleted second shard is still expected, unless it was in etcd', async () => {
  await record('lost', ['embedded', 'embedded']);
  expect(namesIn('lost')).toEqual(['s0', 's1']);
  await record('mixed', ['embedded', 'etcd']);
  expect(namesIn('mixed')).toEqual(['s0']);
});
