/** What it takes to get bytes and new files onto the medium. */
import { closeSync, fsyncSync, openSync } from 'node:fs';

/**
 * Whether a write with O_DSYNC reaches the medium. On macOS it may stay in the drive's cache until a call of
 * F_FULLFSYNC, which is what Node's `fsync` and `fdatasync` do there.
 */
export function writesThrough(): boolean {
  return process.platform === 'linux';
}

/** The user may traverse the folder but not read it, or its file system can't flush folders. */
const NOT_FLUSHABLE: ReadonlySet<string | undefined> = new Set(['EACCES', 'EPERM', 'EINVAL']);

/** Flushes the folder where that is possible, so that a new file in it is durable. */
export function flushFolder(path: string): void {
  let handle: number | undefined;
  try {
    handle = openSync(path, 'r');
    fsyncSync(handle);
  } catch (error) {
    if (!NOT_FLUSHABLE.has((error as NodeJS.ErrnoException).code)) throw error;
  } finally {
    if (handle !== undefined) closeSync(handle);
  }
}
