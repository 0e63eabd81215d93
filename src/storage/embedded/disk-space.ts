/** Reads how much space this process may use on the file system of a folder. */
import { statfsSync } from 'node:fs';

/** In bytes. */
export interface DiskSpace {
  readonly free: number;
  readonly size: number;
}

/** Returns undefined if the file system reports no sizes. Root may also use the reserved blocks. */
export function diskSpaceOf(folder: string): DiskSpace | undefined {
  const { blocks, bfree, bavail, bsize } = statfsSync(folder);
  if (blocks === 0) return undefined;
  return { free: (process.geteuid?.() === 0 ? bfree : bavail) * bsize, size: blocks * bsize };
}
