/**
 * `holdfast shards backup DIR`. The folder gets:
 *
 *   NAME.db          an etcd shard, as `etcdutl snapshot restore` reads it
 *   NAME/data.mdb    an embedded shard, halted, so that it grants nothing before an operator accepts it
 *   manifest.json    the cluster, the time, and the revision and checksum of each shard
 *   SHA256SUMS       for `sha256sum -c`; written last, so a folder without it is incomplete
 *   UNFINISHED       exists only while the command runs
 */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdir, open, readdir, rm, rmdir, stat, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { VERSION } from '../../platform/version.ts';
import { isSharedShard } from '../../storage/engines.ts';
import { maintenanceOf } from '../../storage/maintenance/engines.ts';
import type { Copier } from '../../storage/maintenance/maintenance.ts';
import { openStore } from '../../storage/open.ts';
import { causeOf, formatMib } from '../../storage/outage.ts';
import { haltShard } from '../../storage/slots/halt.ts';
import { HALTED_KEY } from '../../storage/slots/records.ts';
import type { ShardStore } from '../../storage/store.ts';
import { writeJson } from '../client/output.ts';
import { CommandError, Exit } from '../exit.ts';
import {
  chosen,
  type MaintenanceFlags,
  memberNames,
  type Membership,
  readMembership,
  readTargets,
  unlisted,
} from './targets.ts';

const MANIFEST = 'manifest.json';
const SUMS = 'SHA256SUMS';
const UNFINISHED = 'UNFINISHED';
/** A backup contains lock tokens and the cluster's secret. */
const PRIVATE_FILE = { flag: 'wx', mode: 0o600 } as const;

interface Copy extends Membership {
  readonly shard: ShardSettings;
  /** Relative to the backup's folder. Undefined if the shard has no data. */
  readonly file?: string;
  /** The copy has all commits up to this revision. */
  readonly revision?: number;
}

interface Manifest {
  readonly version: string;
  readonly cluster: string;
  readonly time: string;
  readonly shards: readonly {
    readonly name: string;
    readonly engine: ShardSettings['engine'];
    readonly file: string;
    readonly revision: number;
    readonly bytes: number;
    readonly sha256: string;
  }[];
}

/** @throws ConfigError, CommandError */
export async function backup(dir: string, flags: MaintenanceFlags): Promise<void> {
  const { shards, data } = readTargets(flags);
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
    checkComplete(copies, data, flags.shard === undefined);
    manifest = await writer.finish(copies, time);
  } catch (error) {
    await writer.discard(isNew);
    throw error;
  } finally {
    writer.close();
  }
  if (flags.json) return writeJson({ folder, ...manifest });
  for (const { name, file, revision, bytes } of manifest.shards)
    process.stdout.write(`${name}: ${file}, ${formatMib(bytes)}, revision ${revision}\n`);
  process.stdout.write(
    `The backup in ${folder} is complete. To restore it, see docs/operating/backups.md.\n`,
  );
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
function checkComplete(copies: readonly Copy[], data: string, needsAll: boolean): void {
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
    if (cluster!.id !== found[0].cluster!.id)
      reject(`shards ${found[0].shard.name} and ${shard.name} belong to different clusters`);
  }
  const missing = memberNames(found).filter((name) => !found.some(({ shard }) => shard.name === name));
  if (needsAll && missing.length > 0) {
    reject(
      `shard ${missing.join(', ')} belongs to the cluster, but is empty or not in the shards file. ` +
        'Correct --shards or --data, or copy single shards with --shard',
    );
  }
}

class BackupWriter {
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
    if (copier.withCopy !== undefined)
      return (await copier.copy(shard))
        ? { shard, file, ...(await copier.withCopy(shard, haltCopy)) }
        : empty;
    // The copy can't be read here, so the shard itself is read first. The copy is then at least as new.
    const store = openStore(shard, this.data);
    try {
      const membership = await readMembership(store);
      if (membership.cluster === undefined) return { shard, ...membership };
      const { revision } = await store.status();
      return (await copier.copy(shard)) ? { shard, ...membership, file, revision } : empty;
    } finally {
      await store.close();
    }
  }

  /** Makes the copies durable, and writes the manifest and the checksums. */
  async finish(copies: readonly Copy[], time: string): Promise<Manifest> {
    const found = copies.filter(({ cluster }) => cluster !== undefined);
    const shards: Manifest['shards'][number][] = [];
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
    const manifest = { version: VERSION, cluster: found[0].cluster!.id, time, shards };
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

/** Halts a copy, and returns what it contains. */
async function haltCopy(store: ShardStore): Promise<Membership & { readonly revision: number }> {
  const { revision } = await store.status();
  // An earlier halt may have been accepted already, and would end by itself.
  await store.txn({ compares: [], changes: [{ delete: HALTED_KEY }] });
  await haltShard(store, 'its data comes from holdfast shards backup');
  return { ...(await readMembership(store)), revision };
}

/** Flushes a file, and its folder where the file system can do that. */
async function flush(path: string): Promise<void> {
  const sync = async (name: string): Promise<void> => {
    const handle = await open(name, 'r');
    await handle.sync().finally(() => handle.close());
  };
  await sync(path);
  await sync(dirname(path)).catch(() => undefined);
}

async function checksumOf(path: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(path)) hash.update(chunk as Buffer);
  return hash.digest('hex');
}
