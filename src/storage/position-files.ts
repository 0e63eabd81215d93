/** Stores the position of each shard in the data folder, in one small file per shard. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { replaceFile } from './owned-files.ts';
import { decodePosition, type ShardPosition } from './slots/positions.ts';
import type { RestoreMark } from './slots/restore-mark.ts';

export class PositionFiles {
  readonly folder: string;
  /** Written by `holdfast shards restore`, which runs while no worker records positions. */
  private readonly markFile: string;

  constructor(dataFolder: string) {
    this.folder = join(dataFolder, 'positions');
    this.markFile = join(dataFolder, 'last-restore.json');
  }

  /** Returns undefined if there is no file that can be read. */
  read(id: string): Promise<ShardPosition | undefined> {
    return readPosition(this.fileOf(id));
  }

  write(position: ShardPosition): Promise<void> {
    return replaceFile(this.fileOf(position.id), JSON.stringify(position), false);
  }

  /** Returns the ids in the names of the folder's files `<prefix><id>.json`. */
  async ids(prefix = ''): Promise<string[]> {
    const names = await readdir(this.folder).catch((error: NodeJS.ErrnoException) => {
      // A process with shared shards needs no data folder. It warns when it can't record its cluster.
      if (['ENOENT', 'ENOTDIR', 'EACCES'].includes(error.code!)) return [];
      throw error;
    });
    const pattern = new RegExp(`^${prefix}([0-9a-f]+)\\.json$`);
    return names.flatMap((name) => pattern.exec(name)?.[1] ?? []);
  }

  /** Returns everything that the data folder has recorded about earlier restores. */
  async marks(): Promise<RestoreMark[]> {
    const files = [this.markFile, ...(await this.ids()).map((id) => this.fileOf(id))];
    return (await Promise.all(files.map(readPosition))).flatMap((mark) => mark ?? []);
  }

  writeMark({ restores, floor }: RestoreMark): Promise<void> {
    return replaceFile(this.markFile, JSON.stringify({ restores, floor }));
  }

  private fileOf(id: string): string {
    return join(this.folder, `${id}.json`);
  }
}

async function readPosition(file: string): Promise<ShardPosition | undefined> {
  try {
    const position = decodePosition(await readFile(file));
    return [position.restores, position.floor ?? 0].every(Number.isSafeInteger) ? position : undefined;
  } catch {
    return undefined;
  }
}
