/** Reads one state of an embedded shard: a snapshot of LMDB, and the edits of the commit log that follow it. */
import { Buffer } from 'node:buffer';
import type { KeyValue } from '../store.ts';
import { type LmdbDatabase, SHAPE_CHANGE } from './database.ts';
import { lmdb } from './lmdb.ts';
import { lastEditOf, type LoggedEdit, modRevisionAfter } from './log/format.ts';

/** A key without its value. */
export interface KeyInfo {
  readonly key: string;
  readonly modRevision: number;
  readonly valueBytes: number;
}

type Put = Extract<LoggedEdit, { value: unknown }>;
type Deletion = Extract<LoggedEdit, { upTo: unknown }>;

/** What the log changes in a range: the puts that still apply, and all deletions. Both are sorted by key. */
interface Overlay {
  readonly puts: readonly Put[];
  readonly deletions: readonly Deletion[];
}

/** Use it before the next `await`, because LMDB's snapshot may change then. */
export class Snapshot {
  private readonly database: LmdbDatabase;
  private readonly logged: readonly LoggedEdit[];

  /** @param logged in the order in which they were committed */
  constructor(database: LmdbDatabase, logged: readonly LoggedEdit[] = []) {
    this.database = database;
    this.logged = logged;
  }

  revision(): number {
    return this.logged.at(-1)?.revision ?? this.database.revision();
  }

  /** The revision of the last change that watches are told of. */
  shapeRevision(): number {
    return this.modRevision(SHAPE_CHANGE.key);
  }

  /** Returns 0 if the key is absent. */
  modRevision(key: Buffer): number {
    const edit = lastEditOf(this.logged, key);
    return edit === undefined ? this.database.modRevision(key) : modRevisionAfter(edit);
  }

  get(key: Buffer): KeyValue | undefined {
    const edit = lastEditOf(this.logged, key);
    if (edit !== undefined) return 'value' in edit ? entryOf(edit) : undefined;
    const value = this.database.db.getBinary(key);
    return value && { key: key.toString('utf8'), value, modRevision: lmdb().getLastVersion() };
  }

  /** The entries in [start, end), in key order. */
  entries(start: Buffer, end: Buffer): Iterable<KeyValue> {
    return merge(
      this.overlayOf(start, end),
      this.database.db.getRange({ start, end, versions: true }),
      ({ key }) => key,
      ({ key, value, version }) => ({ key: key.toString('utf8'), value, modRevision: version! }),
      entryOf,
    );
  }

  /** Like `entries`. lmdb-js returns the version of a key only with its value, so this still reads every value. */
  keys(start: Buffer, end: Buffer): Iterable<KeyInfo> {
    const { database } = this;
    return merge(
      this.overlayOf(start, end),
      database.db.getKeys({ start, end }),
      (key) => key,
      (key) => ({
        key: key.toString('utf8'),
        modRevision: database.modRevision(key),
        valueBytes: database.lastBytes,
      }),
      ({ key, value, revision }) => ({
        key: key.toString('utf8'),
        modRevision: revision,
        valueBytes: value.length,
      }),
    );
  }

  private overlayOf(start: Buffer, end: Buffer): Overlay {
    // Latin-1 strings sort like their bytes, and compare faster than buffers.
    const puts = new Map<string, Put>();
    const deletions: Deletion[] = [];
    for (const edit of this.logged) {
      if (edit.key.compare(end) >= 0) continue;
      if ('value' in edit) {
        if (edit.key.compare(start) >= 0) puts.set(edit.key.toString('latin1'), edit);
      } else if (edit.upTo.compare(start) > 0) {
        deletions.push(edit);
        const [from, to] = [edit.key.toString('latin1'), edit.upTo.toString('latin1')];
        for (const key of puts.keys()) if (key >= from && key < to) puts.delete(key);
      }
    }
    return { puts: [...puts.values()].sort(byKey), deletions: deletions.sort(byKey) };
  }
}

/** Applies the overlay to the stored items, which are sorted by key. */
function* merge<Stored, Result>(
  { puts, deletions }: Overlay,
  stored: Iterable<Stored>,
  keyOf: (item: Stored) => Buffer,
  fromStored: (item: Stored) => Result,
  fromPut: (put: Put) => Result,
): Generator<Result> {
  let put = 0;
  let deletion = 0;
  for (const item of stored) {
    const key = keyOf(item);
    let order = 1;
    while (put < puts.length && (order = puts[put].key.compare(key)) <= 0) {
      yield fromPut(puts[put++]);
      if (order === 0) break;
    }
    // Of the deletions that end after this key, the first one begins earliest.
    while (deletion < deletions.length && deletions[deletion].upTo.compare(key) <= 0) deletion++;
    const isDeleted = deletion < deletions.length && deletions[deletion].key.compare(key) <= 0;
    if (order !== 0 && !isDeleted) yield fromStored(item);
  }
  while (put < puts.length) yield fromPut(puts[put++]);
}

function byKey(a: LoggedEdit, b: LoggedEdit): number {
  return a.key.compare(b.key);
}

/** Copies the value, which later reads share. */
function entryOf({ key, value, revision }: Put): KeyValue {
  return { key: key.toString('utf8'), value: Buffer.from(value), modRevision: revision };
}
