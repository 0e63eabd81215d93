/**
 * `holdfast shards restore DIR`, which runs while the service is stopped. Its two halves also serve commands that
 * load the etcd snapshots in between: `prepareRestore` before that, and `acceptRestore` afterwards.
 */
import { resolve } from 'node:path';
import { ShardChanged } from '../../../cluster/admin/packed-writer.ts';
import { FolderInUse, FolderLockError } from '../../../storage/embedded/folder-lock.ts';
import { causeOf } from '../../../storage/outage.ts';
import { ClockTooFarAhead } from '../../../storage/slots/restore-mark.ts';
import { ShardError } from '../../../storage/store.ts';
import { writeJson } from '../../client/output.ts';
import { showDuration } from '../../client/text.ts';
import { CommandError, Exit } from '../../exit.ts';
import { readVerified } from '../manifest.ts';
import { chosen, type MaintenanceFlags, readTargets, type Targets } from '../targets.ts';
import { type Acceptance, type Preparation, Restorer, type Waiting } from './restorer.ts';

export interface RestoreFlags extends MaintenanceFlags, Waiting {}

type Options = Waiting & Pick<MaintenanceFlags, 'shard'>;

interface Backup {
  readonly folder: string;
  readonly cluster: string;
  readonly time: string;
}

export type Prepared = Backup & Preparation;
export type Restored = Backup & Acceptance;

/** @throws ConfigError, CommandError */
export async function restore(dir: string, flags: RestoreFlags): Promise<void> {
  const restored = await acceptRestore(dir, readTargets(flags), flags);
  if (flags.json) writeJson(restored);
  else reportRestore(restored);
}

/**
 * Records what the data in etcd shows, and checks the longest TTL against it. It changes no shard.
 * @throws StillRunning, ConfigError, CommandError
 */
export function prepareRestore(dir: string, targets: Targets, options: Options): Promise<Prepared> {
  return withRestorer(dir, targets, options, (restorer) => restorer.prepare(options));
}

/**
 * Restores the backup. If an etcd lacks its snapshot, it only does what `prepareRestore` does, and fails.
 * @throws StillRunning, ConfigError, CommandError
 */
export function acceptRestore(dir: string, targets: Targets, options: Options): Promise<Restored> {
  return withRestorer(dir, targets, options, (restorer) => restorer.run(options));
}

export function reportRestore(restored: Restored): void {
  const { time, shards, replaced, replacedReadAt, owner, waitMs, tokenFloor, warnings } = restored;
  const say = (line: string): void => void process.stdout.write(`${line}\n`);
  for (const shard of shards)
    say(`${shard.name}: ${shard.restored ? `restored to ${time}` : 'keeps its data'}, ${shard.slots} slots`);
  if (owner !== undefined) say(`The files belong to user ${owner}.`);
  if (replaced !== undefined) say(`The replaced data is kept in ${replaced}.`);
  if (replacedReadAt !== undefined)
    say(`The stored API keys and revocations include those that the replaced data had at ${replacedReadAt}.`);
  say(`Start Holdfast. It serves ${showDuration(waitMs)} later, with fencing tokens above ${tokenFloor}.`);
  for (const warning of warnings) process.stderr.write(`warning: ${warning}\n`);
}

async function withRestorer<Result>(
  dir: string,
  targets: Targets,
  { longestTtl, acceptTwoHolders, shard }: Options,
  work: (restorer: Restorer) => Promise<Result>,
): Promise<Backup & Result> {
  if (longestTtl === undefined && !acceptTwoHolders)
    throw new CommandError(Exit.usage, 'pass --longest-ttl, with the longest TTL that any client uses');
  const folder = resolve(dir);
  const manifest = await readVerified(folder);
  const { cluster, time } = manifest;
  if (cluster !== (targets.clusterId ?? cluster))
    throw new CommandError(
      Exit.dataError,
      `the backup is of cluster ${cluster}, but the settings expect cluster ${targets.clusterId}`,
    );
  const restorer = new Restorer(folder, { ...manifest, shards: chosen(manifest.shards, shard) }, targets);
  try {
    return { folder, cluster, time, ...(await work(restorer)) };
  } catch (error) {
    throw explained(error);
  } finally {
    await restorer.close();
  }
}

function explained(error: unknown): unknown {
  if (error instanceof FolderInUse)
    return new CommandError(Exit.unavailable, `stop the running process first: ${error.message}`);
  if (error instanceof FolderLockError || error instanceof ClockTooFarAhead)
    return new CommandError(Exit.unavailable, error.message);
  if (!(error instanceof ShardError || error instanceof ShardChanged)) return error;
  const message = `the restore is unfinished: ${causeOf(error)}. Run the command again`;
  return new CommandError(Exit.unavailable, message, { cause: { code: 'shard_unavailable' } });
}
