/** Stores the position of each shard in the data folder, in one small file per shard. */
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pid } from 'node:process';
import { threadId } from 'node:worker_threads';
import { decodePosition, encodePosition, type ShardPosition } from './slots/positions.ts';

export class PositionFiles {
  private readonly folder: string;

  constructor(dataFolder: string) {
    this.folder = join(dataFolder, 'positions');
  }

  /** Returns undefined if there is no file that can be read. */
  async read(id: string): Promise<ShardPosition | undefined> {
    try {
      return decodePosition(await readFile(this.fileOf(id)));
    } catch {
      return undefined;
    }
  }

  /** Processes may share the folder, so the file is replaced atomically. */
  async write(position: ShardPosition): Promise<void> {
    const file = this.fileOf(position.id);
    await mkdir(this.folder, { recursive: true, mode: 0o700 });
    const next = `${file}.${pid}-${threadId}`;
    await writeFile(next, encodePosition(position), { mode: 0o600 });
    await rename(next, file);
  }

  private fileOf(id: string): string {
    return join(this.folder, `${id}.json`);
  }
}
