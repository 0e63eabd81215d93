/**
 * Locks a file or a folder with `flock`, through a file descriptor that this process keeps open. The kernel
 * releases the lock when the process ends, also after `kill -9`. It does not depend on paths or process ids, and it
 * works between containers that share the file and the kernel, whatever their namespaces.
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
import { closeSync, constants, fstatSync, openSync, statfsSync } from 'node:fs';
import type { FileIdentity } from './file-identity.ts';
import { checkNotOnNetwork } from './file-system.ts';

/** A folder cannot be locked. The message is one line that can be shown to the user. */
export class FolderLockError extends Error {
  override readonly name = 'FolderLockError';
}

/** Closing the descriptor releases the lock. */
export interface Flock extends FileIdentity {
  readonly descriptor: number;
}

const ON_WINDOWS =
  'embedded shards need flock, which Windows lacks: run Holdfast in WSL 2 or a Linux container, ' +
  'or use shards in etcd (--shards)';

/** The flag of macOS and the BSDs. Node passes unknown flags to `open`. */
const O_EXLOCK = 0x20;
const hasExlock = process.platform === 'darwin' || process.platform.endsWith('bsd');

/** Where `flock` is installed. A service or a test may run with a PATH that has only Node. */
const SYSTEM_PATH = '/usr/bin:/bin';

/** Exit code of `flock -n` if another process holds the lock. */
const HELD = 1;

/** Returns undefined if the path is locked already. @throws FolderLockError, ConfigError, or the error of `open` */
export function tryFlock(path: string, flags = constants.O_RDONLY): Flock | undefined {
  if (process.platform === 'win32') throw new FolderLockError(ON_WINDOWS);
  let descriptor: number;
  try {
    descriptor = openSync(path, hasExlock ? flags | O_EXLOCK | constants.O_NONBLOCK : flags, 0o644);
  } catch (error) {
    if (hasExlock && (error as NodeJS.ErrnoException).code === 'EAGAIN') return undefined;
    throw error;
  }
  let lock: Flock | undefined;
  try {
    // This comes first, because flock fails on NFS with an error that explains nothing.
    checkNotOnNetwork(path, statfsSync(path).type);
    const { dev, ino } = fstatSync(descriptor, { bigint: true });
    if (hasExlock || runFlock(descriptor, path)) lock = { descriptor, dev, ino };
    return lock;
  } finally {
    if (lock === undefined) closeSync(descriptor);
  }
}

/** Returns false if another process holds the lock. */
function runFlock(descriptor: number, path: string): boolean {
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
