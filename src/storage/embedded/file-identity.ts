/** Tells whether a path still leads to the file that was opened, after someone may have deleted or replaced it. */
import { type BigIntStats, statSync } from 'node:fs';

/** Unique for as long as the file is open. Inode numbers can be too large for a double. */
export type FileIdentity = Pick<BigIntStats, 'dev' | 'ino'>;

export function isSameFile(one: FileIdentity, other: FileIdentity | undefined): boolean {
  return one.ino === other?.ino && one.dev === other.dev;
}

/** Follows symbolic links. Returns undefined if the path leads nowhere. */
export function fileAt(path: string): BigIntStats | undefined {
  return statSync(path, { bigint: true, throwIfNoEntry: false });
}
