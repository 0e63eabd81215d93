/**
 * Notices when someone deletes or replaces files under a running server. Each worker looks after the commit log
 * itself (environment.ts).
 *
 *   what is lost                 what happens
 *   holdfast.lock                it is created and locked again. If another process has it, this one must exit
 *   lock.mdb                     nothing: each thread keeps the shard open, this one through the guard
 *   data.mdb, or a folder above  workers confirm no further commit. The guard writes the open file back, and the
 *                                process must exit, because LMDB can't switch files
 *   the content of data.mdb      data.mdb is moved aside, so that no start serves it, and the process must exit
 *     or of lock.mdb
 */
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Log } from '../../platform/log.ts';
import { flush, inheritOwner } from '../owned-files.ts';
import { dataFileOf } from './data-file.ts';
import { Environment } from './environment.ts';
import { flushFolder } from './flush.ts';
import { FolderInUse, type FolderLock, lockShardPath } from './folder-lock.ts';

/** Shorter than a start of Node, so a process that is started after a deletion finds the folder locked again. */
const CHECK_MS = 100;

export class FolderGuard {
  private readonly folder: string;
  private readonly lock: FolderLock;
  private readonly log: Log<'warn'>;
  private readonly failed: (error: Error) => void;
  private readonly timer: NodeJS.Timeout;
  /** A worker may meet the overwritten files first, and end the process before the next check. */
  private readonly checkAtExit = (): void => this.check();
  private shards: Environment[] = [];
  /** Set once the process must exit. It resolves when `failed` has been called. */
  private ending: Promise<void> | undefined;
  /** Whether the last check failed. Only a change is logged. */
  private isFailing = false;

  constructor(folder: string, lock: FolderLock, log: Log<'warn'>, failed: (error: Error) => void) {
    this.folder = folder;
    this.lock = lock;
    this.log = log;
    this.failed = failed;
    this.timer = setInterval(() => this.check(), CHECK_MS).unref();
    process.on('exit', this.checkAtExit);
  }

  /** An operator may delete the folders of all other shards. */
  setShards(names: readonly string[]): void {
    const before = this.shards;
    this.shards = names.map((name) => Environment.open(join(this.folder, name)));
    for (const shard of before) void shard.close();
  }

  async stop(): Promise<void> {
    clearInterval(this.timer);
    process.off('exit', this.checkAtExit);
    this.check();
    await this.ending;
    await Promise.all(this.shards.splice(0).map((shard) => shard.close()));
  }

  private check(): void {
    if (this.ending !== undefined || this.shards.length === 0) return;
    const { folder } = this;
    try {
      const lost = this.shards.filter((shard) => shard.dataFileState() !== 'intact');
      if (lost.length > 0) this.ending = this.end(lost);
      else if (this.lock.acquire())
        this.log.warn({ folder }, 'holdfast.lock was deleted or replaced, and is locked again');
      this.isFailing = false;
    } catch (error) {
      if (error instanceof FolderInUse) {
        this.ending = Promise.resolve();
        this.failed(new Error(`holdfast.lock was deleted or replaced. ${error.message}`));
      } else if (!this.isFailing)
        this.log.warn({ folder, error: String(error) }, 'cannot check the data folder; trying again');
      this.isFailing = true;
    }
  }

  /** Moves all older files aside before it first waits, because the process may be exiting. */
  private async end(lost: readonly Environment[]): Promise<void> {
    const reports = await Promise.all(
      lost.map(async (shard) => {
        const outcome = await this.save(shard).catch(
          (error: Error) => `and its data could not be saved: ${error.message}`,
        );
        return `${dataFileOf(shard.folder)} was deleted or replaced while in use, ${outcome}`;
      }),
    );
    this.failed(new Error(`${reports.join('; ')} (docs/operating/recovery.md, "Deleted or replaced files")`));
  }

  /** Returns what it has done, for the message. */
  private async save(shard: Environment): Promise<string> {
    const { folder } = shard;
    const [file, staging] = [dataFileOf(folder), join(folder, 'saving')];
    const isOverwritten = shard.dataFileState() === 'overwritten';
    this.lock.acquire();
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    const release = lockShardPath(folder);
    try {
      // If the process dies from here on, the next start finds an empty shard, and not an older one.
      if (existsSync(file)) renameSync(file, `${file}.replaced`);
      flushFolder(folder);
      if (isOverwritten) return 'by an older copy, which is now data.mdb.replaced';
      rmSync(staging, { recursive: true, force: true });
      mkdirSync(staging);
      await shard.copyOpenFile(staging);
      await flush(dataFileOf(staging));
      renameSync(dataFileOf(staging), file);
      rmSync(staging, { recursive: true });
      for (const path of [folder, file]) inheritOwner(path);
      for (const path of [folder, this.folder, dirname(this.folder)]) flushFolder(path);
      return 'and has been written back with all commits. Start Holdfast again';
    } finally {
      release();
    }
  }
}
