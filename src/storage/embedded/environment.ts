/**
 * One embedded shard in one thread: its LMDB environment and its commit log. Opens them, and writes with a
 * deadline.
 *
 * Durability. By default (`overlappingSync`) lmdb-js resolves a write promise
 * when the write is visible, and flushes later. `db.flushed` does not cover
 * every kind of transaction, and after a crash of the process, pages of an
 * unflushed state could be reused. So this mode is off. LMDB then writes and
 * flushes the pages (fdatasync), then writes the meta page through (O_DSYNC),
 * and only then does the promise resolve and any reader see the change.
 * Commits normally avoid these two flushes through the log (log/commit-log.ts).
 *
 * Lost files. A write is confirmed only if a restart would find it. If the log fails or is lost, its commits move
 * from memory into LMDB. If the data file is lost, all writes fail, and folder-guard.ts takes over.
 *
 * Threads. Every worker thread opens the folder. lmdb-js shares one LMDB environment between them, whose
 * writer lock orders their transactions. The callback of a transaction runs on the thread that started
 * it, while a thread of libuv's pool holds the lock; that pool thread then writes and flushes. So each
 * write in progress occupies one pool thread (4 per process, unless UV_THREADPOOL_SIZE is set). If a worker
 * thread is terminated during a write, the lock stays held, so the whole process must exit.
 */
import { Buffer } from 'node:buffer';
import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  fdatasync,
  mkdirSync,
  openSync,
  realpathSync,
  rmSync,
  statSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { isMainThread } from 'node:worker_threads';
import type { RootDatabase, RootDatabaseOptionsWithPath } from 'lmdb';
import { within } from '../../platform/clock.ts';
import { ConfigError } from '../../platform/config/error.ts';
import { LIMITS } from '../../platform/limits.ts';
import { inheritOwner } from '../owned-files.ts';
import { ShardError, type ShardOutcome } from '../store.ts';
import { checkDataFile, damagedFile, dataFileOf, hasDataFile, prepareDataFile } from './data-file.ts';
import { LmdbDatabase } from './database.ts';
import { DiskGuard } from './disk-guard.ts';
import { fileAt, type FileIdentity, isSameFile } from './file-identity.ts';
import { flushFolder, writesThrough } from './flush.ts';
import { lockShardPath } from './folder-lock.ts';
import { lmdb } from './lmdb.ts';
import { type Appended, AppendFailure, CommitLog, type LogUse } from './log/commit-log.ts';
import { DiskLogFile, logFileOf, logFilesOf, LogLost } from './log/file.ts';
import { LogDamage, type Edit } from './log/format.ts';
import { transact } from './open-transactions.ts';
import { Snapshot } from './snapshot.ts';

/** LMDB allows 1978 bytes. */
const KEY_BYTES_MAX = 1_024;

/** How often an idle writer checks that its log is still there. */
const LOG_CHECK_MS = 100;

/** After an I/O error in the log, commits go through LMDB for this long. */
const LOG_PAUSE_MS = 30_000;

/** Address space, not memory or disk. LMDB grows beyond it automatically, but remaps the file each time. */
export const MAP_BYTES = 1024 * 1024 * 1024;

/** @throws ShardError with the outcome `rejected` if the key cannot be stored */
export function encodeKey(key: string): Buffer {
  const bytes = Buffer.from(key, 'utf8');
  if (bytes.length === 0 || bytes.length > KEY_BYTES_MAX) {
    throw new ShardError('rejected', `a key has 1–${KEY_BYTES_MAX} bytes, not ${bytes.length}`);
  }
  return bytes;
}

/** Encodes the end of a range, which does not have to be a valid key. */
export function encodeBound(bound: string): Buffer {
  return bound === '' ? FIRST : Buffer.from(bound, 'utf8');
}

const FIRST = Buffer.of(0);

/**
 * The open environments of this thread, by folder. With a second LMDB handle, a
 * thread could deadlock with itself.
 */
const opened = new Map<string, Environment>();

/**
 * The folders whose files have been checked. The main thread opens each shard before the workers do, and
 * often again later.
 */
const checked = new Set<string>();

export class Environment {
  /** Is told of each failure of the commit log in this thread. The commits are then saved in LMDB. */
  onLogFailure: (cause: unknown) => void = () => {};
  readonly folder: string;
  readonly disk: DiskGuard;
  readonly db: RootDatabase<Uint8Array, Buffer>;
  readonly database: LmdbDatabase;
  private readonly logFile: DiskLogFile;
  private readonly log: CommitLog;
  /** A descriptor of the data file, on systems where LMDB leaves its meta page in the drive's cache. */
  private readonly cacheFlusher: number | undefined;
  private readonly dataPath: string;
  private readonly dataFile: FileIdentity;
  /** The main thread locks the shard for the whole process. */
  private readonly lockReleases: (() => void)[];
  private readonly logCheck: NodeJS.Timeout;
  private users = 1;
  /** The highest revision that this thread has seen in LMDB, outside a transaction, which could still fail. */
  private storedRevision = 0;
  private logPausedUntil = 0;
  /** The log has failed, and so has the attempt to save its commits in LMDB. */
  private isLogUnsaved = false;
  private hasOldLog: boolean;
  private hasWritten = false;

  /** Opens the folder, and creates it if needed. Reuses the environment that this thread has open. */
  static open(folder: string, readOnly = false): Environment {
    const path = resolve(folder);
    const present = opened.get(path);
    if (present !== undefined) {
      present.users++;
      return present;
    }
    const lockReleases: (() => void)[] = [];
    try {
      const environment = new Environment(path, readOnly, lockReleases);
      opened.set(path, environment);
      return environment;
    } catch (error) {
      for (const release of lockReleases) release();
      throw error;
    }
  }

  /** How many shards this thread has open. */
  static get count(): number {
    return opened.size;
  }

  private constructor(folder: string, readOnly: boolean, lockReleases: (() => void)[]) {
    this.folder = folder;
    this.dataPath = dataFileOf(folder);
    this.lockReleases = lockReleases;
    this.disk = new DiskGuard(folder);
    const isNew = !hasDataFile(folder);
    if (isNew) mkdirSync(folder, { recursive: true, mode: 0o700 });
    if (isMainThread && !checked.has(folder)) this.checkFiles(isNew);
    const mustLock = isMainThread && !readOnly;
    // Opening a shard that another process uses would reset that process's mutexes.
    if (mustLock)
      for (const path of isNew ? [folder] : [folder, this.dataPath]) lockReleases.push(lockShardPath(path));
    if (mustLock) prepareDataFile(folder);
    const options: RootDatabaseOptionsWithPath = {
      path: folder,
      noSubdir: false,
      encoding: 'binary',
      keyEncoding: 'binary',
      useVersions: true,
      readOnly,
      maxDbs: 1,
      mapSize: MAP_BYTES,
      overlappingSync: false,
      // Each write is its own transaction, so batching per event-loop turn would only add 0.1 ms.
      eventTurnBatching: false,
    };
    this.db = lmdb().open<Uint8Array, Buffer>(options);
    if (mustLock && isNew) lockReleases.push(lockShardPath(this.dataPath));
    this.dataFile = statSync(this.dataPath, { bigint: true });
    for (const path of [folder, dataFileOf(folder), join(folder, 'lock.mdb')]) inheritOwner(path);
    if (isNew) for (const path of [folder, dirname(folder), dirname(dirname(folder))]) flushFolder(path);
    this.database = new LmdbDatabase(this.db);
    this.logFile = new DiskLogFile(folder, (cause) => this.logFailed(cause));
    this.log = this.openLog();
    this.hasOldLog = existsSync(logFileOf(folder, { isOld: true }));
    this.logCheck = setInterval(() => this.checkLog(), LOG_CHECK_MS).unref();
    this.cacheFlusher = readOnly || writesThrough() ? undefined : openSync(dataFileOf(folder), 'r+');
  }

  /** Checks for conditions under which LMDB would crash instead of reporting an error. */
  private checkFiles(isNew: boolean): void {
    const { folder } = this;
    const lockFile = join(folder, 'lock.mdb');
    for (const path of [dataFileOf(folder), lockFile])
      accessSync(existsSync(path) ? path : folder, constants.R_OK | constants.W_OK);
    for (const path of logFilesOf(folder))
      if (existsSync(path)) accessSync(path, constants.R_OK | constants.W_OK);
    checkDataFile(folder);
    const obstacle = isNew || !existsSync(lockFile) ? this.disk.obstacle() : undefined;
    if (obstacle !== undefined) throw obstacle;
    checked.add(folder);
  }

  private openLog(): CommitLog {
    const { database, folder } = this;
    try {
      if (!database.hasKnownFormat())
        throw new ConfigError(`${folder} holds data of another program or of another version of Holdfast`);
      return new CommitLog(database, this.logFile, (name, bytes) => database.sharedMemory(name, bytes));
    } catch (error) {
      const mark = error instanceof LogDamage ? database.mark() : undefined;
      void this.db.close();
      if (!(error instanceof LogDamage)) throw error;
      // `holdfast doctor` opens links to the files.
      throw damagedFile(logFileOf(dirname(realpathSync(dataFileOf(folder))), mark), error.message);
    }
  }

  /** Closes the environment when its last user in this thread closes it. */
  async close(onUnclean: (cause: unknown) => void = () => {}): Promise<void> {
    // If the disk rejects this write, the folder is left as after a crash, and the next start recovers the log.
    if (this.users === 1 && this.hasWritten) await this.stopLog().catch(onUnclean);
    if (--this.users > 0) return;
    opened.delete(this.folder);
    clearInterval(this.logCheck);
    await Promise.all([this.db.close(), this.logFile.close()]);
    for (const release of this.lockReleases) release();
    if (this.cacheFlusher !== undefined) closeSync(this.cacheFlusher);
  }

  /** Moves all commits into the data file, which is then complete without the log, and readable by every version. */
  async stopLog(): Promise<void> {
    const obstacle = this.obstacle(0);
    if (obstacle !== undefined) throw obstacle;
    await this.write(() => undefined, 'stop');
  }

  /** Whether the next commit may go through the log. Call `obstacle` first. */
  get mayLog(): boolean {
    return this.disk.hasRoomForLog && performance.now() >= this.logPausedUntil;
  }

  private logFailed(cause: unknown): void {
    if (!(cause instanceof LogLost)) this.logPausedUntil = performance.now() + LOG_PAUSE_MS;
    this.onLogFailure(cause);
    // The caller may be in a transaction, or hold the log's mutex.
    queueMicrotask(() => void this.saveLog());
  }

  private checkLog(): void {
    if (this.isLogUnsaved) void this.saveLog();
    try {
      if (this.logFile.id !== undefined) this.log.checkFile();
    } catch {
      // The file has called `logFailed`.
    }
  }

  /** If the disk rejects this, the next write reports it, and `checkLog` tries again. */
  private async saveLog(): Promise<void> {
    this.isLogUnsaved = false;
    if (this.users > 0) await this.stopLog().catch(() => (this.isLogUnsaved = true));
  }

  /**
   *   displaced    the path no longer leads to the open file
   *   overwritten  the file has gone back to an older state, or a copy of the folder has replaced LMDB's readers
   */
  dataFileState(): 'intact' | 'displaced' | 'overwritten' {
    if (this.isDisplaced()) return 'displaced';
    try {
      this.database.refresh();
      if (this.hasGoneBack()) return 'overwritten';
      this.storedRevision = this.database.revision();
      return 'intact';
    } catch (error) {
      // This thread's entry in lock.mdb is no longer its own. The error's code is only EINVAL.
      if (String(error).includes('MDB_BAD_RSLOT')) return 'overwritten';
      throw error;
    }
  }

  private isDisplaced(): boolean {
    return !isSameFile(this.dataFile, fileAt(this.dataPath));
  }

  private hasGoneBack(): boolean {
    return this.database.revision() < this.storedRevision;
  }

  private dataFileLost(outcome: ShardOutcome): ShardError {
    return new ShardError(outcome, `${this.dataPath} was deleted or replaced`);
  }

  /** Writes a data file with all commits into the empty folder `target`, after the shard's own was displaced. */
  async copyOpenFile(target: string): Promise<void> {
    await this.explained(transact(this.db, () => this.log.transact('stop', () => undefined)));
    await this.db.backup(target, true);
  }

  /** Moves the log's commits into LMDB, if this thread is a writer and the disk allows it. */
  async drainLog(): Promise<void> {
    this.database.refresh();
    if (!this.hasWritten || this.log.pendingBytes() === 0 || this.obstacle(0) !== undefined) return;
    // The disk guard keeps a failure, and the next write reports it.
    await this.write(() => undefined).catch(() => undefined);
  }

  /** Returns an error if the disk can't take values of this size now, together with the log's commits. */
  obstacle(bytes: number): ShardError | undefined {
    return this.disk.obstacle(bytes + this.log.pendingBytes());
  }

  /** Returns everything committed so far, by any thread. */
  read(): Snapshot {
    return new Snapshot(this.database, this.log.refresh());
  }

  /**
   * Runs `run` in a write transaction, and resolves with its result once that is
   * durable. `run` must not throw after it has changed something: the library
   * would commit the change. It may run at any time until the promise settles,
   * but never after.
   */
  write<T>(run: (current: Snapshot) => T, logUse: LogUse = 'keep'): Promise<T> {
    let phase: 'waiting' | 'written' | 'over' = 'waiting';
    this.hasWritten = true;
    const transaction = transact(this.db, () => {
      if (phase === 'over') return undefined;
      if (this.isDisplaced() || this.hasGoneBack()) throw this.dataFileLost('rejected');
      phase = 'written';
      return this.log.transact(logUse, () => run(new Snapshot(this.database)));
    }) as Promise<T>;
    return this.inTime(this.confirmed(this.explained(transaction)), () => {
      const outcome = phase === 'written' ? 'unknown' : 'rejected';
      phase = 'over';
      return outcome;
    });
  }

  private async confirmed<T>(written: Promise<T>): Promise<T> {
    const result = await written;
    if (this.cacheFlusher !== undefined) await this.orUnknown(promisify(fdatasync)(this.cacheFlusher));
    if (this.dataFileState() !== 'intact') throw this.dataFileLost('unknown');
    if (this.hasOldLog && this.database.mark()?.isOld !== true) {
      this.hasOldLog = false;
      rmSync(logFileOf(this.folder, { isOld: true }), { force: true });
    }
    return result;
  }

  /** Commits through the log. See `Appended`. */
  append(termKey: Buffer, expectedRevision: number, edits: readonly Edit[]): Appended {
    const appended = this.log.append(termKey, expectedRevision, edits);
    if (typeof appended === 'string') return appended;
    const confirmed = appended.then(
      (revision) => {
        if (this.isDisplaced()) throw this.dataFileLost('unknown');
        // The append has checked the log, and in a way that doesn't slow the next write.
        this.logCheck.refresh();
        return revision;
      },
      (failure: unknown) => this.saveFailed(failure),
    );
    return this.inTime(confirmed, () => 'unknown');
  }

  /** Makes a commit durable in LMDB that the log could not take. */
  private async saveFailed(failure: unknown): Promise<number> {
    if (!(failure instanceof AppendFailure)) throw this.disk.failed(failure, 'unknown');
    const { cause, revision } = failure;
    if (this.disk.isNoSpace(cause)) throw this.disk.failed(cause, 'unknown');
    try {
      await this.stopLog();
    } catch (error) {
      throw new ShardError('unknown', (error as Error).message, error as ShardError);
    }
    return revision;
  }

  /** Resolves when the transactions that are in progress in any thread have ended. It flushes nothing. */
  async transactionsEnded(): Promise<void> {
    await this.inTime(this.explained(transact(this.db, () => undefined)), () => 'rejected');
  }

  private explained<T>(transaction: Promise<T>): Promise<T> {
    return transaction.catch(async (error: unknown) => {
      throw await this.toShardError(error);
    });
  }

  private orUnknown<T>(flushed: Promise<T>): Promise<T> {
    return flushed.catch((error: unknown) => {
      throw this.disk.failed(error, 'unknown');
    });
  }

  /** @param late returns the outcome to report if the write times out */
  private inTime<T>(written: Promise<T>, late: () => ShardOutcome): Promise<T> {
    return within(LIMITS.commitTimeoutMs, written, () => {
      throw new ShardError(late(), `the disk took more than ${LIMITS.commitTimeoutMs} ms`, {
        reason: 'slow_disk',
      });
    });
  }

  /**
   * A transaction that failed while its pages were written or flushed never takes effect, because the
   * meta page was not changed. If writing the meta page itself failed, LMDB rejects all further calls,
   * including reads, and it is unknown what the next process will find.
   */
  private async toShardError(error: unknown): Promise<ShardError> {
    if (error instanceof ShardError) return error;
    // lmdb-js reports the cause of a failed commit in a separate promise.
    const { commitError } = error as { commitError?: Promise<never> };
    const cause = commitError === undefined ? error : await commitError.catch((reason: unknown) => reason);
    let outcome: ShardOutcome = 'rejected';
    try {
      this.database.refresh();
      this.database.revision();
    } catch {
      outcome = 'unknown';
    }
    return this.disk.failed(cause, outcome);
  }
}
