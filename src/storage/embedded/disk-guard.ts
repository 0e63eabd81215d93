/**
 * Keeps writes away from LMDB while they would fail. When a write fails, lmdb-js prints to standard
 * error from JavaScript and from C, which breaks the format of the log, and it formats a message
 * into a heap buffer that is too small for it.
 *
 *   writable ── the write would not fit ──── ──► full ── enough is free ──► writable
 *       └── a write failed anyway (a quota, an I/O error) ──► failed ── a test write succeeds ──► writable
 */
import { Buffer } from 'node:buffer';
import { closeSync, openSync, rmSync, statSync, writeSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { threadId } from 'node:worker_threads';
import { LIMITS } from '../../platform/limits.ts';
import { ShardError, type ShardOutcome, type ShardStatus } from '../store.ts';
import { dataFileOf } from './data-file.ts';
import { type DiskSpace, diskSpaceOf, type FileUse } from './disk-space.ts';

/** No disk fills PLENTY_BYTES within PLENTY_MS, so the free space needn't be read before each write. */
const PLENTY_BYTES = 1024 ** 3;
const PLENTY_MS = 100;
/** The reserve of a tiny file system, as a share of its size. */
const RESERVE_SHARE_MAX = 1 / 8;
/** Even a deletion needs this share of the reserve, because LMDB copies the pages that it changes. */
const LEAST_SHARE = 1 / 8;
/** A third of a small disk, up to this size, is no part of the capacity: partly filled pages waste that much. */
const SLACK_BYTES_MAX = 32 * 1024 * 1024;

/** With less free space than this many reserves, commits bypass the log, which must always fit into LMDB. */
const LOG_RESERVES = 4;

const UNKNOWN_SPACE = { free: Infinity, size: Infinity } as const;

const MDB_MAP_FULL = -30792;
const { EDQUOT, EFBIG, EIO, ENOSPC } = constants.errno;
const NO_SPACE_CODES: ReadonlySet<number | undefined> = new Set([MDB_MAP_FULL, ENOSPC, EDQUOT, EFBIG]);
/** A short write with less free space than this was caused by a full disk. */
const SHORT_WRITE_FULL_BYTES = 64 * 1024 * 1024;

export class DiskGuard {
  /** As of the last call of `obstacle`. */
  hasRoomForLog = false;
  private readonly folder: string;
  private plentyUntil = -Infinity;
  /** Why the last write failed, until a test write succeeds. */
  private failure: ShardError | undefined;
  private probedAt = 0;
  /** The free pages in the data file when it was last measured. */
  private reusableBytes = 0;

  constructor(folder: string) {
    this.folder = folder;
  }

  /** @param shards how many shards share the free space */
  measure({ bytes, bytesInUse }: FileUse, shards: number): ShardStatus['disk'] {
    const { free, size } = this.space();
    this.reusableBytes = Math.max(0, bytes - bytesInUse);
    if (size === Infinity) return undefined;
    const reserve = reserveOf(size);
    const usable = bytes + Math.max(0, free - reserve) / shards;
    return {
      capacityBytes: usable - Math.min(SLACK_BYTES_MAX, usable / 3),
      roomBytes: this.reusableBytes + (free - LEAST_SHARE * reserve) / shards,
    };
  }

  /**
   * Returns a `rejected` error if a write must not be tried now. Small writes may use the reserve, so that locks can
   * still end.
   * @param bytes the size of the write's values
   */
  obstacle(bytes = Infinity): ShardError | undefined {
    const now = performance.now();
    if (this.failure !== undefined && now - this.probedAt >= LIMITS.diskProbeMs) {
      this.probedAt = now;
      this.failure = this.probe();
    }
    if (this.failure !== undefined || now < this.plentyUntil) return this.failure;
    const { free, size } = this.space();
    if (free >= PLENTY_BYTES) this.plentyUntil = now + PLENTY_MS;
    this.hasRoomForLog = free >= LOG_RESERVES * LIMITS.diskReserveBytes;
    const reserve = reserveOf(size);
    // Values are rounded up to whole pages, and free pages may be too scattered for them.
    // The file never shrinks, so its free pages must also make up for a write that took more than expected.
    const growth = Math.max((-LEAST_SHARE * reserve) / 2, 2 * bytes - this.reusableBytes / 2);
    const needed = Math.min(reserve, LEAST_SHARE * reserve + growth);
    if (free >= needed) return undefined;
    const detail = `${this.folder} is full: less than ${Math.round(reserve / 1024)} KiB are free`;
    return new ShardError('rejected', detail, { noSpace: true });
  }

  /** Records that LMDB or the commit log could not write, and returns the error for that write. */
  failed(cause: unknown, outcome: ShardOutcome = 'rejected'): ShardError {
    this.failure = this.errorOf(cause, 'rejected');
    this.probedAt = performance.now();
    return this.errorOf(cause, outcome);
  }

  isNoSpace(cause: unknown): boolean {
    // LMDB's errors have the number in `code`, and Node's have it negated in `errno`.
    const { code: lmdbCode, errno } = cause as { code?: number; errno?: number };
    const code = errno === undefined ? lmdbCode : -errno;
    // LMDB reports EIO if only a part of a write succeeded.
    return NO_SPACE_CODES.has(code) || (code === EIO && this.space().free < SHORT_WRITE_FULL_BYTES);
  }

  private errorOf(cause: unknown, outcome: ShardOutcome): ShardError {
    const noSpace = this.isNoSpace(cause);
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
      return this.errorOf(error, 'rejected');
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

function reserveOf(diskBytes: number): number {
  return Math.min(LIMITS.diskReserveBytes, diskBytes * RESERVE_SHARE_MAX);
}
