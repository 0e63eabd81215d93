/** What a gateway, or an owner with `--join-only`, requires of the shards before it starts. */
import { ConfigError } from '../../platform/config/error.ts';
import type { Settings } from '../../platform/config/settings.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { isSharedShard } from '../../storage/engines.ts';
import { ClusterUnreachable, readAll } from '../../storage/slots/bootstrap.ts';
import { ShardError, type ShardStore } from '../../storage/store.ts';

/** @throws ConfigError if a gateway could not reach all of these shards */
export function checkRole(role: Settings['role'], shards: readonly ShardSettings[]): void {
  const local = shards.find((shard) => !isSharedShard(shard));
  if (role !== 'gateway' || local === undefined) return;
  throw new ConfigError(
    `--role gateway needs etcd shards, but shard ${local.name} is embedded, which only one process can use: ` +
      'pass the shards file of a cluster on etcd with --shards',
  );
}

/**
 * Gateways and pods create no cluster and no place. They come and go without data, so they could not tell new shards
 * from shards that have lost everything.
 * @param stores the stores of this process's region
 * @throws ClusterUnreachable until each of their places exists
 */
export async function checkBootstrapped(
  stores: readonly ShardStore[],
  shards: readonly ShardSettings[],
): Promise<void> {
  if (!shards.every(isSharedShard)) throw new ConfigError(EMBEDDED);
  const { found, failures } = await readAll(stores);
  const placeOf = (store: ShardStore) => shards.find(({ name }) => name === store.name)!.place?.name;
  const existing = new Set(found.filter(({ record }) => record?.born).map(({ store }) => placeOf(store)));
  const missing = found.filter(({ store }) => !existing.has(placeOf(store)));
  if (missing.length === 0 && found.length > 0) return;
  for (const { store } of missing)
    failures.set(store.name, new ShardError('rejected', NO_CLUSTER, { reason: 'no_cluster' }));
  throw new ClusterUnreachable(failures);
}

const EMBEDDED =
  '--join-only needs etcd shards, because only the server creates embedded ones: use --cluster-id instead';
const NO_CLUSTER =
  'the shard has no cluster, and this process creates none. If the cluster is new, run holdfast shards init. ' +
  'Otherwise bring its data back (docs/operating/recovery.md, "All shards are empty")';
