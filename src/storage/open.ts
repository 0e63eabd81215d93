/** Opens the store of a shard with the engine that its settings name. */
import { join } from 'node:path';
import type { ShardSettings } from '../platform/config/shards.ts';
import { openEmbeddedStore } from './embedded/store.ts';
import { openEtcdStore } from './etcd/store.ts';
import type { ShardStore } from './store.ts';

/** Opens a shard. If etcd is down, later calls fail, not this one. */
export function openStore(shard: ShardSettings, dataFolder: string): ShardStore {
  if (shard.engine === 'etcd') return openEtcdStore(shard);
  return openEmbeddedStore({ name: shard.name, folder: join(dataFolder, shard.name) });
}
