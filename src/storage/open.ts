/** Opens the store of a shard with the engine that its settings name. */
import { join } from 'node:path';
import type { ShardSettings } from '../platform/config/shards.ts';
import { engineOf } from './engines.ts';
import type { ShardStore } from './store.ts';

/** Succeeds even if a shared store is down: the store's calls fail instead. */
export function openStore(shard: ShardSettings, dataFolder: string): ShardStore {
  return engineOf(shard).open(shard, join(dataFolder, shard.name));
}
