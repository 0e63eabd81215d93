/** A view of a shard that keeps its writes in memory, so that the server's startup code can run without effect. */
import { probeKey } from '../../storage/slots/records.ts';
import { getMany } from '../../storage/store.ts';
import type {
  Engine,
  KeyValue,
  Page,
  RangeOptions,
  ShardStatus,
  ShardStore,
  Txn,
  TxnResult,
} from '../../storage/store.ts';

/** Above the revisions of any real store. */
const FIRST_REVISION = 2 ** 50;

function unsupported(): never {
  throw new Error('a dry run supports only reads and transactions');
}

export class DryRunStore implements ShardStore {
  readonly name: string;
  readonly engine: Engine;
  readonly changedAfter = unsupported;
  readonly commit = unsupported;
  readonly confirm = unsupported;
  readonly watch = unsupported;
  readonly compact = unsupported;
  private readonly real: ShardStore;
  private readonly written = new Map<string, KeyValue>();
  private readonly deleted: (readonly [from: string, to: string])[] = [];
  private revision = FIRST_REVISION;

  constructor(real: ShardStore) {
    this.name = real.name;
    this.engine = real.engine;
    this.real = real;
  }

  async get(key: string): Promise<KeyValue | undefined> {
    return this.isChanged(key) ? this.written.get(key) : this.real.get(key);
  }

  async range(from: string, to: string, options: RangeOptions): Promise<Page> {
    const page = await this.real.range(from, to, options);
    const end = page.more ? `${page.entries.at(-1)!.key}\0` : to;
    const entries = [
      ...page.entries.filter(({ key }) => !this.isChanged(key)),
      ...[...this.written.values()].filter(({ key }) => key >= from && key < end),
    ].sort((a, b) => (a.key < b.key ? -1 : 1));
    if (entries.length === 0 && page.more) return this.range(end, to, options);
    return {
      ...page,
      entries: entries.slice(0, options.limit),
      more: page.more || entries.length > options.limit,
    };
  }

  async txn(txn: Txn): Promise<TxnResult> {
    const { compares, changes, orElseGet = [] } = txn;
    // Only a real write shows whether two shards are the same store. Its lease removes it.
    if (changes.length === 1 && 'put' in changes[0] && changes[0].put.startsWith(probeKey('')))
      return this.real.txn(txn);
    const compared = await this.read(compares.map(({ key }) => key));
    if (compares.some(({ modRevision }, i) => modRevision !== (compared[i]?.modRevision ?? 0))) {
      const found = (await this.read(orElseGet)).filter((entry) => entry !== undefined);
      return { succeeded: false, revision: this.revision, found };
    }
    const modRevision = ++this.revision;
    for (const change of changes) {
      if ('put' in change)
        this.written.set(change.put, { key: change.put, value: change.value, modRevision });
      else this.delete(change.delete, change.upTo ?? `${change.delete}\0`);
    }
    return { succeeded: true, revision: modRevision, found: [] };
  }

  grantLease(ttlMs: number): Promise<string> {
    return this.real.grantLease(ttlMs);
  }

  revokeLease(lease: string): Promise<void> {
    return this.real.revokeLease(lease);
  }

  status(): Promise<ShardStatus> {
    return this.real.status();
  }

  close(): Promise<void> {
    return this.real.close();
  }

  private async read(keys: readonly string[]): Promise<(KeyValue | undefined)[]> {
    // `getMany` saves round trips, but is a transaction, which a read-only local store rejects.
    if (!this.engine.isShared) return Promise.all(keys.map((key) => this.get(key)));
    const stored = new Map((await getMany(this.real, keys)).map((entry) => [entry.key, entry]));
    return keys.map((key) => (this.isChanged(key) ? this.written : stored).get(key));
  }

  private delete(from: string, to: string): void {
    this.deleted.push([from, to]);
    for (const key of this.written.keys()) if (key >= from && key < to) this.written.delete(key);
  }

  private isChanged(key: string): boolean {
    return this.written.has(key) || this.deleted.some(([from, to]) => key >= from && key < to);
  }
}
