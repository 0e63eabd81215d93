/** Adds up the usage that other workers have published in any shard (usage-exchange.ts). */
import { emptyReport, type Scope, SCOPES, type UsageReport } from '../../lock/table/usage.ts';
import type { Counts } from '../../lock/table/usage-table.ts';
import { LIMITS } from '../../platform/limits.ts';

export interface UsageRecord extends Readonly<Record<Scope, readonly (readonly [string, Counts])[]>> {
  /** The writer's monotonic clock, which orders its copies. Older versions write one copy, without it. */
  readonly at?: number;
}

export class UsageReads {
  /** By the shard's number: when it was last read (monotonic ms), and its records by key. */
  private readonly byShard = new Map<number, { at: number; records: ReadonlyMap<string, UsageRecord> }>();

  /** Replaces the records of one shard. Returns the sum over all workers, each with its newest record. */
  update(shard: number, records: ReadonlyMap<string, UsageRecord>, now: number): UsageReport {
    this.byShard.set(shard, { at: now, records });
    const newest = new Map<string, UsageRecord>();
    for (const [number, read] of this.byShard) {
      // A shard that is down or was removed may show workers that have ended since.
      if (now - read.at > LIMITS.leaseTtlMs) this.byShard.delete(number);
      else
        for (const [key, record] of read.records)
          if ((record.at ?? 0) >= (newest.get(key)?.at ?? 0)) newest.set(key, record);
    }
    const sum = emptyReport();
    for (const record of newest.values()) add(sum, record);
    return sum;
  }
}

function add(sum: UsageReport, record: UsageRecord): void {
  for (const scope of SCOPES) {
    for (const [name, counts] of record[scope]) {
      const before = sum[scope].get(name);
      sum[scope].set(
        name,
        before === undefined ? counts : (counts.map((count, i) => count + before[i]) as Counts),
      );
    }
  }
}
