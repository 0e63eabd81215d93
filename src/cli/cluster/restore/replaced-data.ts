/** What a restore checks before etcd's data is replaced: that no process uses it, and what it shows about locks. */
import { CommandError, Exit } from '../../exit.ts';
import { SHARD } from '../machine-files.ts';
import { type Machine, PORTS } from '../machines.ts';
import { isListening } from '../units.ts';
import type { Progress } from './progress.ts';
import { namesOf, shardOn, type Site } from './site.ts';

export type Reading =
  | { readonly evidence: 'recorded' | 'none'; readonly warnings: readonly string[] }
  | { readonly evidence: 'pending'; readonly running: string };

export function otherCluster(backup: string, own: string): CommandError {
  return new CommandError(
    Exit.dataError,
    `the backup is of cluster ${backup}, but this machine belongs to cluster ${own}. To give that one up, run prepare with --replace-cluster on every machine`,
  );
}

/** Returns a sentence if Holdfast runs beside another member. etcd can't tell that without a quorum. */
export async function findRunning({ name, members }: Site): Promise<string | undefined> {
  const others = members.filter((one) => one.name !== name);
  const listens = await Promise.all(others.map(({ host }) => isListening({ host, port: PORTS.holdfast })));
  const running = others.filter((_, i) => listens[i]);
  return running.length === 0 ? undefined : `Holdfast still runs on ${namesOf(running)}`;
}

/**
 * Records the evidence in this machine's data folder, unless etcd shows a running process.
 *
 * @param members those that are asked for the data
 * @throws CommandError if --longest-ttl is too short, or the data is another cluster's
 */
export async function readReplaced(
  site: Site,
  progress: Progress,
  members: readonly Machine[],
): Promise<Reading> {
  const { prepareRestore, StillRunning } = await import('../../maintenance/admin.ts');
  const shards = site.targets.shards.map((shard) => (shard.name === SHARD ? shardOn(site, members) : shard));
  try {
    const prepared = await prepareRestore(progress.backup, { ...site.targets, shards }, progress.waiting);
    const [{ state, cluster }] = prepared.shards;
    if (state === 'foreign' && !progress.replacesCluster) throw otherCluster(progress.cluster, cluster!);
    const isRecorded = prepared.evidence !== undefined || state === 'replaced' || state === 'foreign';
    return { evidence: isRecorded ? 'recorded' : 'none', warnings: prepared.warnings };
  } catch (error) {
    if (error instanceof StillRunning)
      return { evidence: 'pending', running: error.message.replace(/: stop .*/, '') };
    throw error;
  }
}
