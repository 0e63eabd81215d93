/**
 * Makes consistent copies of embedded shards. If no process uses the data folder, this one locks it.
 * Otherwise it asks that process to pin a snapshot (snapshot-pins.ts).
 */
import { randomBytes } from 'node:crypto';
import { createReadStream, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { LIMITS } from '../../platform/limits.ts';
import { checkDataFile, dataFileOf, readMetaPages } from './data-file.ts';
import { Environment } from './environment.ts';
import { FolderInUse, type FolderLock, lockFolder, lockGeneration, ShardInUse } from './folder-lock.ts';
import { logFileOf, logFilesOf, readLog } from './log/file.ts';
import { fileIdOf } from './log/format.ts';
import { requestFiles, type RequestFiles } from './snapshot-pins.ts';

const READ_BYTES = 1024 * 1024;

export class ShardCopier {
  private readonly dataFolder: string;
  /** Undefined if another process holds the lock. */
  private readonly lock: FolderLock | undefined;

  /** @throws FolderLockError if the folder can't be locked although no process uses it */
  constructor(dataFolder: string) {
    this.dataFolder = dataFolder;
    try {
      this.lock = lockFolder(dataFolder);
    } catch (error) {
      if (!(error instanceof FolderInUse) || error instanceof ShardInUse) throw error;
    }
  }

  close(): void {
    this.lock?.release();
  }

  /** Creates `target`, a shard folder whose data file has all commits that were made before the call. */
  async copy(shard: string, target: string): Promise<void> {
    const work = (): Promise<void> => copySnapshot(join(this.dataFolder, shard), target);
    await (this.lock === undefined ? this.whilePinned(shard, work) : work());
    checkDataFile(target);
    await mergeLog(target);
  }

  private async whilePinned(shard: string, work: () => Promise<void>): Promise<void> {
    const generation = lockGeneration(this.dataFolder);
    const files = requestFiles(this.dataFolder, randomBytes(8).toString('hex'), shard);
    // Fails until the request is pinned, and after the pin has ended. Both are checked below.
    const touch = (): void => void utimes(files.pinned, new Date(), new Date()).catch(() => undefined);
    const timer = setInterval(touch, LIMITS.backupPollMs);
    try {
      writeFileSync(files.wanted, '', { flag: 'wx' });
      await this.waitForPin(files);
      await work();
      if (!existsSync(files.pinned) || lockGeneration(this.dataFolder) !== generation)
        throw new Error('the service stopped or restarted during the copy; run the command again');
    } finally {
      clearInterval(timer);
      for (const path of [files.wanted, files.pinned, files.failed]) rmSync(path, { force: true });
    }
  }

  private async waitForPin({ pinned, failed }: RequestFiles): Promise<void> {
    const stepMs = LIMITS.backupPollMs / 5;
    for (let waitedMs = 0; waitedMs < LIMITS.backupSilenceMs; waitedMs += stepMs) {
      if (existsSync(pinned)) return;
      const cause = existsSync(failed) ? readFileSync(failed, 'utf8') : '';
      if (cause !== '') throw new Error(`the service can't provide a snapshot: ${cause}`);
      await pause(stepMs);
    }
    throw new Error(
      `the process that uses ${this.dataFolder} does not respond. It may be frozen, or another command`,
    );
  }
}

/** The meta pages are read first, so the pages that they refer to are already in the file. */
async function copySnapshot(folder: string, target: string): Promise<void> {
  const { logs, meta } = readLogAndMeta(folder);
  async function* bytes(): AsyncGenerator<Buffer> {
    yield meta;
    yield* createReadStream(dataFileOf(folder), { start: meta.length, highWaterMark: READ_BYTES });
  }
  mkdirSync(target, { mode: 0o700 });
  await writeFile(dataFileOf(target), bytes(), { flag: 'wx', mode: 0o600 });
  for (const [i, path] of logFilesOf(target).entries()) {
    const log = logs[i];
    if (log !== undefined) writeFileSync(path, log, { flag: 'wx', mode: 0o600 });
  }
}

/**
 * The log is read first. If a transaction moves its commits into LMDB meanwhile, the meta pages have them, and
 * their new salt invalidates the frames. If the log is created meanwhile, both are read again.
 */
function readLogAndMeta(folder: string): { logs: (Buffer | undefined)[]; meta: Buffer } {
  for (;;) {
    const logs = logFilesOf(folder).map(readLog);
    const meta = readMetaPages(folder);
    if (fileIdOf(logs[0]) === fileIdOf(readLog(logFileOf(folder)))) return { logs, meta };
  }
}

/** Leaves only the data file. */
async function mergeLog(copy: string): Promise<void> {
  const environment = Environment.open(copy);
  await environment.stopLog().finally(() => environment.close());
  for (const path of [...logFilesOf(copy), join(copy, 'lock.mdb')]) rmSync(path, { force: true });
}
