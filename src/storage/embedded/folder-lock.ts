/**
 * Locks a data folder to one process. LMDB would allow a second process, and
 * without leases both would own every slot.
 *
 * The lock is `flock` on a file in the folder, through a file descriptor that
 * this process keeps open. The kernel releases it when the process ends, also
 * after `kill -9`. It does not depend on process ids, which can be reused, and
 * it works between containers that share the folder and the kernel, whatever
 * their namespaces.
 *
 * Node cannot call flock. On Linux the program `flock` (util-linux, busybox)
 * locks the descriptor that it inherits. Such a lock belongs to the open file,
 * not to the process that requested it, so it remains when that program ends. On
 * macOS and the BSDs `open` can take the lock. Windows has neither.
 *
 * Alternatives that do not work: a file with the pid (stale after a kill, wrong
 * after the pid is reused or in another container), an abstract socket
 * (invisible in another network namespace), a socket in the folder (removing a
 * stale one is a race), fcntl locks like those of LMDB (lost when any descriptor
 * of the file is closed, which lmdb-js does for each thread).
 */
import { spawnSync } from 'node:child_process';
import {
  closeSync,
  constants,
  existsSync,
  fsyncSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readFileSync,
  statSync,
  writeSync,
} from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { inheritOwner } from '../owned-files.ts';

export interface FolderLock {
  /** Releases the folder. Close all stores in it first. */
  release(): void;
}

/** The folder cannot be locked. The message is one line that can be shown to the user. */
export class FolderLockError extends Error {
  override readonly name = 'FolderLockError';
}

/** Another process holds the lock. */
export class FolderInUse extends FolderLockError {}

/** A name with a dot cannot collide with the folder of a shard. */
const FILE = 'holdfast.lock';

const ON_WINDOWS =
  'embedded shards need flock, which Windows lacks: run Holdfast in WSL 2 or a Linux container, ' +
  'or use shards in etcd (--shards)';

/** The flag of macOS and the BSDs. Node passes unknown flags to `open`. */
const O_EXLOCK = 0x20;

/** Where `flock` is installed. A service or a test may run with a PATH that has only Node. */
const SYSTEM_PATH = '/usr/bin:/bin';

/** Exit code of `flock -n` if another process holds the lock. */
const HELD = 1;

/**
 * Locks the folder, and creates it if needed. Call it once, on the main thread,
 * before opening any store in the folder. The lock lasts until `release` or the
 * end of the process.
 *
 * @throws FolderLockError with the process that holds the lock, or why locking
 * failed
 */
export function lockFolder(folder: string): FolderLock {
  if (process.platform === 'win32') throw new FolderLockError(ON_WINDOWS);
  const path = join(folder, FILE);
  const descriptor = open(folder, path);
  try {
    if (!hasExlock && !flock(descriptor, path)) throw heldError(folder, path);
    // Some network file systems grant every lock, so check that a second attempt fails.
    if (canLockAgain(path)) {
      throw new FolderLockError(
        `${folder}: its file system does not keep locks; allowed: a folder on a local disk`,
      );
    }
    writeHolder(descriptor);
    inheritOwner(path);
  } catch (error) {
    closeSync(descriptor);
    throw error;
  }
  return { release: () => closeSync(descriptor) };
}

/** Fails as `lockFolder` would on an existing lock file, but writes nothing. @throws FolderLockError */
export function checkUnlocked(folder: string): void {
  const path = join(folder, FILE);
  if (!existsSync(path)) return;
  const descriptor = open(folder, path);
  try {
    if (!hasExlock && !flock(descriptor, path)) throw heldError(folder, path);
  } finally {
    closeSync(descriptor);
  }
}

/** Returns a value that changes whenever a process locks the folder. */
export function lockGeneration(folder: string): string {
  const path = join(folder, FILE);
  return `${statSync(path).mtimeMs} ${readFileSync(path, 'utf8')}`;
}

const hasExlock = process.platform === 'darwin' || process.platform.endsWith('bsd');

/** The folder contains lock tokens, which other users of the machine must not be able to read. */
const PRIVATE = 0o700;

/** Does not truncate the file: until we have the lock, it names the current holder. */
function open(folder: string, path: string): number {
  const flags = constants.O_RDWR | constants.O_CREAT;
  try {
    mkdirSync(folder, { recursive: true, mode: PRIVATE });
    return openSync(path, hasExlock ? flags | O_EXLOCK | constants.O_NONBLOCK : flags, 0o644);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (hasExlock && code === 'EAGAIN') throw heldError(folder, path);
    throw new FolderLockError(`${folder}: the data folder cannot be used: ${message}`);
  }
}

/** Returns false if another process holds the lock. */
function flock(descriptor: number, path: string): boolean {
  const env = { ...process.env, PATH: [process.env['PATH'], SYSTEM_PATH].filter(Boolean).join(':') };
  const child = spawnSync('flock', ['-n', '3'], { env, stdio: ['ignore', 'ignore', 'pipe', descriptor] });
  if (child.status === 0) return true;
  if (child.status === HELD && child.stderr.length === 0) return false;
  const missing = (child.error as NodeJS.ErrnoException | undefined)?.code === 'ENOENT';
  const reason = missing
    ? 'the program flock is not installed (package util-linux) or not in PATH; embedded shards need it'
    : child.error?.message ||
      child.stderr.toString().trim() ||
      `flock ended with ${child.status ?? child.signal}`;
  throw new FolderLockError(`${path}: cannot be locked: ${reason}`);
}

function canLockAgain(path: string): boolean {
  if (hasExlock) return false;
  const second = openSync(path, constants.O_RDWR);
  try {
    return flock(second, path);
  } finally {
    closeSync(second);
  }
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
