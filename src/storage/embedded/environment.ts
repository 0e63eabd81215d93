/**
 * The LMDB environment of one embedded shard in one thread: opening, writing
 * with a deadline, and revisions.
 *
 * Durability. By default (`overlappingSync`) lmdb-js resolves a write promise
 * when the write is visible, and flushes later. `db.flushed` does not cover
 * every kind of transaction, and after a crash of the process, pages of an
 * unflushed state could be reused. So this mode is off. LMDB then writes and
 * flushes the pages (fdatasync), then writes the meta page through (O_DSYNC),
 * and only then does the promise resolve and any reader see the change.
 * (Measured with 30 KB entries: the default mode saves nothing with one worker,
 * and a quarter of the latency with two.)
 *
 * Threads. Every worker thread opens the folder. lmdb-js shares one LMDB environment between them, whose
 * writer lock orders their transactions. The callback of a transaction runs on the thread that started
 * it, while a thread of libuv's pool holds the lock; that pool thread then writes and flushes. So each
 * write in progress occupies one pool thread (4 per process, unless UV_THREADPOOL_SIZE is set). Most
 * commits need no callback (`writeAt`). If a worker thread is terminated during a write, the lock stays
 * held, so the whole process must exit.
 *
 * Revisions. The mod revision of a key is its LMDB version. Two reserved keys
 * sort after all others, which are UTF-8 text:
 *   FF 'revision'  its version is the revision of the store; its value names the format
 *   FF 'shape'     its version is the revision of the last change other than a plain
 *                  commit; watches check it
 */
import { Buffer } from 'node:buffer';
import { accessSync, closeSync, constants, existsSync, fsyncSync, mkdirSync, openSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { isMainThread } from 'node:worker_threads';
import type { RootDatabase, RootDatabaseOptionsWithPath } from 'lmdb';
import { ConfigError } from '../../platform/config/error.ts';
import { LIMITS } from '../../platform/limits.ts';
import { inheritOwner } from '../owned-files.ts';
import { ShardError, type ShardOutcome } from '../store.ts';
import { checkDataFile, dataFileOf } from './data-file.ts';
import { DiskGuard } from './disk-guard.ts';
import { lmdb } from './lmdb.ts';
import { within } from '../../platform/clock.ts';

const REVISION_KEY = reserved('revision');
const SHAPE_KEY = reserved('shape');
const FORMAT = Buffer.from('holdfast 1');

/** LMDB allows 1978 bytes. */
const KEY_BYTES_MAX = 1_024;

/** Address space, not memory or disk. LMDB grows beyond it automatically, but remaps the file each time. */
export const MAP_BYTES = 1024 * 1024 * 1024;

function reserved(name: string): Buffer {
  return Buffer.concat([Buffer.of(0xff), Buffer.from(name)]);
}

/** @throws ShardError with the outcome `refused` if the key cannot be stored */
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
  readonly folder: string;
  readonly disk: DiskGuard;
  readonly db: RootDatabase<Uint8Array, Buffer>;
  private users = 1;
  private measuredBytes = 0;

  /** Opens the folder, and creates it if needed. Reuses the environment that this thread has open. */
  static open(folder: string, readOnly = false): Environment {
    const path = resolve(folder);
    const present = opened.get(path);
    if (present !== undefined) {
      present.users++;
      return present;
    }
    const environment = new Environment(path, readOnly);
    opened.set(path, environment);
    return environment;
  }

  /** How many shards this thread has open. */
  static get count(): number {
    return opened.size;
  }

  private constructor(folder: string, readOnly: boolean) {
    this.folder = folder;
    this.disk = new DiskGuard(folder);
    const isNew = !existsSync(dataFileOf(folder));
    if (isNew) mkdirSync(folder, { recursive: true });
    if (isMainThread && !checked.has(folder)) this.checkFiles(isNew);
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
    for (const path of [folder, dataFileOf(folder), join(folder, 'lock.mdb')]) inheritOwner(path);
    if (isNew) flushFolders(folder);
    this.checkFormat();
  }

  /** Checks for conditions under which LMDB would crash instead of reporting an error. */
  private checkFiles(isNew: boolean): void {
    const { folder } = this;
    const lockFile = join(folder, 'lock.mdb');
    for (const path of [dataFileOf(folder), lockFile])
      accessSync(existsSync(path) ? path : folder, constants.R_OK | constants.W_OK);
    checkDataFile(folder);
    const obstacle = isNew || !existsSync(lockFile) ? this.disk.obstacle() : undefined;
    if (obstacle !== undefined) throw obstacle;
    checked.add(folder);
  }

  private checkFormat(): void {
    const format = this.db.getBinary(REVISION_KEY);
    if (format === undefined ? this.db.getKeysCount({ limit: 1 }) === 0 : FORMAT.equals(format)) return;
    void this.db.close();
    throw new ConfigError(`${this.folder} holds data of another program or of another version of Holdfast`);
  }

  /** Closes the environment when its last user in this thread closes it. */
  async close(): Promise<void> {
    if (--this.users > 0) return;
    opened.delete(this.folder);
    await this.db.close();
  }

  /**
   * Runs `run` in a write transaction, and resolves with its result once that is
   * durable. `run` must not throw after it has changed something: the library
   * would commit the change. It may run at any time until the promise settles,
   * but never after.
   */
  write<T>(run: () => T): Promise<T> {
    let phase: 'waiting' | 'written' | 'over' = 'waiting';
    const transaction = this.db.transaction(() => {
      if (phase === 'over') return undefined;
      phase = 'written';
      return run();
    });
    return this.inTime(transaction as Promise<T>, () => {
      const outcome = phase === 'written' ? 'unknown' : 'rejected';
      phase = 'over';
      return outcome;
    });
  }

  /**
   * Makes the writes of `run` durable if the store is at `revision`, and otherwise resolves with false. A
   * pool thread does all the work, without waiting for this thread to run a callback. The pool thread may
   * read the values until `over` is called, which can be after a timeout.
   */
  writeAt(revision: number, run: () => void, over: () => void): Promise<boolean> {
    const written = this.db.ifVersion(REVISION_KEY, revision, run);
    written.then(over, over);
    return this.inTime(written, () => 'unknown');
  }

  /** @param late returns the outcome to report if the write times out */
  private inTime<T>(written: Promise<T>, late: () => ShardOutcome): Promise<T> {
    const explained = written.catch(async (error: unknown) => {
      throw await this.toShardError(error);
    });
    return within(LIMITS.commitTimeoutMs, explained, () => {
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
      this.refresh();
      this.revision();
    } catch {
      outcome = 'unknown';
    }
    return this.disk.failed(cause, outcome);
  }

  /** Makes the next read see everything committed so far, by any thread. */
  refresh(): void {
    this.db.resetReadTxn();
  }

  /** Returns the mod revision of a key, or 0 if it is absent. */
  modRevision(key: Buffer): number {
    const value = this.db.getBinaryFast(key);
    this.measuredBytes = value?.length ?? 0;
    return value === undefined ? 0 : lmdb().getLastVersion();
  }

  /** Size of the value that `modRevision` read last, in bytes. */
  lastBytes(): number {
    return this.measuredBytes;
  }

  revision(): number {
    return this.modRevision(REVISION_KEY);
  }

  /** The revision of the last change other than a plain commit. */
  shapeRevision(): number {
    return this.modRevision(SHAPE_KEY);
  }

  /** Sets the revision of the store. Call it within a transaction. */
  advance(revision: number, changesShape: boolean): void {
    void this.db.put(REVISION_KEY, FORMAT, revision);
    if (changesShape) void this.db.put(SHAPE_KEY, FORMAT, revision);
  }
}

/** The user may traverse the folder but not read it, or its file system can't flush folders. */
const NOT_FLUSHABLE: ReadonlySet<string | undefined> = new Set(['EACCES', 'EPERM', 'EINVAL']);

/** Flushes the parent folders where that is possible, so that a new file is durable. */
function flushFolders(folder: string): void {
  for (const path of [folder, dirname(folder), dirname(dirname(folder))]) {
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
}
