/**
 * The LMDB database of an embedded shard, without its commit log. The mod revision of a key is its LMDB version.
 * Two reserved keys sort after all others, which are UTF-8 text:
 *
 *   FF 'revision'  its version is the revision of the database. Its value names the format, and has the mark of
 *                  the commit log while that is in use, so that versions that can't read it reject the folder
 *   FF 'shape'     its version is the revision of the last change that watches are told of; a new watch checks it
 */
import { Buffer } from 'node:buffer';
import type { RootDatabase } from 'lmdb';
import { lmdb } from './lmdb.ts';
import type { Database } from './log/commit-log.ts';
import { type Edit, type LogMark, NUMBER_BYTES } from './log/format.ts';

const REVISION_KEY = reserved('revision');
const FORMAT = Buffer.from('holdfast 1');
/** Add this to every write that watches are told of. */
export const SHAPE_CHANGE = { key: reserved('shape'), value: FORMAT } as const;
const FORMAT_WITH_OLD_LOG = Buffer.from('holdfast 2');
const FORMAT_WITH_LOG = Buffer.from('holdfast 3');
const FILE_ID_AT = FORMAT_WITH_LOG.length;
const SALT_AT = FILE_ID_AT + NUMBER_BYTES;
const MARK_BYTES = SALT_AT + NUMBER_BYTES;

function reserved(name: string): Buffer {
  return Buffer.concat([Buffer.of(0xff), Buffer.from(name)]);
}

/** lmdb-js has this method, but its type declarations omit it. */
interface WithSharedBuffers {
  getUserSharedBuffer(name: Buffer, initial: ArrayBuffer): ArrayBuffer;
}

export class LmdbDatabase implements Database {
  readonly db: RootDatabase<Uint8Array, Buffer>;
  /** Size of the value that `modRevision` read last. */
  lastBytes = 0;

  constructor(db: RootDatabase<Uint8Array, Buffer>) {
    this.db = db;
  }

  /** Whether the database is empty or has a format of this version. */
  hasKnownFormat(): boolean {
    const format = this.db.getBinary(REVISION_KEY);
    if (format === undefined) return this.db.getKeysCount({ limit: 1 }) === 0;
    return FORMAT.equals(format) || this.mark() !== undefined;
  }

  /** Like LMDB's writer lock, the memory is shared by all threads for as long as one has the folder open. */
  sharedMemory(name: string, bytes: number): ArrayBuffer {
    const db = this.db as unknown as WithSharedBuffers;
    return db.getUserSharedBuffer(Buffer.from(name), new ArrayBuffer(bytes));
  }

  refresh(): void {
    this.db.resetReadTxn();
  }

  /** Returns the mod revision of a key, or 0 if it is absent. */
  modRevision(key: Buffer): number {
    const value = this.db.getBinaryFast(key);
    this.lastBytes = value?.length ?? 0;
    return value === undefined ? 0 : lmdb().getLastVersion();
  }

  revision(): number {
    return this.modRevision(REVISION_KEY);
  }

  mark(): LogMark | undefined {
    const value = this.db.getBinary(REVISION_KEY);
    if (value?.length !== MARK_BYTES) return undefined;
    const isOld = FORMAT_WITH_LOG.compare(value, 0, FILE_ID_AT) !== 0;
    if (isOld && FORMAT_WITH_OLD_LOG.compare(value, 0, FILE_ID_AT) !== 0) return undefined;
    return {
      isOld,
      fileId: value.readUIntLE(FILE_ID_AT, NUMBER_BYTES),
      salt: value.readUIntLE(SALT_AT, NUMBER_BYTES),
    };
  }

  apply(edit: Edit, revision: number): void {
    if ('value' in edit) void this.db.put(edit.key, edit.value, revision);
    else this.deleteRange(edit.key, edit.upTo, Infinity);
  }

  /** Deletes at most `keysMax` keys, and returns how many there were, counting up to one more. */
  deleteRange(start: Buffer, end: Buffer, keysMax: number): number {
    if (start.compare(end) >= 0) return 0;
    const keys = [...this.db.getKeys({ start, end, ...(keysMax !== Infinity && { limit: keysMax + 1 }) })];
    for (const key of keys.slice(0, keysMax)) void this.db.remove(key);
    return keys.length;
  }

  setRevision(revision: number, mark: LogMark | undefined): void {
    void this.db.put(REVISION_KEY, mark === undefined ? FORMAT : encodeMark(mark), revision);
  }

  /** Sets the revision within a transaction. The commit log adds its mark when the transaction ends. */
  advance(revision: number): void {
    this.setRevision(revision, undefined);
  }
}

function encodeMark({ fileId, salt }: LogMark): Buffer {
  const value = Buffer.concat([FORMAT_WITH_LOG], MARK_BYTES);
  value.writeUIntLE(fileId, FILE_ID_AT, NUMBER_BYTES);
  value.writeUIntLE(salt, SALT_AT, NUMBER_BYTES);
  return value;
}
