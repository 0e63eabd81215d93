/** Keeps one shard's copy of the API keys equal to that of this process, and responds to the queries in that shard. */
import type { KeyRecord } from '../../../platform/config/access/key-record.ts';
import { KEYS_KEY, mergeKeyCopy, readKeyCopy } from '../../../storage/slots/key-copy.ts';
import { causeOf } from '../../../storage/outage.ts';
import { prefixEnd, type ShardStore } from '../../../storage/store.ts';
import { QUERY_PREFIX, type Receipt, writeReceipt } from './receipts.ts';

/** Further queries get their receipts when earlier ones have ended. */
const QUERIES_READ_MAX = 256;

export interface CopyHost {
  readonly cluster: string;
  readonly process: string;
  /** Undefined until a copy has been read. */
  record(): KeyRecord | undefined;
  /** Merges a copy into the record, applies that, and returns it. */
  adopt(copy: KeyRecord): KeyRecord;
  receiptFor(id: string): Receipt;
  /** `isNew`: the previous visit had succeeded. */
  failed(shard: string, cause: string, isNew: boolean): void;
}

export class FollowedCopy {
  readonly name: string;
  /** Why the last visit failed. Undefined if it succeeded. */
  failure: string | undefined;
  /** As of the last time that the copy was read. */
  isHalted = false;
  /** The shard's revision has fallen, so this process had read the data that was replaced. */
  hasGoneBack = false;
  /** Stays open. Undefined for an embedded shard, which only this process changes, and opens for each visit. */
  shared: ShardStore | undefined;
  private readonly open: () => ShardStore;
  private readonly host: CopyHost;
  /** The shard contained `record` at `modRevision`. Undefined if the copy must be read again. */
  private known: { readonly record: KeyRecord; readonly modRevision: number } | undefined;
  /** The store's revision at the last read. A lower one means that the shard has gone back in time. */
  private revision = 0;
  /** The open queries that have their receipt. */
  private receipted: ReadonlySet<string> = new Set();
  /** Visits never overlap. `next` begins when `running` has ended, and exists only together with it. */
  private running: Promise<void> | undefined;
  /** The read that follows `running`, which all callers share until it begins. */
  private next: Promise<void> | undefined;
  private isClosed = false;

  constructor(name: string, open: () => ShardStore, host: CopyHost) {
    this.name = name;
    this.open = open;
    this.host = host;
  }

  /** Costs one small read of a shared shard if nothing has changed. */
  poll(): void {
    const isCurrent = this.known !== undefined && this.known.record === this.host.record();
    if (this.running === undefined && (this.shared !== undefined || !isCurrent)) void this.begin();
  }

  /** Resolves when a visit that began after this call has read the copy and repaired it, or has set `failure`. */
  sync(): Promise<void> {
    const readAgain = (): Promise<void> => {
      this.next = this.known = undefined;
      return this.begin();
    };
    return (
      this.next ?? (this.running === undefined ? readAgain() : (this.next = this.running.then(readAgain)))
    );
  }

  async close(): Promise<void> {
    this.isClosed = true;
    // Closing a connection ends its calls, while a visit to an embedded shard closes the store itself.
    await (this.shared === undefined ? this.running : this.shared.close());
  }

  private begin(): Promise<void> {
    return (this.running = this.visit().finally(() => (this.running = undefined)));
  }

  private async visit(): Promise<void> {
    if (this.isClosed) return;
    try {
      const store = this.shared ?? this.open();
      if (store.engine.isShared) this.shared = store;
      await this.compare(store).finally(() => (store === this.shared ? undefined : store.close()));
      this.failure = undefined;
    } catch (error) {
      const cause = causeOf(error);
      if (!this.isClosed) this.host.failed(this.name, cause, this.failure === undefined);
      this.failure = cause;
      this.known = undefined;
    }
  }

  private async compare(store: ShardStore): Promise<void> {
    const options = { limit: 1 + QUERIES_READ_MAX, keysOnly: true };
    const { entries, revision } = await store.range(KEYS_KEY, prefixEnd(KEYS_KEY), options);
    if (revision < this.revision) {
      this.hasGoneBack = true;
      this.known = undefined;
    }
    this.revision = revision;
    const modRevision = entries.find(({ key }) => key === KEYS_KEY)?.modRevision ?? 0;
    if (this.known?.modRevision !== modRevision || this.known.record !== this.host.record())
      await this.merge(store);
    const queries = new Set(entries.map(({ key }) => key).filter((key) => key.startsWith(QUERY_PREFIX)));
    const receiptFor = (id: string): Receipt => this.host.receiptFor(id);
    await Promise.all(
      Array.from(queries.difference(this.receipted), (key) =>
        writeReceipt(store, key, this.host.process, receiptFor),
      ),
    );
    this.receipted = queries;
  }

  private async merge(store: ShardStore): Promise<void> {
    const { host } = this;
    const copy = await readKeyCopy(store, host.cluster, host.record());
    this.isHalted = copy.isHalted;
    const record = copy.record === undefined ? host.record() : host.adopt(copy.record);
    if (record === undefined)
      throw new Error(
        `its key ${KEYS_KEY} is damaged. If no shard has a sound copy, restore a backup, or delete that key, which undoes all revocations`,
      );
    const written = await mergeKeyCopy(store, host.cluster, record, copy);
    // Another process may have written in between.
    host.adopt(written.record);
    this.known = { record, modRevision: written.modRevision };
  }
}
