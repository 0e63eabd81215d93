/** The file of a shard's commit log. It is filled with zeros when it is created, so a flush needs no metadata. */
import { Buffer } from 'node:buffer';
import {
  closeSync,
  constants,
  existsSync,
  fdatasync,
  fstatSync,
  fsyncSync,
  openSync,
  readSync,
  rmSync,
  write,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { inheritOwner } from '../../owned-files.ts';
import { fileAt, type FileIdentity, isSameFile } from '../file-identity.ts';
import { flushFolder, writesThrough } from '../flush.ts';
import type { LogFile } from './commit-log.ts';
import {
  BLOCK_BYTES,
  BLOCK_START_BYTES,
  encodeHeader,
  fileIdOf,
  isFrameOf,
  isHeaderOf,
  LOG_BYTES,
  type LogMark,
} from './format.ts';

/** The log's name doesn't end in `.log`, which cleaners delete. That of 0.11.0 did. */
export function logFileOf(folder: string, mark?: Pick<LogMark, 'isOld'>): string {
  return join(folder, mark?.isOld === true ? 'commits.log' : 'commits.dat');
}

/** The paths at which a shard may have a log. */
export function logFilesOf(folder: string): string[] {
  return [logFileOf(folder), logFileOf(folder, { isOld: true })];
}

/** The file was deleted, replaced or overwritten. The disk itself works. */
export class LogLost extends Error {}

/**
 * Returns undefined if there is no log. It reads from the end, in case another process is writing: a frame is
 * then never seen without the earlier frames that it relies on.
 */
export function readLog(path: string): Buffer | undefined {
  if (!existsSync(path)) return undefined;
  const descriptor = openSync(path, 'r');
  try {
    const log = Buffer.alloc(Math.min(LOG_BYTES, fstatSync(descriptor).size));
    for (let at = LOG_BYTES - BLOCK_BYTES; at >= 0; at -= BLOCK_BYTES)
      if (at < log.length) readSync(descriptor, log.subarray(at, at + BLOCK_BYTES), { position: at });
    return log;
  } finally {
    closeSync(descriptor);
  }
}

interface OpenFile extends FileIdentity {
  readonly id: number;
  readonly descriptor: number;
}

export class DiskLogFile implements LogFile {
  private readonly folder: string;
  private readonly path: string;
  private readonly onFailure: (cause: unknown) => void;
  private readonly blockStart = Buffer.alloc(BLOCK_START_BYTES);
  private opened: OpenFile | undefined;
  /** The last write. It never rejects. */
  private written: Promise<unknown> = Promise.resolve();

  /** @param onFailure is told why a call has failed. The file is then closed until the next `prepare` */
  constructor(folder: string, onFailure: (cause: unknown) => void) {
    this.folder = folder;
    this.path = logFileOf(folder);
    this.onFailure = onFailure;
  }

  get id(): number | undefined {
    return this.opened?.id;
  }

  read(mark: LogMark): Buffer | undefined {
    return readLog(logFileOf(this.folder, mark));
  }

  prepare(newId: number): void {
    void this.close();
    const { path } = this;
    try {
      const presentId = fileIdOf(readLog(path));
      if (presentId === undefined) rmSync(path, { force: true });
      const descriptor = openSync(path, constants.O_WRONLY | constants.O_CREAT);
      try {
        inheritOwner(path);
        if (presentId === undefined) fill(descriptor, newId);
        // An earlier process may have died before it flushed the file.
        fsyncSync(descriptor);
      } catch (error) {
        // After a failed flush, the page cache could show a file that the disk doesn't have.
        if (presentId === undefined) rmSync(path, { force: true });
        throw error;
      } finally {
        closeSync(descriptor);
      }
      flushFolder(this.folder);
      const writer = openSync(path, constants.O_RDWR | (writesThrough() ? constants.O_DSYNC : 0));
      const { dev, ino } = fstatSync(writer, { bigint: true });
      this.opened = { id: presentId ?? newId, descriptor: writer, dev, ino };
    } catch (error) {
      this.onFailure(error);
    }
  }

  check(): void {
    const { opened, path } = this;
    if (opened === undefined) throw new LogLost(`${path} was closed during a write`);
    try {
      const file = fileAt(path);
      if (!isSameFile(opened, file)) throw new LogLost(`${path} was ${file ? 'replaced' : 'deleted'}`);
      if (Number(file!.size) !== LOG_BYTES) throw new LogLost(`${path} was truncated`);
    } catch (error) {
      this.fail(error);
    }
    if (!isHeaderOf(this.startOfBlock(0), opened.id)) this.fail(new LogLost(`${path} was overwritten`));
  }

  /** It avoids `stat`: from Linux 6.13 on, that makes the next write update the inode, which slows it by half. */
  checkWritten(at: number, salt: number): void {
    if (this.opened !== undefined && this.pathHas(this.opened.id, at, salt)) return;
    this.check();
    this.fail(new LogLost(`${this.path} was overwritten`));
  }

  private pathHas(id: number, at: number, salt: number): boolean {
    const { blockStart } = this;
    let descriptor: number | undefined;
    try {
      descriptor = openSync(this.path, 'r');
      return (
        readSync(descriptor, blockStart, 0, 2, LOG_BYTES - 1) === 1 &&
        isHeaderOf(readBlockStart(descriptor, 0, blockStart), id) &&
        isFrameOf(readBlockStart(descriptor, at, blockStart), salt)
      );
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === 'ENOENT' ? false : this.fail(error);
    } finally {
      if (descriptor !== undefined) closeSync(descriptor);
    }
  }

  checkFrame(at: number, salt: number): void {
    if (!isFrameOf(this.startOfBlock(at), salt)) this.fail(new LogLost(`${this.path} was overwritten`));
  }

  private startOfBlock(at: number): Buffer {
    try {
      return readBlockStart(this.opened!.descriptor, at, this.blockStart);
    } catch (error) {
      return this.fail(error);
    }
  }

  private fail(cause: unknown): never {
    void this.close();
    this.onFailure(cause);
    throw cause;
  }

  write(at: number, frame: Buffer, isFirst: boolean): Promise<void> {
    const written = writeDurably(this.opened!.descriptor, at, frame, isFirst);
    this.written = written.catch(() => undefined);
    return written.catch((error: unknown) => this.fail(error));
  }

  /** Waits for the last write, whose descriptor must not be reused for another file meanwhile. */
  async close(): Promise<void> {
    const { opened } = this;
    this.opened = undefined;
    await this.written;
    if (opened !== undefined) closeSync(opened.descriptor);
  }
}

function readBlockStart(descriptor: number, at: number, target: Buffer): Buffer {
  readSync(descriptor, target.fill(0), 0, BLOCK_START_BYTES, at);
  return target;
}

/** Writes block by block, so that the page cache doesn't keep the file in large pages and flush those whole. */
function fill(descriptor: number, id: number): void {
  const zeros = Buffer.alloc(BLOCK_BYTES);
  for (let at = 0; at < LOG_BYTES; at += BLOCK_BYTES)
    checkComplete(
      writeSync(descriptor, at === 0 ? encodeHeader(id) : zeros, 0, BLOCK_BYTES, at),
      BLOCK_BYTES,
    );
}

async function writeDurably(descriptor: number, at: number, frame: Buffer, isFirst: boolean): Promise<void> {
  // LMDB's last transaction must be on the medium before the frames that it replaces are overwritten.
  if (!writesThrough() && isFirst) await promisify(fdatasync)(descriptor);
  const bytes = await new Promise<number>((resolve, reject) =>
    write(descriptor, frame, 0, frame.length, at, (error, count) => (error ? reject(error) : resolve(count))),
  );
  checkComplete(bytes, frame.length);
  if (!writesThrough()) await promisify(fdatasync)(descriptor);
}

function checkComplete(written: number, bytes: number): void {
  if (written < bytes) throw new Error(`only ${written} of ${bytes} bytes were written to the commit log`);
}
