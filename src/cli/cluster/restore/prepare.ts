/** `holdfast cluster restore prepare`: stops Holdfast and bars its start. It changes no data. */
import { chownSync, existsSync, mkdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { usedClusterIds } from '../../../storage/expected-cluster.ts';
import { isSharedShard } from '../../../storage/engines.ts';
import { shellLine } from '../../dev/processes.ts';
import { CommandError, Exit } from '../../exit.ts';
import { type Manifest, readVerified } from '../../maintenance/manifest.ts';
import { FILES, installed, SHARD } from '../machine-files.ts';
import { checkEtcdutl, mustRun, provideUser, run } from '../system.ts';
import { UNITS } from '../units.ts';
import { lastAttemptOf, readProgress, RESTORE_UNIT, tokenOf, writeProgress } from './progress.ts';
import { findRunning, otherCluster, readReplaced } from './replaced-data.ts';
import { openSite, OTHER_SETUPS, type Site } from './site.ts';

export interface PrepareFlags {
  /** In ms. */
  readonly longestTtl?: number;
  readonly acceptTwoHolders?: boolean;
  readonly replaceCluster?: boolean;
  readonly attempt?: number;
}

/** Returns what it has done. @throws CommandError, ConfigError */
export async function prepare(dir: string, flags: PrepareFlags): Promise<string> {
  const { longestTtl, acceptTwoHolders = false, replaceCluster = false, attempt = 1 } = flags;
  if (longestTtl === undefined && !acceptTwoHolders)
    throw new CommandError(Exit.usage, 'pass --longest-ttl, with the longest TTL that any client uses');
  const backup = resolve(dir);
  const site = await openSite();
  if (site.isMember) checkEtcdutl();
  const manifest = await readVerified(backup);
  await checkBackup(site, manifest, replaceCluster);
  const token = tokenOf(manifest, attempt);
  const lastAttempt = lastAttemptOf(manifest);
  // Under the same token, a member with the data of the earlier restore could join.
  if (attempt <= lastAttempt && readProgress()?.token !== token)
    throw new CommandError(
      Exit.dataError,
      `this machine has restored this backup before. To restore it again, run prepare with --attempt ${lastAttempt + 1} on every machine`,
    );

  // The unit would lift the bar. This fails if it was never enabled.
  run('systemctl', ['stop', RESTORE_UNIT]);
  const earlier = readProgress();
  const progress = await writeProgress({
    phase: earlier?.token === token ? earlier.phase : 'prepared',
    token,
    backup,
    cluster: manifest.cluster,
    replacesCluster: replaceCluster,
    waiting: { ...(longestTtl !== undefined && { longestTtl }), acceptTwoHolders },
    evidence: 'pending',
  });
  // systemd may still have the unit of a release before 0.15.0, which doesn't know the bar.
  mustRun('systemctl', ['daemon-reload']);
  mustRun('systemctl', ['stop', UNITS.holdfast]);
  provideDataFolder(site.targets.data);

  const running = await findRunning(site);
  const reading =
    running === undefined
      ? await readReplaced(site, progress, site.members)
      : ({ evidence: 'pending', running } as const);
  await writeProgress({ ...progress, evidence: reading.evidence });
  const stopped = `Stopped Holdfast on ${site.name}. It won't start before the restore is accepted, also after a reboot.`;
  const load = `run on every machine:\n  sudo holdfast cluster restore load ${shellLine([backup])}`;
  if (reading.evidence === 'pending')
    return `${stopped}\n${reading.running}. Run this command on the other machines. Then ${load}`;
  for (const warning of reading.warnings) process.stderr.write(`warning: ${warning}\n`);
  const checked =
    reading.evidence === 'recorded'
      ? '\nNo process is left. Checked and recorded the data that is replaced.'
      : '';
  return `${stopped}${checked}\nOnce every machine is prepared, ${load}`;
}

async function checkBackup(
  { targets }: Site,
  { cluster, shards }: Manifest,
  mayReplace: boolean,
): Promise<void> {
  if (shards.length > 1 || shards[0].name !== SHARD || !isSharedShard(shards[0])) {
    const found = shards.map(({ name, engine }) => `${name} (${engine})`).join(', ');
    throw new CommandError(
      Exit.dataError,
      `the backup has the shards ${found}, but this command loads only the etcd shard ${SHARD}. ${OTHER_SETUPS}`,
    );
  }
  const used = await usedClusterIds(targets.data);
  if (used.length > 0 && !used.includes(cluster) && !mayReplace) throw otherCluster(cluster, used[0]);
  if (cluster !== (targets.clusterId ?? cluster))
    throw new CommandError(
      Exit.dataError,
      `the backup is of cluster ${cluster}, but HOLDFAST_CLUSTER_ID is ${targets.clusterId}. Change it in ${installed(FILES.holdfastEnv)} first`,
    );
}

/** After the loss of a disk, root would otherwise own the folder and what it records there. */
function provideDataFolder(path: string): void {
  if (existsSync(path)) return;
  const { uid, gid } = provideUser();
  mkdirSync(path, { recursive: true, mode: 0o700 });
  chownSync(path, uid, gid);
}
