/**
 * Checks the structure of an LMDB file before LMDB opens it. LMDB maps the file into memory and
 * trusts every offset in it, so a truncated or overwritten file ends the process with SIGBUS or
 * SIGSEGV and no message. This follows the same offsets with ordinary reads. It does not check values.
 *
 * The layout is that of lmdb-js 3.5 on 64-bit little-endian machines:
 *
 *   page := number:u64 txn:u64 pad:u16 flags:u16 lower:u16 upper:u16 nodeOffset:u16*
 *   node := size:u32 flags:u16 keyBytes:u16 key value      in a branch, the first 6 bytes are the child
 *   a large value := firstPage:u64 txn:u64 pages:u64       its bytes follow the header of that page
 *   pages 0 and 1 := header magic:u32 version:u32 address:u64 mapBytes:u64 tree[2] lastPage:u64 txn:u64
 *   tree := pageBytes:u32 flags:u16 depth:u16 pageCounts:u64[3] entries:u64 root:u64
 *
 * The first tree lists the free pages, the second has the data.
 */
import { Buffer } from 'node:buffer';
import {
  appendFileSync,
  closeSync,
  existsSync,
  fstatSync,
  openSync,
  readdirSync,
  readSync,
  statSync,
  truncateSync,
} from 'node:fs';
import { join } from 'node:path';
import { ConfigError } from '../../platform/config/error.ts';

const HAS_THIS_LAYOUT = process.arch === 'x64' || process.arch === 'arm64';

const MAGIC = 0xbeefc0de;
const HEADER_BYTES = 24;
const NODE_HEADER_BYTES = 8;
const LARGE_VALUE_BYTES = 24;
const META_BYTES = 160;
const META_PAGES = 2;
const PAGE_BYTES_MIN = 256;
const PAGE_BYTES_MAX = 65_536;
/** A kill can interrupt the write of the meta pages after one page of memory. */
const FIRST_WRITE_BYTES = 4_096;
const DEPTH_MAX = 32;
const NO_ROOT = 2n ** 64n - 1n;
const PageAt = { number: 0, flags: 18, lower: 20, upper: 22 } as const;
const MetaAt = { magic: 24, freeTree: 48, dataTree: 96, lastPage: 144, txn: 152 } as const;
const TreeAt = { pageBytes: 0, depth: 6, entries: 32, root: 40 } as const;
const PageKind = { branch: 1, leaf: 2, overflow: 4, meta: 8, mask: 0x6f } as const;
const NODE_HAS_LARGE_VALUE = 1;

class Damage extends Error {}

export function dataFileOf(folder: string): string {
  return join(folder, 'data.mdb');
}

/** False also if the file is what LMDB leaves when it is killed while creating it. */
export function hasDataFile(folder: string): boolean {
  return existsSync(dataFileOf(folder)) && !isUnfinished(folder);
}

/** Call this before LMDB opens the folder for writing. LMDB takes an empty file for a new one. */
export function prepareDataFile(folder: string): void {
  const path = dataFileOf(folder);
  // lmdb-js would create the data file first, and a kill could leave it without the lock file.
  if (!existsSync(path)) appendFileSync(join(folder, 'lock.mdb'), '');
  else if (isUnfinished(folder)) truncateSync(path);
}

/**
 * The lock file is created first, then the data file, and then its meta pages. Any other set of files shows a
 * truncated store: a used shard also has a commit log, and a copied backup has no lock file.
 */
function isUnfinished(folder: string): boolean {
  return (
    statSync(dataFileOf(folder)).size <= FIRST_WRITE_BYTES &&
    existsSync(join(folder, 'lock.mdb')) &&
    !readdirSync(folder).some((name) => name.startsWith('commits.'))
  );
}

/** Does nothing if the folder has no data file yet. @throws ConfigError if the file is damaged */
export function checkDataFile(folder: string): void {
  if (HAS_THIS_LAYOUT && hasDataFile(folder)) withDataFile(folder, (file) => file.check());
}

/**
 * Returns the two meta pages of a file that another process may be writing. They name the roots of the
 * newest snapshot.
 */
export function readMetaPages(folder: string): Buffer {
  return withDataFile(folder, (file) => file.metaPages());
}

export function damagedFile(path: string, how: string): ConfigError {
  return new ConfigError(
    `${path} is damaged: ${how}. Restore the folder from a backup ` +
      '(docs/operating/recovery.md, "A damaged data file")',
  );
}

function withDataFile<Result>(folder: string, work: (file: DataFile) => Result): Result {
  const path = dataFileOf(folder);
  const descriptor = openSync(path, 'r');
  try {
    return work(new DataFile(descriptor));
  } catch (error) {
    if (!(error instanceof Damage)) throw error;
    throw damagedFile(path, error.message);
  } finally {
    closeSync(descriptor);
  }
}

class DataFile {
  private readonly descriptor: number;
  private readonly visited = new Set<number>();
  private pageBytes = 0;
  private fileBytes = 0;
  private lastPage = 0;

  constructor(descriptor: number) {
    this.descriptor = descriptor;
  }

  check(): void {
    const meta = this.newestMeta();
    this.fileBytes = fstatSync(this.descriptor).size;
    this.lastPage = numberAt(meta, MetaAt.lastPage);
    try {
      this.checkTree(meta.subarray(MetaAt.freeTree));
      const entries = this.checkTree(meta.subarray(MetaAt.dataTree));
      const expected = numberAt(meta, MetaAt.dataTree + TreeAt.entries);
      if (entries !== expected) throw new Damage(`it has ${entries} of its ${expected} keys`);
    } catch (error) {
      // If the meta page has changed, a writer has reused pages during the check, and the file may well be
      // intact.
      if (this.newestMeta().equals(meta)) throw error;
    }
  }

  /** A read that overlaps a commit may be torn, so the pages are read until two reads agree. */
  metaPages(): Buffer {
    this.newestMeta();
    const read = (): Buffer => this.read(0, META_PAGES * this.pageBytes);
    for (;;) {
      const pages = read();
      if (pages.equals(read())) return pages;
    }
  }

  /**
   * Both meta pages must be valid: LMDB would silently use the other one instead of a damaged one, and so
   * lose a commit.
   */
  private newestMeta(): Buffer {
    const first = this.meta(0);
    this.pageBytes = first.readUInt32LE(MetaAt.freeTree + TreeAt.pageBytes);
    const isPowerOfTwo = (this.pageBytes & (this.pageBytes - 1)) === 0;
    if (!isPowerOfTwo || this.pageBytes < PAGE_BYTES_MIN || this.pageBytes > PAGE_BYTES_MAX)
      throw new Damage(`its header names a page size of ${this.pageBytes} bytes`);
    const second = this.meta(1);
    return numberAt(first, MetaAt.txn) >= numberAt(second, MetaAt.txn) ? first : second;
  }

  private meta(number: number): Buffer {
    const meta = this.read(number, META_BYTES);
    if (kindOf(meta) !== PageKind.meta || meta.readUInt32LE(MetaAt.magic) !== MAGIC)
      throw new Damage(`page ${number} is not an LMDB header`);
    return meta;
  }

  /** Returns the number of entries. */
  private checkTree(tree: Buffer): number {
    if (tree.readBigUInt64LE(TreeAt.root) === NO_ROOT) return 0;
    const depth = tree.readUInt16LE(TreeAt.depth);
    if (depth < 1 || depth > DEPTH_MAX) throw new Damage(`its header names a tree of depth ${depth}`);
    return this.checkPage(numberAt(tree, TreeAt.root), depth);
  }

  /** Returns the number of entries in and below the page. @param depth 1 for a leaf */
  private checkPage(number: number, depth: number): number {
    const page = this.page(number, depth > 1 ? PageKind.branch : PageKind.leaf, this.pageBytes);
    const lower = page.readUInt16LE(PageAt.lower);
    const upper = page.readUInt16LE(PageAt.upper);
    if (lower < 2 || lower > upper || HEADER_BYTES + upper > page.length) throw overwritten(number);
    let entries = 0;
    for (let offsetAt = 0; offsetAt < lower; offsetAt += 2) {
      const offset = page.readUInt16LE(HEADER_BYTES + offsetAt);
      const at = HEADER_BYTES + offset;
      if (offset < upper || at + NODE_HEADER_BYTES > page.length) throw overwritten(number);
      const valueAt = at + NODE_HEADER_BYTES + page.readUInt16LE(at + 6);
      if (valueAt > page.length) throw overwritten(number);
      if (depth > 1) entries += this.checkPage(page.readUIntLE(at, 6), depth - 1);
      else {
        if (!this.isLeafNode(page, at, valueAt)) throw overwritten(number);
        entries++;
      }
    }
    return entries;
  }

  private isLeafNode(page: Buffer, at: number, valueAt: number): boolean {
    const valueBytes = page.readUInt32LE(at);
    const flags = page.readUInt16LE(at + 4);
    if (valueAt === at + NODE_HEADER_BYTES) return false;
    if (flags !== NODE_HAS_LARGE_VALUE) return flags === 0 && valueAt + valueBytes <= page.length;
    if (valueAt + LARGE_VALUE_BYTES > page.length) return false;
    const first = numberAt(page, valueAt);
    this.page(first, PageKind.overflow, HEADER_BYTES);
    if (first * this.pageBytes + HEADER_BYTES + valueBytes > this.fileBytes) throw truncated(first);
    return true;
  }

  private page(number: number, kind: number, bytes: number): Buffer {
    if (number < META_PAGES || number > this.lastPage || this.visited.has(number))
      throw new Damage(`it has a wrong reference to page ${number}`);
    if ((number + 1) * this.pageBytes > this.fileBytes) throw truncated(number);
    this.visited.add(number);
    const page = this.read(number, bytes);
    if (numberAt(page, PageAt.number) !== number || kindOf(page) !== kind) throw overwritten(number);
    return page;
  }

  private read(number: number, bytes: number): Buffer {
    const buffer = Buffer.allocUnsafe(bytes);
    if (readSync(this.descriptor, buffer, 0, bytes, number * this.pageBytes) < bytes) throw truncated(number);
    return buffer;
  }
}

function numberAt(bytes: Buffer, at: number): number {
  return Number(bytes.readBigUInt64LE(at));
}

function kindOf(page: Buffer): number {
  return page.readUInt16LE(PageAt.flags) & PageKind.mask;
}

function truncated(page: number): Damage {
  return new Damage(`it is truncated, and page ${page} is incomplete or missing`);
}

function overwritten(page: number): Damage {
  return new Damage(`page ${page} is overwritten`);
}
