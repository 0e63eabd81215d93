/**
 * Reads a snapshot of etcd without a server or `etcdutl`, which may not be installed where a command runs.
 * The file is a bbolt database: a B+ tree of buckets, each of
 * which is another tree. All integers of bbolt are little-endian here.
 *
 *   page    id:u64 flags:u16 count:u16 overflow:u32 element*
 *   branch  offset:u32 keyLength:u32 page:u64
 *   leaf    flags:u32 offset:u32 keyLength:u32 valueLength:u32    (the offset counts from the element)
 *   bucket  rootPage:u64 sequence:u64, and the page itself if rootPage is 0
 *
 * etcd's bucket "key" maps each revision (main:u64be "_" sub:u64be, and "t" for a deletion) to a KeyValue.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { WireReader } from '../grpc/wire.ts';

const MAGIC = 0xed0c_daed;
/** Offsets in the two meta pages, of which the one with the higher transaction id is current. */
const Meta = { magic: 16, pageBytes: 24, root: 32, transaction: 64, end: 80 } as const;
const PageKind = { branch: 1, leaf: 2 } as const;
/** The size of a page's header, of an element, and of a bucket's header. */
const UNIT_BYTES = 16;
const REVISION_BYTES = 17;
/** Only a damaged file has a deeper tree. */
const DEPTH_MAX = 32;

export interface SnapshotContent {
  readonly revision: number;
  /** The mod revision of each key that exists at that revision. */
  readonly keys: ReadonlyMap<string, number>;
}

/** @throws Error if the file is not a snapshot */
export function readSnapshot(path: string): SnapshotContent {
  const descriptor = openSync(path, 'r');
  try {
    const file = new BoltFile(descriptor);
    const keys = new Map<string, number>();
    let revision = 1;
    for (const [at, value] of file.bucket('key')) {
      revision = Number(at.readBigUInt64BE());
      const fields = new WireReader(value);
      // The key is the first field, and is never empty.
      fields.next();
      const key = Buffer.from(fields.value()).toString();
      if (at.length > REVISION_BYTES) keys.delete(key);
      else keys.set(key, revision);
    }
    // A compaction may have removed the last revision, if that was a deletion.
    for (const [name, at] of file.bucket('meta'))
      if (name.toString().endsWith('CompactRev')) revision = Math.max(revision, Number(at.readBigUInt64BE()));
    return { revision, keys };
  } catch (error) {
    throw new Error(`${path} is not a snapshot of etcd: ${(error as Error).message}`, { cause: error });
  } finally {
    closeSync(descriptor);
  }
}

class BoltFile {
  private readonly descriptor: number;
  private readonly bytes: number;
  private readonly pageBytes: number;
  private readonly root: bigint;

  constructor(descriptor: number) {
    this.descriptor = descriptor;
    this.bytes = fstatSync(descriptor).size;
    const first = this.read(0, Meta.end);
    if (first.readUInt32LE(Meta.magic) !== MAGIC) throw new Error('it has no bbolt header');
    this.pageBytes = first.readUInt32LE(Meta.pageBytes);
    const second = this.read(this.pageBytes, Meta.end);
    const isSecondNewer = second.readBigUInt64LE(Meta.transaction) > first.readBigUInt64LE(Meta.transaction);
    this.root = (isSecondNewer ? second : first).readBigUInt64LE(Meta.root);
  }

  /** Returns the keys and values of a bucket, in key order. */
  bucket(name: string): Iterable<[Buffer, Buffer]> {
    for (const [key, value] of this.entries(this.page(this.root), 0)) {
      if (key.toString() !== name) continue;
      const root = value.readBigUInt64LE();
      return this.entries(root === 0n ? value.subarray(UNIT_BYTES) : this.page(root), 0);
    }
    throw new Error(`it has no bucket "${name}"`);
  }

  private *entries(page: Buffer, depth: number): Generator<[Buffer, Buffer]> {
    const kind = page.readUInt16LE(8);
    if (depth > DEPTH_MAX || (kind !== PageKind.branch && kind !== PageKind.leaf))
      throw new Error('its tree is damaged');
    for (let at = UNIT_BYTES; at <= page.readUInt16LE(10) * UNIT_BYTES; at += UNIT_BYTES) {
      if (kind === PageKind.branch) {
        yield* this.entries(this.page(page.readBigUInt64LE(at + 8)), depth + 1);
        continue;
      }
      const keyAt = at + page.readUInt32LE(at + 4);
      const valueAt = keyAt + page.readUInt32LE(at + 8);
      yield [page.subarray(keyAt, valueAt), page.subarray(valueAt, valueAt + page.readUInt32LE(at + 12))];
    }
  }

  private page(id: bigint): Buffer {
    const at = Number(id) * this.pageBytes;
    const first = this.read(at, this.pageBytes);
    const overflow = first.readUInt32LE(12);
    return overflow === 0 ? first : this.read(at, (1 + overflow) * this.pageBytes);
  }

  private read(at: number, length: number): Buffer {
    if (at + length > this.bytes) throw new Error('it is truncated');
    const bytes = Buffer.alloc(length);
    readSync(this.descriptor, bytes, 0, length, at);
    return bytes;
  }
}
