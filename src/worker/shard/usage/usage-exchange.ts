/**
 * Exchanges the quota usage of a process with all other processes, through several shards. No single shard
 * would do, because processes serve different places and lose different connections.
 */
import type { UsageReport } from '../../../lock/table/usage.ts';
import type { Clock } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { ShardStore } from '../../../storage/store.ts';
import type { ProcessIdentity } from '../../channel/messages.ts';
import { entriesOf, maxOf, sumOf, sumsByRegion, type UsageRecord } from './records.ts';
import { type OthersUsage, ShardUsage } from './shard-usage.ts';

export class UsageExchange {
  private readonly process: ProcessIdentity;
  private readonly clock: Clock;
  private readonly shards = new WeakMap<ShardStore, ShardUsage>();
  /** The last read of each shard, with its time (monotonic ms). */
  private readonly reads = new Map<ShardStore, OthersUsage & { readonly at: number }>();

  constructor(process: ProcessIdentity, clock: Clock) {
    this.process = process;
    this.clock = clock;
  }

  /**
   * Publishes `own` in one shard, and returns the usage of all other processes according to all shards. Call
   * this every LIMITS.usageEveryMs. Calls for the same shard must not overlap.
   * @throws ShardError
   */
  async exchange(store: ShardStore, lease: string, own: UsageReport): Promise<UsageReport> {
    let shard = this.shards.get(store);
    if (shard?.lease !== lease) shard = new ShardUsage(store, lease, this.process, this.clock);
    this.shards.set(store, shard);
    await shard.write(entriesOf(own));
    const read = await shard.read();
    const now = this.clock.now();
    this.reads.set(store, { ...read, at: now });
    // A shard that is down or was removed may show processes that have ended since.
    for (const [other, { at }] of this.reads) if (now - at > LIMITS.leaseTtlMs) this.reads.delete(other);
    return merge([...this.reads.values()]);
  }

  hasRecordIn(store: ShardStore): boolean {
    return this.shards.has(store);
  }

  /** Deletes the record in a shard that is no longer used for the exchange. @throws ShardError */
  async withdraw(store: ShardStore): Promise<void> {
    this.reads.delete(store);
    await this.shards.get(store)?.withdraw();
    this.shards.delete(store);
  }
}

/** Of a process's records, the newest counts. Of a region's sums, the highest does: one may lack a process. */
function merge(reads: readonly OthersUsage[]): UsageReport {
  const newest = new Map<string, UsageRecord>();
  for (const { records = [] } of reads)
    for (const [key, record] of records) if (record.at >= (newest.get(key)?.at ?? 0)) newest.set(key, record);
  const regions = sumsByRegion([...newest.values()]);
  for (const { sums = [] } of reads)
    for (const [region, sum] of sums) regions.set(region, maxOf([sum, regions.get(region) ?? sum]));
  return sumOf(regions.values());
}
