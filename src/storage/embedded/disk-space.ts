/** Reads how much space this process may use on the file system of a folder. */
import { statfsSync, statSync } from 'node:fs';
import { dataFileOf } from './data-file.ts';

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

export function areOnSameDisk(folder: string, other: string): boolean {
  return statSync(folder).dev === statSync(other).dev;
}

/** The statistics of lmdb-js, which its type declarations omit. */
interface TreeStats {
  readonly pageSize: number;
  readonly treeBranchPageCount: number;
  readonly treeLeafPageCount: number;
  readonly overflowPages: number;
}

export interface FileUse {
  readonly bytes: number;
  readonly bytesInUse: number;
}

/** An LMDB file never shrinks, but it reuses the pages that are not in use. */
export function fileUseOf(folder: string, db: { getStats(): object }): FileUse {
  const stats = db.getStats() as TreeStats;
  const pages = stats.treeBranchPageCount + stats.treeLeafPageCount + stats.overflowPages;
  return { bytes: statSync(dataFileOf(folder)).size, bytesInUse: pages * stats.pageSize };
}
