/**
 * The store interface over LMDB and a commit log, in a folder of this machine. `npm start` uses
 * it, because it needs no other software.
 *
 * The data folder is locked to one process (folder-lock.ts), so there are no leases. All terms of the
 * previous process have ended, and cluster/admin/open-shards.ts deletes them before the first worker
 * starts.
 *
 * Differences from etcd, all allowed by the interface:
 * - there is no history: a range at any revision but the current one rejects
 * - a transaction that only deletes, and finds more than DELETE_KEYS keys, runs
 *   in several steps in key order, each with all compares
 * - a watch is reset by the deletion of a range, and gets the writes of different threads in any order (watch.ts)
 */
import type {
  Change,
  Commit,
  CommitResult,
  KeyValue,
  Page,
  RangeOptions,
  ShardStatus,
  ShardStore,
  Txn,
  TxnResult,
  Watch,
  WatchEvent,
} from '../store.ts';
import { ShardError } from '../store.ts';
import { SHAPE_CHANGE } from './database.ts';
import { fileUseOf } from './disk-space.ts';
import { EMBEDDED_ENGINE } from './engine.ts';
import { encodeBound, encodeKey, Environment } from './environment.ts';
import { lmdb } from './lmdb.ts';
import type { Edit } from './log/format.ts';
import type { Snapshot } from './snapshot.ts';
import { Watches } from './watch.ts';

/** Number of keys to delete in one step, which blocks the thread and all writers for about 5 ms. */
const DELETE_KEYS = 2_000;

/** A page ends early at this size, as it must with etcd. */
const PAGE_BYTES = 3 * 1024 * 1024;

/** A page of keys ends early after reading values of this size, which takes about 3 ms. */
const KEYS_PAGE_BYTES = 16 * 1024 * 1024;

/**
 * Opens the shard for this thread. Any number of threads of one process may open
 * it, but no other process (folder-lock.ts).
 *
 * @param shard.folder the folder of this shard, created if missing
 * @throws ConfigError if the folder is damaged or contains other data; ShardError or an error of
 * `node:fs` if it cannot be used
 */
export function openEmbeddedStore(shard: {
  readonly name: string;
  readonly folder: string;
  readonly readOnly?: boolean;
}): ShardStore {
  return new EmbeddedStore(shard.name, Environment.open(shard.folder, shard.readOnly));
}

class EmbeddedStore implements ShardStore {
  readonly name: string;
  readonly engine = EMBEDDED_ENGINE;
  private readonly environment: Environment;
  private readonly watches: Watches;
  private closed = false;

  constructor(name: string, environment: Environment) {
    this.name = name;
    this.environment = environment;
    this.watches = new Watches(environment.folder);
  }

  async get(key: string): Promise<KeyValue | undefined> {
    return this.read().get(encodeKey(key));
  }

  async range(from: string, to: string, options: RangeOptions): Promise<Page> {
    const snapshot = this.read();
    const revision = snapshot.revision();
    if (options.revision !== undefined && options.revision !== revision) {
      throw new ShardError(
        'rejected',
        `no history: revision ${options.revision} is not the current ${revision}`,
      );
    }
    const start = encodeBound(from);
    const end = encodeBound(to);
    if (Buffer.compare(start, end) >= 0) return { entries: [], revision, more: false };
    const read = options.keysOnly === true ? readKeys : readEntries;
    return { ...read(snapshot, start, end, options.limit), revision };
  }

  async changedAfter(from: string, to: string, revision: number, limit: number): Promise<Page> {
    const snapshot = this.read();
    const entries: KeyValue[] = [];
    let more = false;
    let total = 0;
    for (const entry of snapshot.entries(encodeBound(from), encodeBound(to))) {
      total++;
      if (entry.modRevision <= revision) continue;
      more = entries.length === limit;
      if (more) break;
      entries.push(entry);
    }
    return { entries, revision: snapshot.revision(), more, total };
  }

  txn(txn: Txn): Promise<TxnResult> {
    const watched = txn.changes.filter(isWatched);
    return this.told(watched, this.runTxn(txn, watched.length > 0));
  }

  commit(commit: Commit): Promise<CommitResult> {
    const watched = commit.changes.filter(isWatched);
    return this.told(watched, this.runCommit(commit, watched.length > 0));
  }

  private async told<Result extends CommitResult>(
    watched: Change[],
    write: Promise<Result>,
  ): Promise<Result> {
    try {
      const result = await write;
      if (result.succeeded) this.watches.written(watched, result.revision);
      return result;
    } catch (error) {
      this.watches.failed(watched);
      throw error;
    }
  }

  private async runTxn(txn: Txn, hasWatched: boolean): Promise<TxnResult> {
    this.check();
    const compares = txn.compares.map(({ key, modRevision }) => ({ key: encodeKey(key), modRevision }));
    const gets = (txn.orElseGet ?? []).map(encodeKey);
    const compare = (current: Snapshot): TxnResult => {
      const succeeded = compares.every(({ key, modRevision }) => current.modRevision(key) === modRevision);
      const found = succeeded ? [] : gets.flatMap((key) => current.get(key) ?? []);
      return { succeeded, revision: current.revision(), found };
    };
    if (txn.changes.length === 0) return compare(this.read());
    const edits = txn.changes.map(editOf);
    const deletesOnly = edits.every((edit) => 'upTo' in edit);
    const { database } = this.environment;
    this.checkDisk(txn.changes, 0);
    for (;;) {
      let complete = true;
      const result = await this.environment.write((current): TxnResult => {
        const compared = compare(current);
        if (!compared.succeeded) return compared;
        const revision = compared.revision + 1;
        const done = this.apply(edits, revision, deletesOnly ? DELETE_KEYS : Infinity);
        complete = done.complete;
        if (!done.changed) return compared;
        if (hasWatched) database.apply(SHAPE_CHANGE, revision);
        database.advance(revision);
        return { ...compared, revision };
      });
      if (complete) return result;
    }
  }

  /** Asynchronous, so that an invalid key rejects like every other error. */
  private async runCommit(commit: Commit, hasWatched: boolean): Promise<CommitResult> {
    this.check();
    this.checkDisk(commit.changes, commit.entryEnd - commit.entryAt);
    const { environment } = this;
    const { database, mayLog } = environment;
    const { expectedRevision, changes } = commit;
    const termKey = encodeKey(commit.termKey);
    const edits = [
      { key: termKey, value: commit.termValue },
      { key: encodeKey(commit.journalKey), value: commit.buffer.subarray(commit.entryAt, commit.entryEnd) },
      ...changes.map(editOf),
    ];
    if (hasWatched) edits.push(SHAPE_CHANGE);
    let appended = mayLog ? environment.append(termKey, expectedRevision, edits) : 'declined';
    if (appended === 'sealed') {
      // Without this wait, two workers could keep the log sealed for each other for ever.
      await environment.transactionsEnded();
      this.check();
      appended = environment.append(termKey, expectedRevision, edits);
    }
    if (typeof appended !== 'string') return { succeeded: true, revision: await appended };
    const write = (current: Snapshot): CommitResult => {
      const last = current.modRevision(termKey);
      if (last === 0 || last !== expectedRevision) return { succeeded: false, revision: current.revision() };
      const revision = current.revision() + 1;
      for (const edit of edits) database.apply(edit, revision);
      database.advance(revision);
      return { succeeded: true, revision };
    };
    return environment.write(write, mayLog ? 'start' : 'keep');
  }

  /**
   * Applies the edits within a transaction. `complete` is false if more than
   * `deletesMax` keys had to be deleted.
   */
  private apply(
    edits: readonly Edit[],
    revision: number,
    deletesMax: number,
  ): { changed: boolean; complete: boolean } {
    const { database } = this.environment;
    let changed = false;
    let deletesLeft = deletesMax;
    for (const edit of edits) {
      if ('value' in edit) {
        database.apply(edit, revision);
        changed = true;
        continue;
      }
      const found = database.deleteRange(edit.key, edit.upTo, deletesLeft);
      changed ||= found > 0;
      if (found > deletesLeft) return { changed, complete: false };
      deletesLeft -= found;
    }
    return { changed, complete: true };
  }

  async confirm(termKey: string): Promise<number> {
    return this.read().modRevision(encodeKey(termKey));
  }

  watch(
    from: string,
    to: string,
    afterRevision: number,
    onEvents: (events: readonly WatchEvent[]) => void,
    onReset: (reason: Error) => void,
  ): Watch {
    return this.watches.add({ from, to, afterRevision, onEvents, onReset }, this.read().shapeRevision());
  }

  onLogFailure(listener: (cause: unknown) => void): void {
    this.environment.onLogFailure = listener;
  }

  async grantLease(): Promise<string> {
    return '';
  }

  async revokeLease(): Promise<void> {}

  async compact(): Promise<void> {}

  async status(): Promise<ShardStatus> {
    this.check();
    // The sizes are LMDB's. Deletions that stayed in the log could keep a full shard closed for ever.
    await this.environment.drainLog();
    const revision = this.read().revision();
    const { folder, db, disk } = this.environment;
    const use = fileUseOf(folder, db);
    return {
      ...use,
      quotaBytes: 0,
      disk: disk.measure(use, Environment.count),
      noSpace: this.environment.obstacle(0)?.noSpace ?? false,
      version: lmdbVersion(),
      revision,
    };
  }

  async close(onUnclean?: (cause: unknown) => void): Promise<void> {
    if (this.closed) return;
    this.closed = true;
    this.watches.close();
    await this.environment.close(onUnclean);
  }

  private check(): void {
    if (this.closed) throw new ShardError('rejected', `shard ${this.name} is closed`);
  }

  private checkDisk(changes: readonly Change[], entryBytes: number): void {
    let bytes = entryBytes;
    for (const change of changes) if ('put' in change) bytes += change.value.length;
    const obstacle = this.environment.obstacle(bytes);
    if (obstacle !== undefined) throw obstacle;
  }

  private read(): Snapshot {
    this.check();
    return this.environment.read();
  }
}

type Entries = Pick<Page, 'entries' | 'more'>;

function readEntries(snapshot: Snapshot, start: Buffer, end: Buffer, limit: number): Entries {
  const entries: KeyValue[] = [];
  let bytes = 0;
  for (const entry of snapshot.entries(start, end)) {
    if (entries.length === limit || bytes >= PAGE_BYTES) return { entries, more: true };
    entries.push(entry);
    bytes += entry.value.length;
  }
  return { entries, more: false };
}

function readKeys(snapshot: Snapshot, start: Buffer, end: Buffer, limit: number): Entries {
  const entries: KeyValue[] = [];
  let bytes = 0;
  for (const { key, modRevision, valueBytes } of snapshot.keys(start, end)) {
    if (entries.length === limit || bytes >= KEYS_PAGE_BYTES) return { entries, more: true };
    entries.push({ key, value: NOTHING, modRevision });
    bytes += valueBytes;
  }
  return { entries, more: false };
}

const NOTHING = new Uint8Array(0);

/** lmdb-js exports its version, but its type declarations do not. */
function lmdbVersion(): string {
  const { version } = lmdb() as unknown as { version: { versionString: string } };
  return version.versionString.split(':')[0]!;
}

function isWatched(change: Change): boolean {
  return change.unwatched !== true;
}

function editOf(change: Change): Edit {
  if ('put' in change) return { key: encodeKey(change.put), value: change.value };
  if (change.upTo !== undefined) return { key: encodeBound(change.delete), upTo: encodeBound(change.upTo) };
  return { key: encodeKey(change.delete), upTo: encodeBound(`${change.delete}\0`) };
}
