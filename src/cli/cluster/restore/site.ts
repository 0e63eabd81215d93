/** The machine on which a step of a restore runs. */
import { existsSync } from 'node:fs';
import type { ShardSettings } from '../../../platform/config/shards.ts';
import { isSharedShard } from '../../../storage/engines.ts';
import { CommandError, Exit } from '../../exit.ts';
import { readTargets, type Targets } from '../../maintenance/targets.ts';
import { FILES, installed, SETTINGS_FOLDER, SHARD } from '../machine-files.ts';
import { type Identity, identityOf } from '../machine-folder.ts';
import { type Machine, urlOf } from '../machines.ts';
import { useServiceSettings } from '../service.ts';

export interface Site extends Identity {
  /** They include the shard SHARD, on etcd. */
  readonly targets: Targets;
}

export const OTHER_SETUPS = 'Use holdfast shards restore: see docs/operating/backups.md';

/** @throws CommandError, ConfigError */
export async function openSite(): Promise<Site> {
  await useServiceSettings();
  const targets = readTargets({});
  const hasShard = targets.shards.some((shard) => shard.name === SHARD && isSharedShard(shard));
  if (!hasShard || !existsSync(installed(FILES.etcdCa)))
    throw new CommandError(Exit.usage, `holdfast cluster has not set up this machine. ${OTHER_SETUPS}`);
  return { ...identityOf(SETTINGS_FOLDER), targets };
}

/** Returns the shard as only these members have it. During a restore, the others may have other data. */
export function shardOn({ targets }: Site, members: readonly Machine[]): ShardSettings {
  const shard = targets.shards.find(({ name }) => name === SHARD)!;
  return { ...shard, endpoints: members.map((member) => urlOf(member, 'etcd')) };
}

export const namesOf = (machines: readonly Pick<Machine, 'name'>[]): string =>
  machines.map(({ name }) => name).join(', ');
