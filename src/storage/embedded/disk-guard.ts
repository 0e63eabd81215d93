/**
 * Keeps writes away from LMDB while they would fail. When a write fails, lmdb-js prints to standard
 * error from JavaScript and from C, which breaks the format of the log, and it formats a message
 * into a heap buffer that is too small for it.
 *
 *   writable ── less than the reserve is free ──► full ── enough is free ──► writable
 *       └── a write failed anyway (a quota, an I/O error) ──► failed ── a test write succeeds ──► writable
 */
import { Buffer } from 'node:buffer';
import { closeSync, openSync, rmSync, statSync, writeSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { threadId } from 'node:worker_threads';
import { LIMITS } from '../../platform/limits.ts';
import { ShardError, type ShardOutcome } from '../store.ts';
import { dataFileOf } from './data-file.ts';
import { type DiskSpace, diskSpaceOf } from './disk-space.ts';

/** No disk fills PLENTY_BYTES within PLENTY_MS, so the free space needn't be read before each write. */
const PLENTY_BYTES = 1024 ** 3;
const PLENTY_MS = 100;
/** The reserve of a tiny file system, as a share of its size. */
const RESERVE_SHARE_MAX = 1 / 8;
/** Deletions need only this share of the reserve, because they free pages for reuse. */
const DELETION_SHARE = 1 / 8;

const UNKNOWN_SPACE = { free: Infinity, size: Infinity } as const;

const MDB_MAP_FULL = -30792;
const { EDQUOT, EFBIG, EIO, ENOSPC } = constants.errno;
const NO_SPACE_CODES: ReadonlySet<number | undefined> = new Set([MDB_MAP_FULL, ENOSPC, EDQUOT, EFBIG]);
/** A short write with less free space than this was caused by a full disk. */
const SHORT_WRITE_FULL_BYTES = 64 * 1024 * 1024;

export class DiskGuard {
  private readonly folder: string;
  private plentyUntil = -Infinity;
  /** Why the last write failed, until a test write succeeds. */
  private failure: ShardError | undefined;
  private probedAt = 0;

  constructor(folder: string) {
    this.folder = folder;
  }

  /** Returns a `refused` error if a write must not be tried now. */
  obstacle(onlyDeletes = false): ShardError | undefined {
    const now = performance.now();
    if (this.failure !== undefined && now - this.probedAt >= LIMITS.diskProbeMs) {
      this.probedAt = now;
      this.failure = this.probe();
    }
    if (this.failure !== undefined || now < this.plentyUntil) return this.failure;
    const { free, size } = this.space();
    if (free >= PLENTY_BYTES) this.plentyUntil = now + PLENTY_MS;
    const reserve = Math.min(LIMITS.diskReserveBytes, size * RESERVE_SHARE_MAX);
    if (free >= (onlyDeletes ? reserve * DELETION_SHARE : reserve)) return undefined;
    const detail = `${this.folder} is full: less than ${Math.round(reserve / 1024)} KiB are free`;
    return new ShardError('rejected', detail, { noSpace: true });
  }

  /** Records that LMDB could not write, and returns the error for that write. */
  failed(cause: unknown, outcome: ShardOutcome = 'rejected'): ShardError {
    const { code } = cause as { code?: number };
    this.failure = this.errorOf(cause, code, 'rejected');
    this.probedAt = performance.now();
    return this.errorOf(cause, code, outcome);
  }

  private errorOf(cause: unknown, code: number | undefined, outcome: ShardOutcome): ShardError {
    // LMDB reports EIO if only a part of a write succeeded.
    const noSpace = NO_SPACE_CODES.has(code) || (code === EIO && this.space().free < SHORT_WRITE_FULL_BYTES);
    const message = cause instanceof Error ? cause.message : String(cause);
    const detail = `${this.folder} ${noSpace ? 'is full' : 'cannot be written'}: ${message}`;
    return new ShardError(outcome, detail, { noSpace, cause });
  }

  /**
   * Tests a write of the maximum commit size. It writes to a sparse file, at the offset where the data
   * file ends, because file sizes may be limited too.
   */
  private probe(): ShardError | undefined {
    const path = join(this.folder, `probe-${threadId}`);
    try {
      const end = statSync(dataFileOf(this.folder)).size;
      const bytes = Buffer.alloc(LIMITS.commitBytesMax);
      const descriptor = openSync(path, 'w');
      try {
        for (let at = 0; at < bytes.length;)
          at += writeSync(descriptor, bytes, at, bytes.length - at, end + at);
      } finally {
        closeSync(descriptor);
        rmSync(path);
      }
      return undefined;
    } catch (error) {
      return this.errorOf(error, -((error as NodeJS.ErrnoException).errno ?? 0), 'rejected');
    }
  }

  /** Returns infinite sizes if the file system reports none. Only a failed write then reveals a full disk. */
  private space(): DiskSpace {
    try {
      return diskSpaceOf(this.folder) ?? UNKNOWN_SPACE;
    } catch {
      return UNKNOWN_SPACE;
    }
  }
}
