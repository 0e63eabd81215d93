/**
 * Puts the embedded shards of a backup into the data folder:
 *
 *   BACKUP/NAME ──copy──► DATA/restore.tmp/NAME ──rename──► DATA/NAME ──rename──► DATA/replaced.TIME/NAME
 *
 * The copies in a backup are halted, so a process that starts after an interruption grants nothing on them.
 * No shard has a dot in its name.
 */
import { existsSync, lstatSync, readdirSync, statSync } from 'node:fs';
import { chmod, copyFile, lchown, mkdir, realpath, rename, rm } from 'node:fs/promises';
import { dirname, join, sep } from 'node:path';
import { dataFileOf } from '../../../storage/embedded/data-file.ts';
import { type FolderLock, lockFolder } from '../../../storage/embedded/folder-lock.ts';
import { flush } from '../../../storage/owned-files.ts';
import { CommandError, Exit } from '../../exit.ts';
import { checksumOf, type Manifest, type SavedShard } from '../manifest.ts';

type Owner = NonNullable<Manifest['owner']>;

export class DataFolder {
  /** Has the copies until they are put in place. */
  readonly staging: string;
  private readonly path: string;
  private readonly lock: FolderLock;
  /** Undefined if the files stay with this process's user. */
  private readonly owner: Owner | undefined;
  private readonly staged: string[] = [];

  /** Locks the folder, and creates it if needed. @throws CommandError, FolderLockError */
  static async open(path: string, backup: string, manifest: Manifest): Promise<DataFolder> {
    const shards = manifest.shards.map(({ name }) => join(path, name));
    const present = [path, ...shards].flatMap((one) => statSync(one, { throwIfNoEntry: false }) ?? []);
    for (const shard of shards.filter((one) => existsSync(one))) {
      const real = await realpath(shard);
      if (
        dirname(real) === (await realpath(backup)) ||
        `${await realpath(backup)}${sep}`.startsWith(real + sep)
      )
        throw new CommandError(Exit.usage, `${shard} would be replaced, but contains the backup`);
      if (lstatSync(shard).isSymbolicLink() || statSync(shard).dev !== present[0].dev)
        throw new CommandError(Exit.usage, `${shard} is a link or a mount point: remove it for the restore`);
    }
    const current = present.find(({ uid }) => uid !== 0);
    const user = process.geteuid?.();
    if (user !== 0 && current !== undefined && current.uid !== user)
      throw new CommandError(
        Exit.forbidden,
        `${path} belongs to user ${current.uid}: run this command as that user, or as root`,
      );
    if (user !== 0) return new DataFolder(path, undefined);
    // A folder that is missing, or that root has just created, does not show who runs the service.
    const isUnused =
      current === undefined &&
      (present.length === 0 || readdirSync(path).every((name) => name === 'lost+found'));
    const owner = isUnused ? (manifest.owner ?? statSync(backup)) : current;
    await mkdir(dirname(path), { recursive: true });
    await mkdir(path, { recursive: true, mode: 0o700 });
    if (isUnused && owner!.uid !== 0) await lchown(await realpath(path), owner!.uid, owner!.gid);
    return new DataFolder(path, owner);
  }

  private constructor(path: string, owner: Owner | undefined) {
    this.path = path;
    this.owner = owner;
    this.staging = join(path, 'restore.tmp');
    this.lock = lockFolder(path);
  }

  async stage(backup: string, { name, file, sha256 }: SavedShard): Promise<void> {
    const folder = join(this.staging, name);
    const copy = dataFileOf(folder);
    await rm(folder, { recursive: true, force: true });
    await this.create(this.staging);
    await this.create(folder);
    await copyFile(join(backup, file), copy);
    await chmod(copy, 0o600);
    await this.give(copy);
    await flush(copy);
    if ((await checksumOf(copy)) !== sha256)
      throw new CommandError(
        Exit.dataError,
        `the copy of ${file} in ${this.staging} does not match its checksum`,
      );
    this.staged.push(name);
  }

  /** Close the staged stores first. Returns the folder with the replaced shards, if there were any. */
  async putInPlace(stamp: string): Promise<string | undefined> {
    const replaced = join(this.path, `replaced.${stamp}`);
    for (const name of this.staged) {
      const folder = join(this.path, name);
      if (existsSync(folder)) {
        await this.create(replaced);
        await rename(folder, join(replaced, name));
      }
      await rename(join(this.staging, name), folder);
      await flush(folder);
    }
    return existsSync(replaced) ? replaced : undefined;
  }

  async close(): Promise<void> {
    await rm(this.staging, { recursive: true, force: true });
    this.lock.release();
  }

  private async create(folder: string): Promise<void> {
    await mkdir(folder, { recursive: true, mode: 0o700 });
    await this.give(folder);
  }

  private async give(path: string): Promise<void> {
    if (this.owner !== undefined) await lchown(path, this.owner.uid, this.owner.gid);
  }
}
