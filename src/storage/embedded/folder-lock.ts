/**
 * Locks a data folder and its shards to one process. LMDB would allow a second process, but the commit log is in
 * one process's memory, and without leases both would own every slot.
 *
 *   locked             against a second process that
 *   the data folder    has the same folder. Cleaners such as systemd-tmpfiles also skip a locked folder
 *   a shard's folder   reaches the shard from another data folder, through a link or a mount
 *   its data file      has a link to only that file
 *
 * The file holdfast.lock names the holder. It is locked too, because that is the one lock that all releases take.
 */
import {
  closeSync,
  constants,
  existsSync,
  fsyncSync,
  ftruncateSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  writeSync,
} from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { ConfigError } from '../../platform/config/error.ts';
import { inheritOwner } from '../owned-files.ts';
import { dataFileOf } from './data-file.ts';
import { fileAt, isSameFile } from './file-identity.ts';
import { type Flock, FolderLockError, tryFlock } from './flock.ts';

export { FolderLockError };

/** Another process holds the lock. */
export class FolderInUse extends FolderLockError {}

/** Another process uses one of the shards, but not this data folder. */
export class ShardInUse extends FolderInUse {}

/** A name with a dot cannot collide with the folder of a shard. */
const FILE = 'holdfast.lock';
const SHARD_NAME = /^[a-z0-9-]{1,32}$/;

/** The folder contains lock tokens, which other users of the machine must not be able to read. */
const PRIVATE = 0o700;

/** The locks of this process on shards, which its stores and its `FolderLock` share. */
const shardLocks = new Map<Flock, { users: number }>();

/**
 * Locks a shard's folder or data file. Call it on the main thread.
 * @returns the function that releases the lock
 * @throws FolderLockError
 */
export function lockShardPath(path: string): () => void {
  const file = fileAt(path);
  const lock = [...shardLocks.keys()].find((one) => isSameFile(one, file)) ?? tryFlock(path);
  if (lock === undefined)
    throw new ShardInUse(
      `${path} is in use by another process, which reaches it through a link, a mount or another data folder; ` +
        'allowed: one process for a shard',
    );
  const state = shardLocks.get(lock) ?? { users: 0 };
  shardLocks.set(lock, state);
  state.users++;
  return () => {
    if (--state.users === 0 && shardLocks.delete(lock)) closeSync(lock.descriptor);
  };
}

export class FolderLock {
  private readonly folder: string;
  private readonly file: string;
  /** Of the folder and of its lock file, by path. */
  private readonly locks = new Map<string, Flock>();
  private readonly shardReleases: (() => void)[] = [];

  constructor(folder: string) {
    this.folder = folder;
    this.file = join(folder, FILE);
  }

  /**
   * Locks the folder and its lock file, unless they are locked already. Creates them if needed.
   * @returns whether it had to lock the file
   * @throws FolderLockError
   */
  acquire(): boolean {
    const { folder, file } = this;
    if (this.holds(file)) return false;
    return explained(folder, () => {
      mkdirSync(folder, { recursive: true, mode: PRIVATE });
      // The folder comes first, so that a process that is turned away never creates the holder's lock file.
      if (!this.holds(folder)) this.lock(folder, constants.O_RDONLY);
      // The file is not truncated: until we have the lock, it names the current holder.
      const { descriptor } = this.lock(file, constants.O_RDWR | constants.O_CREAT);
      checkLocksAreKept(folder, file);
      writeHolder(descriptor);
      inheritOwner(file);
      return true;
    });
  }

  /** Like `acquire`, but locks only what exists, and writes nothing. */
  acquireExisting(): void {
    if (!existsSync(this.folder)) return;
    explained(this.folder, () => {
      this.lock(this.folder, constants.O_RDONLY);
      if (existsSync(this.file)) this.lock(this.file, constants.O_RDWR);
    });
  }

  /** Locks the shards that have data. A store locks a new one when it creates it. */
  acquireShards(): void {
    const { folder } = this;
    if (!existsSync(folder)) return;
    explained(folder, () => {
      for (const name of readdirSync(folder)) {
        const shard = join(folder, name);
        if (!SHARD_NAME.test(name) || !existsSync(dataFileOf(shard))) continue;
        for (const path of [shard, dataFileOf(shard)]) this.shardReleases.push(lockShardPath(path));
      }
    });
  }

  /** Close all stores in the folder first. */
  release(): void {
    for (const release of this.shardReleases.splice(0)) release();
    for (const { descriptor } of this.locks.values()) closeSync(descriptor);
    this.locks.clear();
  }

  private holds(path: string): boolean {
    const lock = this.locks.get(path);
    return lock !== undefined && isSameFile(lock, fileAt(path));
  }

  private lock(path: string, flags: number): Flock {
    const lock = tryFlock(path, flags);
    if (lock === undefined) throw heldError(this.folder, this.file);
    const outdated = this.locks.get(path);
    if (outdated !== undefined) closeSync(outdated.descriptor);
    this.locks.set(path, lock);
    return lock;
  }
}

/**
 * Locks the folder, and creates it if needed. Call it once, on the main thread, before opening any store in the
 * folder. The lock lasts until `release` or the end of the process.
 *
 * @throws FolderLockError with the process that holds the lock, or why locking failed
 */
export function lockFolder(folder: string): FolderLock {
  const lock = new FolderLock(folder);
  try {
    lock.acquire();
    lock.acquireShards();
  } catch (error) {
    lock.release();
    throw error;
  }
  return lock;
}

/** Fails as `lockFolder` would on an existing folder, but writes nothing. @throws FolderLockError */
export function checkUnlocked(folder: string): void {
  const lock = new FolderLock(folder);
  try {
    lock.acquireExisting();
    lock.acquireShards();
  } finally {
    lock.release();
  }
}

/** Returns a value that changes whenever a process locks the folder. */
export function lockGeneration(folder: string): string {
  const path = join(folder, FILE);
  const file = fileAt(path);
  return file === undefined ? '' : `${file.mtimeNs} ${readFileSync(path, 'utf8')}`;
}

function explained<Result>(folder: string, work: () => Result): Result {
  try {
    return work();
  } catch (error) {
    if (error instanceof FolderLockError || error instanceof ConfigError) throw error;
    throw new FolderLockError(`${folder}: the data folder cannot be used: ${(error as Error).message}`);
  }
}

/** Some network file systems grant every lock, so check that a second attempt fails. */
function checkLocksAreKept(folder: string, file: string): void {
  const second = tryFlock(file, constants.O_RDWR);
  if (second === undefined) return;
  closeSync(second.descriptor);
  throw new FolderLockError(
    `${folder}: its file system does not keep locks; allowed: a folder on a local disk`,
  );
}

function writeHolder(descriptor: number): void {
  try {
    ftruncateSync(descriptor, 0);
    writeSync(descriptor, `${JSON.stringify({ pid: process.pid, host: hostname() })}\n`, 0);
    fsyncSync(descriptor);
  } catch {
    // The name only improves a message. The lock holds without it, and the stores report a full disk.
  }
}

function heldError(folder: string, path: string): FolderLockError {
  let holder = 'another process';
  try {
    const { pid, host } = JSON.parse(readFileSync(path, 'utf8')) as { pid: unknown; host: unknown };
    holder = `process ${String(pid)} on ${String(host)}`;
  } catch {
    // The holder has not written its name yet.
  }
  return new FolderInUse(
    `${folder}: the data folder is in use by ${holder}; allowed: one process for a folder`,
  );
}
