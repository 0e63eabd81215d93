/**
 * How far the readers of the audit trail have come. A position is a revision of a shard, and means something only
 * within one history of that shard: a restore uses revisions again, and so does a new shard with an old name.
 */
import { isDeepStrictEqual } from 'node:util';
import { SHARD_ID_KEY } from '../slots/positions.ts';
import { RESTORES_KEY, TRAIL_READER_PREFIX, trailReaderKey } from '../slots/records.ts';
import { eachEntry, type ShardStore } from '../store.ts';

/** The id that the publishers share among the readers. Its position is that of the slowest one. */
export const KAFKA_READER = 'kafka';

export interface Position {
  readonly revision: number;
  /** Absent in old records, whose revisions are taken as they are. */
  readonly history?: string | undefined;
}

/** A reader's position in each shard, by name. Old bookmarks have only the first half. */
export interface Bookmark {
  readonly positions: Readonly<Record<string, number>>;
  readonly histories?: Readonly<Record<string, string>> | undefined;
}

export interface ReaderRecord extends Position {
  /** When the record was written, in ms since the epoch. */
  readonly at: number;
  /**
   * For how long other processes have seen no write of the reader (audit/reader-silence.ts). Absent in
   * old records.
   */
  readonly silentMs?: number;
}

export function positionIn({ positions, histories = {} }: Bookmark, shard: string): Position {
  return {
    revision: Object.hasOwn(positions, shard) ? positions[shard] : 0,
    history: Object.hasOwn(histories, shard) ? histories[shard] : undefined,
  };
}

export function bookmarkOf(byShard: readonly (readonly [string, Position])[]): Bookmark {
  return {
    positions: Object.fromEntries(byShard.map(([shard, { revision }]) => [shard, revision])),
    histories: Object.fromEntries(
      byShard.flatMap(([shard, { history }]) => (history === undefined ? [] : [[shard, history]])),
    ),
  };
}

/** Returns the revision up to which a reader has passed the entries of the given history. */
export function passedIn(history: string, position: Position | undefined): number {
  return position !== undefined && (position.history ?? history) === history ? position.revision : 0;
}

/** Returns a string that changes with each accepted restore, and with the shard's identity. @throws ShardError */
export async function readHistory(store: ShardStore): Promise<string> {
  const entries = await Promise.all([store.get(SHARD_ID_KEY), store.get(RESTORES_KEY)]);
  return entries.map((entry) => Buffer.from(entry?.value ?? []).toString()).join('/');
}

/** Returns the records by reader id. @throws ShardError */
export async function readReaders(store: ShardStore): Promise<Map<string, ReaderRecord>> {
  const readers = new Map<string, ReaderRecord>();
  await eachEntry(store, TRAIL_READER_PREFIX, {}, ({ key, value }) => {
    readers.set(key.slice(TRAIL_READER_PREFIX.length), decodeReader(value));
  });
  return readers;
}

/** Replaces a reader's record if it is still `before`. Without `after`, it deletes the record. @throws ShardError */
export async function replaceReader(
  store: ShardStore,
  id: string,
  before: ReaderRecord,
  after?: ReaderRecord,
): Promise<void> {
  const found = await store.get(trailReaderKey(id));
  if (found === undefined || !isDeepStrictEqual(decodeReader(found.value), before)) return;
  const { key, modRevision } = found;
  const change =
    after === undefined ? { delete: key } : { put: key, value: Buffer.from(JSON.stringify(after)) };
  await store.txn({ compares: [{ key, modRevision }], changes: [{ ...change, unwatched: true }] });
}

function decodeReader(value: Uint8Array): ReaderRecord {
  return JSON.parse(Buffer.from(value).toString()) as ReaderRecord;
}

/** @throws ShardError */
export async function writeReader(store: ShardStore, id: string, record: ReaderRecord): Promise<void> {
  const value = Buffer.from(JSON.stringify({ silentMs: 0, ...record }));
  await store.txn({ compares: [], changes: [{ put: trailReaderKey(id), value, unwatched: true }] });
}
