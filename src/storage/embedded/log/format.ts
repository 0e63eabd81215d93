/**
 * The bytes of a shard's commit log, and how recovery reads them. Pure. docs/internals/journal.md, "The commit
 * log of an embedded shard", specifies the format.
 */
import { Buffer } from 'node:buffer';
import { crc32 } from 'node:zlib';

/** Each frame has blocks of its own, so a torn write can't damage an earlier frame. */
export const BLOCK_BYTES = 4_096;
/** The log's contents move into LMDB in one transaction, so this size bounds that pause. */
export const LOG_BYTES = 256 * BLOCK_BYTES;

/** Ids, salts and revisions are stored in six bytes. */
export const NUMBER_BYTES = 6;

const MAGIC = Buffer.from('holdfast commit log 1\n');
const FrameAt = {
  headerChecksum: 0,
  salt: 4,
  firstRevision: 10,
  bytes: 16,
  checksum: 20,
  edits: 24,
} as const;
const EditAt = { revision: 0, kind: 6, keyBytes: 7, valueBytes: 11, key: 15 } as const;
const Kind = { put: 0, delete: 1 } as const;

/** Stored in LMDB while the log is in use. Neither number is 0. */
export interface LogMark {
  /** Identifies the file. */
  readonly fileId: number;
  /** Identifies the frames that continue this state of LMDB. Every transaction draws a new salt. */
  readonly salt: number;
  /** The mark is that of 0.11.0, whose log has another name. Such a log is recovered, but never written. */
  readonly isOld?: boolean;
}

/** Puts a value, or deletes the keys in [key, upTo). */
export type Edit =
  { readonly key: Buffer; readonly value: Uint8Array } | { readonly key: Buffer; readonly upTo: Buffer };

export type LoggedEdit = Edit & { readonly revision: number };

/** Returns the last edit that puts or deletes this key. */
export function lastEditOf<Each extends Edit>(edits: readonly Each[], key: Buffer): Each | undefined {
  return edits.findLast((edit) =>
    'value' in edit ? edit.key.equals(key) : edit.key.compare(key) <= 0 && key.compare(edit.upTo) < 0,
  );
}

/** The mod revision that an edit leaves its keys with. */
export function modRevisionAfter(edit: LoggedEdit): number {
  return 'value' in edit ? edit.revision : 0;
}

/** The message completes the sentence "the log is damaged: …". */
export class LogDamage extends Error {}

export function encodeHeader(fileId: number): Buffer {
  const block = Buffer.alloc(BLOCK_BYTES);
  block.writeUIntLE(fileId, MAGIC.copy(block), NUMBER_BYTES);
  return block;
}

/** Returns undefined unless the bytes have the size and the header of a log. */
export function fileIdOf(log: Buffer | undefined): number | undefined {
  if (log?.length !== LOG_BYTES || !MAGIC.equals(log.subarray(0, MAGIC.length))) return undefined;
  return log.readUIntLE(MAGIC.length, NUMBER_BYTES);
}

/** How many bytes at the start of a block `isHeaderOf` and `isFrameOf` need. */
export const BLOCK_START_BYTES = MAGIC.length + NUMBER_BYTES;

export function isHeaderOf(block: Buffer, fileId: number): boolean {
  return (
    MAGIC.compare(block, 0, MAGIC.length) === 0 && block.readUIntLE(MAGIC.length, NUMBER_BYTES) === fileId
  );
}

export function isFrameOf(block: Buffer, salt: number): boolean {
  return block.readUIntLE(FrameAt.salt, NUMBER_BYTES) === salt;
}

export function editBytes(edit: Edit): number {
  return EditAt.key + edit.key.length + ('value' in edit ? edit.value : edit.upTo).length;
}

/** Returns the offset after the edit. */
export function writeEdit(target: Buffer, at: number, edit: Edit, revision: number): number {
  const { key } = edit;
  const value = 'value' in edit ? edit.value : edit.upTo;
  target.writeUIntLE(revision, at + EditAt.revision, NUMBER_BYTES);
  target[at + EditAt.kind] = 'value' in edit ? Kind.put : Kind.delete;
  target.writeUInt32LE(key.length, at + EditAt.keyBytes);
  target.writeUInt32LE(value.length, at + EditAt.valueBytes);
  target.set(key, at + EditAt.key);
  target.set(value, at + EditAt.key + key.length);
  return at + editBytes(edit);
}

/** The keys and values are views of `bytes`. */
export function readEdits(bytes: Buffer): LoggedEdit[] {
  const edits: LoggedEdit[] = [];
  for (let at = 0; at < bytes.length;) {
    const valueAt = at + EditAt.key + bytes.readUInt32LE(at + EditAt.keyBytes);
    const end = valueAt + bytes.readUInt32LE(at + EditAt.valueBytes);
    const revision = bytes.readUIntLE(at + EditAt.revision, NUMBER_BYTES);
    const key = bytes.subarray(at + EditAt.key, valueAt);
    const value = bytes.subarray(valueAt, end);
    edits.push(
      bytes[at + EditAt.kind] === Kind.put ? { revision, key, value } : { revision, key, upTo: value },
    );
    at = end;
  }
  return edits;
}

/** The size of the frame for edits of this size, in whole blocks. */
export function frameBytes(editsBytes: number): number {
  return Math.ceil((FrameAt.edits + editsBytes) / BLOCK_BYTES) * BLOCK_BYTES;
}

/** Writes a frame to the start of `target`, and returns that part. */
export function writeFrame(target: Buffer, salt: number, edits: Buffer): Buffer {
  const frame = target.subarray(0, frameBytes(edits.length));
  frame.writeUIntLE(salt, FrameAt.salt, NUMBER_BYTES);
  frame.writeUIntLE(edits.readUIntLE(EditAt.revision, NUMBER_BYTES), FrameAt.firstRevision, NUMBER_BYTES);
  frame.writeUInt32LE(edits.length, FrameAt.bytes);
  frame.writeUInt32LE(crc32(edits), FrameAt.checksum);
  frame.writeUInt32LE(headerChecksumOf(frame), FrameAt.headerChecksum);
  frame.set(edits, FrameAt.edits);
  return frame.fill(0, FrameAt.edits + edits.length);
}

function headerChecksumOf(frame: Buffer): number {
  return crc32(frame.subarray(FrameAt.salt, FrameAt.edits));
}

/**
 * Returns the edits that follow LMDB's `revision`, in order.
 *
 * A frame starts with the first commit that was not yet known to be durable. So the header of any frame proves
 * that all earlier revisions were flushed, and a missing one is damage. Without such a proof, an invalid frame
 * is a write that the crash interrupted.
 *
 * @param log undefined if there is no file
 * @throws LogDamage
 */
export function recoverEdits(log: Buffer | undefined, mark: LogMark, revision: number): LoggedEdit[] {
  if (log === undefined) throw new LogDamage('it is missing, and may have had commits that data.mdb lacks');
  if (log.length !== LOG_BYTES) throw new LogDamage(`it has ${log.length} of ${LOG_BYTES} bytes`);
  if (fileIdOf(log) !== mark.fileId) throw new LogDamage('its header does not belong to this data.mdb');
  const edits: LoggedEdit[] = [];
  for (let at = BLOCK_BYTES; at < LOG_BYTES; at += BLOCK_BYTES) {
    const frame = log.subarray(at);
    if (frame.readUIntLE(FrameAt.salt, NUMBER_BYTES) !== mark.salt) continue;
    if (frame.readUInt32LE(FrameAt.headerChecksum) !== headerChecksumOf(frame)) continue;
    const last = edits.at(-1)?.revision ?? revision;
    if (frame.readUIntLE(FrameAt.firstRevision, NUMBER_BYTES) > last + 1)
      throw new LogDamage(`the commit of revision ${last + 1} is unreadable, although it was flushed`);
    const bytes = frame.subarray(FrameAt.edits, FrameAt.edits + frame.readUInt32LE(FrameAt.bytes));
    if (frame.readUInt32LE(FrameAt.checksum) !== crc32(bytes)) continue;
    edits.push(...readEdits(bytes).filter((edit) => edit.revision > last));
  }
  return edits;
}
