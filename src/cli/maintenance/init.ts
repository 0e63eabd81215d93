/** `holdfast shards init`: creates the cluster on empty etcd shards, for processes that have `--join-only`. */
import { joinCluster } from '../../cluster/admin/open-shards.ts';
import { ConfigError } from '../../platform/config/error.ts';
import { checkRegion } from '../../platform/config/places.ts';
import { readSettings } from '../../platform/config/settings.ts';
import { readShardsFile } from '../../platform/config/shards.ts';
import { SILENT_LOG } from '../../platform/log.ts';
import { isSharedShard } from '../../storage/engines.ts';
import { openStore } from '../../storage/open.ts';
import { causeOf } from '../../storage/outage.ts';
import { ClusterMismatch, ClusterUnreachable } from '../../storage/slots/bootstrap.ts';
import { writeJson } from '../client/output.ts';
import { CommandError, Exit } from '../exit.ts';
import { ClusterConfigMap } from './config-map.ts';
import type { MaintenanceFlags } from './targets.ts';

export interface InitFlags extends MaintenanceFlags {
  readonly region?: string;
  readonly configMap?: string;
  readonly serviceAccount: string;
}

const SETTINGS = ['shards', 'data', 'cluster-id', 'region', 'allow-rollback'];

/** A cluster that exists stays as it is. @throws ConfigError, CommandError */
export async function init(flags: InitFlags): Promise<void> {
  const { shards, config, region, json, configMap, serviceAccount } = flags;
  const settings = readSettings({ shards, config, region }, process.env, SETTINGS);
  const file = settings.shards === undefined ? undefined : readShardsFile(settings.shards, settings.region);
  if (file === undefined || !file.shards.every(isSharedShard))
    throw new CommandError(
      Exit.usage,
      'this command needs --shards with etcd shards; a server creates embedded ones',
    );
  checkRegion(settings.region, file.places);
  const record = configMap === undefined ? undefined : new ClusterConfigMap(configMap, serviceAccount);
  const joinOnly = (await record?.exists()) ?? false;
  await record?.checkWritable();
  const stores = file.shards.map((shard) => openStore(shard, settings.data));
  try {
    const { cluster } = await joinCluster(stores, file, { ...settings, joinOnly }, SILENT_LOG);
    await record?.record(cluster.id);
    if (json) writeJson({ cluster: cluster.id });
    else process.stdout.write(`the shards have cluster ${cluster.id}\n`);
  } catch (error) {
    if (error instanceof ClusterMismatch) throw new ConfigError(error.message);
    if (!(error instanceof ClusterUnreachable)) throw error;
    if (joinOnly && [...error.failures.values()].some(({ reason }) => reason === 'no_cluster'))
      throw new ConfigError(
        `the shards are empty, but the ConfigMap ${configMap} shows that they had a cluster. A new one could grant ` +
          'held locks again. Either bring the data back, or stop all clients and delete that ConfigMap ' +
          '(docs/operating/recovery.md, "All shards are empty")',
      );
    const causes = [...error.failures].map(([name, failure]) => `shard ${name}: ${causeOf(failure)}`);
    throw new CommandError(Exit.unavailable, causes.join('; '));
  } finally {
    await Promise.all(stores.map((store) => store.close()));
  }
}
