/**
 * `holdfast shards backup DIR`. The folder gets:
 *
 *   NAME.db          an etcd shard, as `etcdutl snapshot restore` reads it
 *   NAME/data.mdb    an embedded shard, halted, so that it grants nothing before an operator accepts it
 *   manifest.json    the cluster, the time, and the revision and checksum of each shard
 *   SHA256SUMS       for `sha256sum -c`; written last, so a folder without it is incomplete
 *   UNFINISHED       exists only while the command runs
 */
import { mkdir, readdir, rm, rmdir, stat, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { VERSION } from '../../platform/version.ts';
import { isSharedShard } from '../../storage/engines.ts';
import { maintenanceOf } from '../../storage/maintenance-engines.ts';
import type { Copier } from '../../storage/maintenance.ts';
import { openStore } from '../../storage/open.ts';
import { causeOf, formatMib } from '../../storage/outage.ts';
import { flush } from '../../storage/owned-files.ts';
import { haltRestored } from '../../storage/slots/halt.ts';
import {
  memberNames,
  type Membership,
  predecessorProblems,
  readMembership,
} from '../../storage/slots/membership.ts';
import { decodeHalted, HALTED_KEY } from '../../storage/slots/records.ts';
import type { ShardStore } from '../../storage/store.ts';
import { writeJson } from '../client/output.ts';
import { CommandError, Exit } from '../exit.ts';
import { checksumOf, type Manifest, MANIFEST, type SavedShard, SUMS, UNFINISHED } from './manifest.ts';
import { chosen, type MaintenanceFlags, readTargets, type Targets, unlisted } from './targets.ts';

/** A backup contains lock tokens and the cluster's secret. */
const PRIVATE_FILE = { flag: 'wx', mode: 0o600 } as const;

interface Copy extends Membership {
  readonly shard: ShardSettings;
  /** Relative to the backup's folder. Undefined if the shard has no data. */
  readonly file?: string;
  /** The copy has all commits up to this revision. */
  readonly revision?: number;
}

/** @throws ConfigError, CommandError */
export async function backup(dir: string, flags: MaintenanceFlags): Promise<void> {
  const targets = readTargets(flags);
  const { shards, data } = targets;
  const first = chosen(shards, flags.shard);
  if (dir === '') throw new CommandError(Exit.usage, 'the folder is ""; allowed: a new or empty folder');
  const folder = resolve(dir);
  const isNew = await createFolder(folder);
  const time = new Date().toISOString();
  const writer = new BackupWriter(folder, data);
  let manifest: Manifest;
  try {
    const copies = await writer.copyAll(first);
    if (flags.shard === undefined) copies.push(...(await writer.copyAll(unlisted(copies, shards))));
    checkComplete(copies, targets, flags.shard === undefined);
    manifest = await writer.finish(copies, time);
  } catch (error) {
    await writer.discard(isNew);
    throw error;
  } finally {
    writer.close();
  }
  const { warnings } = writer;
  if (flags.json) return writeJson({ folder, ...manifest, warnings });
  for (const { name, file, revision, bytes } of manifest.shards)
    process.stdout.write(`${name}: ${file}, ${formatMib(bytes)}, revision ${revision}\n`);
  for (const warning of warnings) process.stderr.write(`warning: ${warning}\n`);
  const state = warnings.length === 0 ? 'is complete' : 'was written with warnings';
  process.stdout.write(`The backup in ${folder} ${state}. To restore it, see docs/operating/backups.md.\n`);
}

/** Returns false if the folder existed. */
async function createFolder(folder: string): Promise<boolean> {
  const isNew = (await mkdir(folder, { recursive: true, mode: 0o700 })) !== undefined;
  const isEmpty = (await readdir(folder)).every((name) => name === 'lost+found');
  if (!isEmpty) throw new CommandError(Exit.usage, `${folder} is not empty; give each backup a new folder`);
  // Created exclusively, so that of two concurrent backups only one writes to the folder.
  await writeFile(join(folder, UNFINISHED), '', PRIVATE_FILE);
  return isNew;
}

/** Rejects copies from which the cluster could not be restored. */
function checkComplete(copies: readonly Copy[], { data, clusterId }: Targets, needsAll: boolean): void {
  const found = copies.filter(({ cluster }) => cluster !== undefined);
  if (found.length === 0) {
    const isLocal = !copies.some(({ shard }) => isSharedShard(shard));
    throw new CommandError(
      Exit.noInput,
      `${isLocal ? `${data} has` : 'the shards have'} no data to back up. ` +
        'Pass what holdfast serve gets: --shards FILE for etcd, --data FOLDER for embedded shards',
    );
  }
  const reject = (message: string): never => {
    throw new CommandError(Exit.dataError, `no backup was made: ${message}`);
  };
  for (const { shard, cluster } of found) {
    if (cluster!.shard !== shard.name) reject(`shard ${shard.name} has the data of shard ${cluster!.shard}`);
    if (!cluster!.born) reject(`shard ${shard.name} does not have all its slots yet`);
    if (cluster!.id !== (clusterId ?? cluster!.id))
      reject(`shard ${shard.name} belongs to cluster ${cluster!.id}, but the settings expect ${clusterId}`);
    if (cluster!.id !== found[0].cluster!.id)
      reject(`shards ${found[0].shard.name} and ${shard.name} belong to different clusters`);
  }
  for (const problem of predecessorProblems(found)) reject(problem);
  const missing = memberNames(found).filter((name) => !found.some(({ shard }) => shard.name === name));
  if (needsAll && missing.length > 0) {
    reject(
      `shard ${missing.join(', ')} belongs to the cluster, but is empty or not in the shards file. ` +
        'Correct --shards or --data, or copy single shards with --shard',
    );
  }
}

class BackupWriter {
  readonly warnings: string[] = [];
  private readonly folder: string;
  private readonly data: string;
  /** The names that this backup may have created in its folder. */
  private readonly created = [UNFINISHED];
  private readonly copiers = new Map<ShardSettings['engine'], Copier>();

  constructor(folder: string, data: string) {
    this.folder = folder;
    this.data = data;
  }

  /** Copies the shards concurrently, so that the copies are close in time. @throws CommandError */
  async copyAll(shards: readonly ShardSettings[]): Promise<Copy[]> {
    const results = await Promise.allSettled(shards.map((shard) => this.copy(shard)));
    const failures = results.flatMap((result, i) =>
      result.status === 'rejected' ? [`shard ${shards[i].name}: ${causeOf(result.reason)}`] : [],
    );
    if (failures.length > 0) {
      const cause = { code: 'shard_unavailable' };
      throw new CommandError(Exit.unavailable, `no backup was made: ${failures.join('; ')}`, { cause });
    }
    return results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
  }

  private async copy(shard: ShardSettings): Promise<Copy> {
    const copier = this.copiers.get(shard.engine) ?? maintenanceOf(shard).openCopier(this.data, this.folder);
    this.copiers.set(shard.engine, copier);
    const file = copier.fileOf(shard);
    this.created.push(file.split('/')[0]);
    const empty = { shard, cluster: undefined, plan: undefined };
    const warn = (warning: string): void => void this.warnings.push(`shard ${shard.name}: ${warning}`);
    if (copier.withCopy !== undefined) {
      if (!(await copier.copy(shard, 0, warn))) return empty;
      return copier.withCopy(shard, async (copy) => {
        const content = await inspect(copy, warn);
        await haltRestored(copy);
        return { shard, file, ...content };
      });
    }
    // The copy can't be read here, so the shard itself is read first. The copy is then at least as new.
    const store = openStore(shard, this.data);
    try {
      const content = await inspect(store, warn);
      if (content.cluster === undefined) return { shard, ...content };
      return (await copier.copy(shard, content.revision, warn)) ? { shard, file, ...content } : empty;
    } finally {
      await store.close();
    }
  }

  /** Makes the copies durable, and writes the manifest and the checksums. */
  async finish(copies: readonly Copy[], time: string): Promise<Manifest> {
    const found = copies.filter(({ cluster }) => cluster !== undefined);
    const shards: SavedShard[] = [];
    for (const { shard, file, revision } of found) {
      const path = join(this.folder, file!);
      await flush(path);
      const [bytes, sha256] = [(await stat(path)).size, await checksumOf(path)];
      shards.push({
        name: shard.name,
        engine: shard.engine,
        file: file!,
        revision: revision!,
        bytes,
        sha256,
      });
    }
    const local = found.every(({ shard }) => isSharedShard(shard)) ? undefined : await stat(this.data);
    const owner = local && { uid: local.uid, gid: local.gid };
    const manifest = { version: VERSION, cluster: found[0].cluster!.id, time, owner, shards };
    await this.write(MANIFEST, `${JSON.stringify(manifest, null, 2)}\n`);
    const files = [...shards, { file: MANIFEST, sha256: await checksumOf(join(this.folder, MANIFEST)) }];
    await this.write(SUMS, files.map(({ sha256, file }) => `${sha256}  ${file}\n`).join(''));
    await rm(join(this.folder, UNFINISHED));
    return manifest;
  }

  private async write(name: string, text: string): Promise<void> {
    const path = join(this.folder, name);
    this.created.push(name);
    await writeFile(path, text, PRIVATE_FILE);
    await flush(path);
  }

  /** Deletes an incomplete backup, so that nobody relies on it. */
  async discard(withFolder: boolean): Promise<void> {
    for (const name of this.created) await rm(join(this.folder, name), { recursive: true, force: true });
    // Fails if something else has been put there meanwhile.
    if (withFolder) await rmdir(this.folder).catch(() => undefined);
  }

  close(): void {
    for (const copier of this.copiers.values()) copier.close?.();
  }
}

/** The revision comes from a linearizable read, because a member's status may be outdated. */
async function inspect(
  store: ShardStore,
  warn: (warning: string) => void,
): Promise<Membership & { readonly revision: number }> {
  const { entries, revision } = await store.range(HALTED_KEY, `${HALTED_KEY}\0`, { limit: 1 });
  for (const { reason, waitMs, emptyWaitMs } of entries.map(({ value }) => decodeHalted(value)))
    if ((waitMs ?? emptyWaitMs) === undefined) warn(`it is halted, so it may lack granted locks: ${reason}`);
  return { ...(await readMembership(store)), revision };
}
