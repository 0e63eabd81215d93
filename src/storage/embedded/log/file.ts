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
import { flushFolder, writesThrough } from '../flush.ts';
import type { LogFile } from './commit-log.ts';
import { BLOCK_BYTES, encodeHeader, fileIdOf, LOG_BYTES } from './format.ts';

const OUT_OF_DESCRIPTORS: ReadonlySet<string | undefined> = new Set(['EMFILE', 'ENFILE']);

export function logFileOf(folder: string): string {
  return join(folder, 'commits.log');
}

/**
 * Returns undefined if there is no log. It reads from the end, in case another process is writing: a frame is
 * then never seen without the earlier frames that it relies on.
 */
export function readLog(folder: string): Buffer | undefined {
  if (!existsSync(logFileOf(folder))) return undefined;
  const descriptor = openSync(logFileOf(folder), 'r');
  try {
    const log = Buffer.alloc(Math.min(LOG_BYTES, fstatSync(descriptor).size));
    for (let at = LOG_BYTES - BLOCK_BYTES; at >= 0; at -= BLOCK_BYTES)
      if (at < log.length) readSync(descriptor, log.subarray(at, at + BLOCK_BYTES), { position: at });
    return log;
  } finally {
    closeSync(descriptor);
  }
}

export class DiskLogFile implements LogFile {
  private readonly folder: string;
  private opened: { readonly id: number; readonly descriptor: number } | undefined;
  /** The last write. It never rejects. */
  private written: Promise<unknown> = Promise.resolve();

  constructor(folder: string) {
    this.folder = folder;
  }

  get id(): number | undefined {
    return this.opened?.id;
  }

  read(): Buffer | undefined {
    return readLog(this.folder);
  }

  prepare(newId: number): void {
    void this.close();
    const path = logFileOf(this.folder);
    try {
      const presentId = fileIdOf(this.read());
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
      const flags = constants.O_WRONLY | (writesThrough() ? constants.O_DSYNC : 0);
      this.opened = { id: presentId ?? newId, descriptor: openSync(path, flags) };
    } catch (error) {
      // Commits go on through LMDB, which needs no further descriptor. The process reports the shortage.
      if (!OUT_OF_DESCRIPTORS.has((error as NodeJS.ErrnoException).code)) throw error;
    }
  }

  write(at: number, frame: Buffer, isFirst: boolean): Promise<void> {
    const written = writeDurably(this.opened!.descriptor, at, frame, isFirst);
    this.written = written.catch(() => undefined);
    return written;
  }

  /** Waits for the last write, whose descriptor must not be reused for another file meanwhile. */
  async close(): Promise<void> {
    const { opened } = this;
    this.opened = undefined;
    await this.written;
    if (opened !== undefined) closeSync(opened.descriptor);
  }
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
