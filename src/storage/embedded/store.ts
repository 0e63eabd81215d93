/**
 * The store interface over LMDB, in a folder of this machine. `npm start` uses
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
 * - a watch reports only the latest state of changed keys, up to a second later
 *   (watch.ts)
 */
import type { RangeOptions as LmdbRange } from 'lmdb';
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
import { fileUseOf } from './disk-space.ts';
import { EMBEDDED_ENGINE } from './engine.ts';
import { encodeBound, encodeKey, Environment } from './environment.ts';
import { lmdb } from './lmdb.ts';
import { EmbeddedWatch } from './watch.ts';

/** Number of keys to delete in one step, which blocks the thread and all writers for about 5 ms. */
const DELETE_KEYS = 2_000;

/** A page ends early at this size, as it must with etcd. */
const PAGE_BYTES = 3 * 1024 * 1024;

/** A page of keys ends early after reading values of this size, which takes about 3 ms. */
const KEYS_PAGE_BYTES = 16 * 1024 * 1024;

/**
 * After another thread has written in between, this many commits skip the fast path, which assumes that
 * they are the next write.
 */
const CAREFUL_COMMITS = 32;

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

/** A change with its keys encoded for LMDB. */
type Step =
  | { readonly put: Buffer; readonly value: Uint8Array }
  | { readonly delete: Buffer; readonly upTo: Buffer | undefined };

class EmbeddedStore implements ShardStore {
  readonly name: string;
  readonly engine = EMBEDDED_ENGINE;
  private readonly environment: Environment;
  private readonly watches = new Set<EmbeddedWatch>();
  private closed = false;
  /**
   * The revision after this store's last write. `careful` is the number of commits that must still skip
   * the fast path.
   */
  private revision = 0;
  private careful = 0;
  /**
   * True while LMDB may still read `copy`, which holds the term value and the entry of the last plain
   * commit.
   */
  private isWriting = false;
  private copy = new Uint8Array(0);

  constructor(name: string, environment: Environment) {
    this.name = name;
    this.environment = environment;
    this.revision = environment.revision();
  }

  async get(key: string): Promise<KeyValue | undefined> {
    this.refresh();
    return this.read(encodeKey(key), key);
  }

  private read(bytes: Buffer, key: string): KeyValue | undefined {
    const value = this.environment.db.getBinary(bytes);
    if (value === undefined) return undefined;
    return { key, value, modRevision: lmdb().getLastVersion() };
  }

  async range(from: string, to: string, options: RangeOptions): Promise<Page> {
    this.refresh();
    const revision = this.environment.revision();
    if (options.revision !== undefined && options.revision !== revision) {
      throw new ShardError(
        'rejected',
        `no history: revision ${options.revision} is not the current ${revision}`,
      );
    }
    const start = encodeBound(from);
    const end = encodeBound(to);
    const keys = options.keysOnly === true;
    if (Buffer.compare(start, end) >= 0) return { entries: [], revision, more: false };
    // Read one more entry than requested, to know whether there are more.
    const { entries, more } = keys
      ? this.readKeys(start, end, options.limit + 1)
      : this.readEntries(start, end, options.limit + 1);
    if (entries.length <= options.limit) return { entries, revision, more };
    return { entries: entries.slice(0, options.limit), revision, more: true };
  }

  async changedAfter(from: string, to: string, revision: number, limit: number): Promise<Page> {
    this.refresh();
    const entries: KeyValue[] = [];
    const range = { start: encodeBound(from), end: encodeBound(to), versions: true };
    let more = false;
    let total = 0;
    for (const { key, value, version } of this.environment.db.getRange(range)) {
      total++;
      if (version! <= revision) continue;
      more = entries.length === limit;
      if (more) break;
      entries.push({ key: key.toString('utf8'), value, modRevision: version! });
    }
    return { entries, revision: this.environment.revision(), more, total };
  }

  private readEntries(start: Buffer, end: Buffer, limit: number): { entries: KeyValue[]; more: boolean } {
    const entries: KeyValue[] = [];
    let bytes = 0;
    for (const { key, value, version } of this.environment.db.getRange({
      start,
      end,
      limit,
      versions: true,
    })) {
      if (bytes >= PAGE_BYTES) return { entries, more: true };
      entries.push({ key: key.toString('utf8'), value, modRevision: version! });
      bytes += value.length;
    }
    return { entries, more: false };
  }

  /** lmdb-js returns the version of a key only with its value, so this reads every value. */
  private readKeys(start: Buffer, end: Buffer, limit: number): { entries: KeyValue[]; more: boolean } {
    const entries: KeyValue[] = [];
    let bytes = 0;
    for (const key of this.environment.db.getKeys({ start, end, limit })) {
      if (bytes >= KEYS_PAGE_BYTES) return { entries, more: true };
      entries.push({
        key: key.toString('utf8'),
        value: NOTHING,
        modRevision: this.environment.modRevision(key),
      });
      bytes += this.environment.lastBytes();
    }
    return { entries, more: false };
  }

  async txn(txn: Txn): Promise<TxnResult> {
    this.check();
    const compares = txn.compares.map(({ key, modRevision }) => ({ key: encodeKey(key), modRevision }));
    const gets = (txn.orElseGet ?? []).map((key) => ({ key, bytes: encodeKey(key) }));
    const steps = txn.changes.map(stepOf);
    const deletesOnly = steps.every((step) => 'delete' in step);
    if (steps.length > 0) this.checkDisk(txn.changes, 0);
    const environment = this.environment;
    for (;;) {
      let complete = true;
      const result = await environment.write((): TxnResult => {
        const revision = environment.revision();
        for (const { key, modRevision } of compares) {
          if (environment.modRevision(key) === modRevision) continue;
          const found = gets.map(({ key, bytes }) => this.read(bytes, key));
          return { succeeded: false, revision, found: found.filter((entry) => entry !== undefined) };
        }
        const done = this.apply(steps, revision + 1, deletesOnly ? DELETE_KEYS : Infinity);
        complete = done.complete;
        if (!done.changed) return { succeeded: true, revision, found: [] };
        environment.advance(revision + 1, !txn.changes.every(isUnwatched));
        return { succeeded: true, revision: revision + 1, found: [] };
      });
      this.revision = result.revision;
      if (complete) return result;
    }
  }

  /** Asynchronous, so that an invalid key rejects like every other error. */
  async commit(commit: Commit): Promise<CommitResult> {
    this.check();
    this.checkDisk(commit.changes, commit.entryEnd - commit.entryAt);
    if (commit.changes.length === 0 && this.careful === 0 && !this.isWriting) {
      const done = await this.commitNext(commit);
      if (done !== undefined) return done;
      this.careful = CAREFUL_COMMITS;
    }
    if (this.careful > 0) this.careful--;
    const termKey = encodeKey(commit.termKey);
    const journalKey = encodeKey(commit.journalKey);
    const entry = commit.buffer.subarray(commit.entryAt, commit.entryEnd);
    const steps = commit.changes.map(stepOf);
    const environment = this.environment;
    const result = await environment.write((): CommitResult => {
      const revision = environment.revision();
      const last = environment.modRevision(termKey);
      if (last === 0 || last !== commit.expectedRevision) return { succeeded: false, revision };
      const next = revision + 1;
      void environment.db.put(termKey, commit.termValue, next);
      void environment.db.put(journalKey, entry, next);
      this.apply(steps, next, Infinity);
      environment.advance(next, !commit.changes.every(isUnwatched));
      return { succeeded: true, revision: next };
    });
    this.revision = result.revision;
    return result;
  }

  /**
   * The fast path: commits on the assumption that nothing was written since this store's last write.
   * Resolves with undefined, without any effect, if another thread has written in between.
   */
  private async commitNext(commit: Commit): Promise<CommitResult | undefined> {
    const { termValue, buffer, entryAt, entryEnd, expectedRevision } = commit;
    const termKey = encodeKey(commit.termKey);
    const journalKey = encodeKey(commit.journalKey);
    const { db } = this.environment;
    const revision = this.revision;
    const next = revision + 1;
    // Copy the bytes: after a timeout the caller may reuse its buffer, although LMDB may not have read it
    // yet.
    const end = termValue.length + entryEnd - entryAt;
    if (end > this.copy.length) this.copy = new Uint8Array(2 * end);
    const copy = this.copy;
    copy.set(termValue);
    copy.set(buffer.subarray(entryAt, entryEnd), termValue.length);
    let isOwnTerm = Promise.resolve(false);
    this.isWriting = true;
    const isNext = await this.environment.writeAt(
      revision,
      () => {
        isOwnTerm = db.ifVersion(termKey, expectedRevision, () => {
          void db.put(termKey, copy.subarray(0, termValue.length), next);
          void db.put(journalKey, copy.subarray(termValue.length, end), next);
          this.environment.advance(next, false);
        });
        // `writeAt` reports a failure.
        isOwnTerm.catch(() => undefined);
      },
      () => (this.isWriting = false),
    );
    if (!isNext) return undefined;
    const succeeded = await isOwnTerm;
    if (succeeded) this.revision = next;
    return { succeeded, revision: this.revision };
  }

  /**
   * Applies the steps within a transaction. `complete` is false if more than
   * `deletesMax` keys had to be deleted.
   */
  private apply(
    steps: readonly Step[],
    revision: number,
    deletesMax: number,
  ): { changed: boolean; complete: boolean } {
    const { db } = this.environment;
    let changed = false;
    let deletesLeft = deletesMax;
    for (const step of steps) {
      if ('put' in step) {
        void db.put(step.put, step.value, revision);
        changed = true;
      } else if (step.upTo === undefined) {
        if (this.environment.modRevision(step.delete) === 0) continue;
        void db.remove(step.delete);
        changed = true;
        deletesLeft--;
      } else {
        const keys = this.keys(step.delete, step.upTo, deletesLeft + 1);
        const more = keys.length > deletesLeft;
        if (more) keys.length = deletesLeft;
        for (const key of keys) void db.remove(key);
        changed ||= keys.length > 0;
        if (more) return { changed, complete: false };
        deletesLeft -= keys.length;
      }
    }
    return { changed, complete: true };
  }

  private keys(from: Buffer, to: Buffer, limit: number): Buffer[] {
    if (Buffer.compare(from, to) >= 0) return [];
    const options: LmdbRange = { start: from, end: to };
    if (limit !== Infinity) options.limit = limit;
    return [...this.environment.db.getKeys(options)];
  }

  async confirm(termKey: string): Promise<number> {
    this.refresh();
    return this.environment.modRevision(encodeKey(termKey));
  }

  watch(
    from: string,
    to: string,
    afterRevision: number,
    onEvents: (events: readonly WatchEvent[]) => void,
    onReset: (reason: Error) => void,
  ): Watch {
    this.check();
    const watch = new EmbeddedWatch(this.environment, from, to, afterRevision, {
      onEvents,
      onReset,
      onClose: () => this.watches.delete(watch),
    });
    this.watches.add(watch);
    return watch;
  }

  async grantLease(): Promise<string> {
    return '';
  }

  async revokeLease(): Promise<void> {}

  async compact(): Promise<void> {}

  async status(): Promise<ShardStatus> {
    this.refresh();
    const { folder, db, disk } = this.environment;
    const use = fileUseOf(folder, db);
    return {
      ...use,
      quotaBytes: 0,
      disk: disk.measure(use, Environment.count),
      noSpace: disk.obstacle(0)?.noSpace ?? false,
      version: lmdbVersion(),
      revision: this.environment.revision(),
    };
  }

  async close(): Promise<void> {
    if (this.closed) return;
    this.closed = true;
    for (const watch of this.watches) watch.close();
    await this.environment.close();
  }

  private check(): void {
    if (this.closed) throw new ShardError('rejected', `shard ${this.name} is closed`);
  }

  private checkDisk(changes: readonly Change[], entryBytes: number): void {
    let bytes = entryBytes;
    for (const change of changes) if ('put' in change) bytes += change.value.length;
    const obstacle = this.environment.disk.obstacle(bytes);
    if (obstacle !== undefined) throw obstacle;
  }

  private refresh(): void {
    this.check();
    this.environment.refresh();
  }
}

const NOTHING = new Uint8Array(0);

/** lmdb-js exports its version, but its type declarations do not. */
function lmdbVersion(): string {
  const { version } = lmdb() as unknown as { version: { versionString: string } };
  return version.versionString.split(':')[0]!;
}

function isUnwatched(change: Change): boolean {
  return change.unwatched === true;
}

function stepOf(change: Change): Step {
  if ('put' in change) return { put: encodeKey(change.put), value: change.value };
  if (change.upTo === undefined) return { delete: encodeKey(change.delete), upTo: undefined };
  return { delete: encodeBound(change.delete), upTo: encodeBound(change.upTo) };
}
