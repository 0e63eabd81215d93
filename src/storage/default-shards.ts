/** Chooses the embedded shards of a process or command that has no shards file. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ConfigError } from '../platform/config/error.ts';
import type { Settings } from '../platform/config/settings.ts';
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

/**
 * Settings for peers mean that `--shards` was forgotten, as on a machine that was rebuilt. A new cluster would grant
 * the locks of the real one a second time.
 * @throws ConfigError
 */
export function defaultShardsOfServer({ data, role, clusterKey, advertise }: Settings): ShardsFile {
  const isNew = !existsSync(join(data, 's0')) && !hasUsedLocalShard(data, 's0');
  if (role === 'gateway' || !isNew || (clusterKey ?? advertise) === undefined) return defaultShardsIn(data);
  const setting = clusterKey === undefined ? '--advertise' : '--cluster-key';
  throw new ConfigError(
    `${setting} is set, but --shards is not, so this process would start a cluster of its own. ` +
      `Pass the cluster's shards file with --shards or, for a single server, remove ${setting}`,
  );
}
