/** Prepares this process for local shards: the shards that are not shared, and live in its data folder. */
import { chmodSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { ShardSettings } from '../platform/config/shards.ts';
import type { Log } from '../platform/log.ts';
import { FolderGuard } from './embedded/folder-guard.ts';
import { type FolderLock, lockFolder } from './embedded/folder-lock.ts';
import { SnapshotPins } from './embedded/snapshot-pins.ts';
import { isSharedShard } from './engines.ts';

/** libuv's default and maximum number of pool threads. */
const POOL_THREADS_DEFAULT = 4;
const POOL_THREADS_MAX = 1_024;
/** The permissions of users outside a file's group. */
const OTHERS = 0o007;

/** Locks the data folder to this process, but only once the process has a local shard. */
export class DataFolderLock {
  private readonly folder: string;
  private readonly log: Log<'info' | 'warn'>;
  private readonly failed: (error: Error) => void;
  private lock: FolderLock | undefined;
  /** The holder of the lock also serves the requests of `holdfast shards backup`. */
  private pins: SnapshotPins | undefined;
  private guard: FolderGuard | undefined;

  /** @param failed called if the process must exit, because it has lost the folder or a shard's data file */
  constructor(folder: string, log: Log<'info' | 'warn'>, failed: (error: Error) => void) {
    this.folder = folder;
    this.log = log;
    this.failed = failed;
  }

  get failedBackupPolls(): number {
    return this.pins?.failedPolls ?? 0;
  }

  /** Call this before opening any of the shards. @throws FolderLockError, ConfigError */
  acquireFor(shards: readonly ShardSettings[]): void {
    if (shards.every(isSharedShard)) return;
    this.lock ??= lockFolder(this.folder);
    for (const shard of shards) if (!isSharedShard(shard)) this.hideFromOthers(join(this.folder, shard.name));
    this.pins ??= new SnapshotPins(this.folder, this.log);
  }

  /** A shard has lock tokens. Versions up to 0.11.0 let every user read it, if the data folder existed already. */
  private hideFromOthers(folder: string): void {
    try {
      const { mode = 0 } = statSync(folder, { throwIfNoEntry: false }) ?? {};
      if (mode & OTHERS) chmodSync(folder, mode & ~OTHERS);
    } catch (err) {
      this.log.warn(
        { err, folder },
        "other users may be able to read this shard's lock tokens: run chmod o-rwx",
      );
    }
  }

  /** Guards the files of these shards against deletion, and no others. Call `acquireFor` first. */
  setShards(shards: readonly ShardSettings[]): void {
    if (this.lock === undefined) return;
    this.guard ??= new FolderGuard(this.folder, this.lock, this.log, this.failed);
    this.guard.setShards(shards.filter((shard) => !isSharedShard(shard)).map(({ name }) => name));
  }

  /** Close all stores in the folder first. */
  async release(): Promise<void> {
    this.pins?.stop();
    this.pins = undefined;
    await this.guard?.stop();
    this.guard = undefined;
    this.lock?.release();
    this.lock = undefined;
  }
}

/**
 * Makes libuv's thread pool large enough. A write to a local shard occupies a thread until the data
 * is on disk, and the whole process shares one pool. The size can only be set before the pool is
 * first used.
 */
export function sizeThreadPool(workers: number, shards: readonly ShardSettings[]): void {
  const writers = workers * shards.filter((shard) => !isSharedShard(shard)).length;
  process.env['UV_THREADPOOL_SIZE'] ??= String(Math.min(POOL_THREADS_MAX, writers + POOL_THREADS_DEFAULT));
}
