/** Chooses the embedded shards of a process or command that has no shards file. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { defaultShards, type ShardsFile } from '../platform/config/shards.ts';
import { hasUsedLocalShard } from './expected-cluster.ts';

/**
 * A new data folder gets one shard, because two would halve each commit's batch. Versions up to 0.10.0 created
 * `s0` and `s1`, and such a folder keeps both. It does so even if `s1` was deleted, so that the loss is reported.
 */
export function defaultShardsIn(dataFolder: string): ShardsFile {
  const hasSecond = existsSync(join(dataFolder, 's1')) || hasUsedLocalShard(dataFolder, 's1');
  return defaultShards(hasSecond ? 2 : 1);
}
