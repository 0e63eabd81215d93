/**
 * Publishes the quota usage of principals and namespaces in this worker's slots, and reads the usage that
 * all other workers have published. Each worker has one key in every shard that it serves, bound to the lease
 * of its term. No single shard would do: processes list the shards in different orders, serve different
 * places, and lose different connections.
 */
import { Buffer } from 'node:buffer';
import { LIMITS } from '../../platform/limits.ts';
import type { Scope } from '../../lock/table/usage.ts';
import { type Counts, SOCKETS } from '../../lock/table/usage-table.ts';
import { eachEntry } from '../../storage/store.ts';
import { USAGE_PREFIX, usageKey } from '../../storage/slots/records.ts';
import type { ServingShard } from '../serving-shard.ts';
import type { WorkerHost } from '../worker-host.ts';
import type { UsageRecord } from './usage-reads.ts';

export class UsageExchange {
  private readonly shard: ServingShard;
  private readonly host: WorkerHost;
  private lastWritten = '';

  constructor(shard: ServingShard, host: WorkerHost) {
    this.shard = shard;
    this.host = host;
  }

  get isActive(): boolean {
    return this.host.quotas !== undefined && this.shard.currentTerm !== undefined;
  }

  /** If this fails, the last known usage of the other workers stays in effect. */
  async exchange(): Promise<void> {
    const { shard } = this;
    const { quotas, clock, usageReads } = this.host;
    const term = shard.currentTerm;
    if (quotas === undefined || term === undefined) return;
    const key = usageKey(this.host.process.id, this.host.worker);
    const usage: UsageRecord = {
      principals: largest(quotas.usage.principals.report()),
      namespaces: largest(quotas.usage.namespaces.report()),
    };
    const written = term.id + JSON.stringify(usage);
    if (written !== this.lastWritten) {
      // A write that fails may still have replaced the record.
      this.lastWritten = '';
      const change = { put: key, value: Buffer.from(JSON.stringify({ ...usage, at: clock.now() })) };
      await shard.store.txn({
        compares: [],
        changes: [term.lease === '' ? change : { ...change, lease: term.lease }],
      });
      this.lastWritten = written;
    }
    const records = new Map<string, UsageRecord>();
    await eachEntry(shard.store, USAGE_PREFIX, {}, (entry) => {
      if (entry.key !== key)
        records.set(entry.key, JSON.parse(Buffer.from(entry.value).toString()) as UsageRecord);
    });
    const elsewhere = usageReads.update(shard.index, records, clock.now());
    quotas.setElsewhere(elsewhere);
    if (this.host.worker !== 0) return;
    const sockets = (scope: Scope): Map<string, number> =>
      new Map(Array.from(elsewhere[scope], ([name, counts]) => [name, counts[SOCKETS]]));
    this.host.dependencies.emit({
      kind: 'socketsElsewhere',
      principals: sockets('principals'),
      namespaces: sockets('namespaces'),
    });
  }
}

/**
 * Keeps only the largest counts, so that the record stays small. An entry with small counts is far from
 * its quota.
 */
function largest(counts: ReadonlyMap<string, Counts>): [string, Counts][] {
  const all = [...counts];
  if (all.length <= LIMITS.usageEntriesMax) return all;
  const total = ([, counts]: [string, Counts]): number => counts.reduce((sum, count) => sum + count, 0);
  return all.sort((a, b) => total(b) - total(a)).slice(0, LIMITS.usageEntriesMax);
}
