/**
 * Writes the quota usage of this process to one shard, and reads that of the others.
 *
 * A few processes read each other's records. If there are more, only one reads the records and stores their
 * sum, from which each of the others subtracts its own share. Any process that finds the sum missing or
 * outdated reads the records itself, and the first to replace the sum keeps it current from then on.
 */
import { Buffer } from 'node:buffer';
import { emptyReport, type UsageReport } from '../../../lock/table/usage.ts';
import type { Clock } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { OwnKey } from '../../../storage/slots/processes/own-key.ts';
import { USAGE_PREFIX, USAGE_SUM_KEY, usageKey } from '../../../storage/slots/records.ts';
import { eachEntry, type KeyValue, type ShardStore } from '../../../storage/store.ts';
import type { ProcessIdentity } from '../../channel/messages.ts';
import {
  entriesOf,
  subtract,
  sumsByRegion,
  type UsageEntries,
  type UsageRecord,
  type UsageSum,
} from './records.ts';

/** A process remembers this many of its usage records, to find the one that a current sum includes. */
const USAGE_WRITES_KEPT = 8;

/** The usage of the other processes: either their records by key, or their sums by region. */
export interface OthersUsage {
  readonly records?: ReadonlyMap<string, UsageRecord>;
  readonly sums?: ReadonlyMap<string, UsageReport>;
}

/** Lasts as long as one lease, to which it binds its keys. */
export class ShardUsage {
  readonly lease: string;
  private readonly store: ShardStore;
  private readonly clock: Clock;
  private readonly record: OwnKey;
  private readonly region: string;
  /** The usage in the stored record, as JSON. */
  private written = '';
  /** This process's latest writes, oldest first. */
  private writes: { readonly revision: number; readonly usage: UsageEntries }[] = [];
  private usesSum = false;
  /** The revision of the sum, and until when it counts as current (monotonic ms). */
  private sum = { modRevision: 0, currentUntil: -Infinity };

  constructor(store: ShardStore, lease: string, process: ProcessIdentity, clock: Clock) {
    this.store = store;
    this.lease = lease;
    this.clock = clock;
    this.record = new OwnKey(store, usageKey(process.id, 0));
    this.region = process.region ?? '';
  }

  /** @throws ShardError */
  async write(usage: UsageEntries): Promise<void> {
    const json = JSON.stringify(usage);
    if (json === this.written) return;
    // A write that fails may still have replaced the record.
    this.written = '';
    const value = encode({ ...usage, at: this.clock.now(), region: this.region });
    const revision = await this.record.put(value, this.lease);
    if (revision === undefined) return;
    this.written = json;
    this.writes = [...this.writes, { revision, usage }].slice(-USAGE_WRITES_KEPT);
  }

  /** @throws ShardError */
  async withdraw(): Promise<void> {
    this.written = '';
    await this.store.txn({ compares: [], changes: [{ delete: this.record.key }, { delete: USAGE_SUM_KEY }] });
  }

  /** @throws ShardError */
  async read(): Promise<OthersUsage> {
    const sums = this.usesSum ? await this.readSum() : undefined;
    if (sums !== undefined) return { sums };
    const records = new Map<string, UsageRecord>();
    let revision = 0;
    await eachEntry(this.store, USAGE_PREFIX, {}, (entry) => {
      records.set(entry.key, parse(entry) as UsageRecord);
      revision = Math.max(revision, entry.modRevision);
    });
    const all = [...records.values()];
    this.usesSum = all.length > LIMITS.usageRecordsMax;
    if (this.usesSum) await this.replaceSum(all, revision);
    records.delete(this.record.key);
    return { records };
  }

  /** Returns undefined unless another process keeps the sum current. */
  private async readSum(): Promise<OthersUsage['sums']> {
    const entry = await this.store.get(USAGE_SUM_KEY);
    const modRevision = entry?.modRevision ?? 0;
    const now = this.clock.now();
    if (modRevision !== this.sum.modRevision)
      this.sum = { modRevision, currentUntil: now + LIMITS.usageSumAgeMsMax };
    if (entry === undefined || now > this.sum.currentUntil) return undefined;
    const { revision, regions } = parse(entry) as UsageSum;
    const none = emptyReport();
    const own = this.writes.findLast((write) => write.revision <= revision)?.usage ?? none;
    return new Map(
      regions.map(([name, total]) => [name, subtract(total, name === this.region ? own : none)]),
    );
  }

  private async replaceSum(records: readonly UsageRecord[], revision: number): Promise<void> {
    const regions = Array.from(sumsByRegion(records), ([name, total]) => [name, entriesOf(total)] as const);
    const { lease } = this;
    const result = await this.store.txn({
      compares: [{ key: USAGE_SUM_KEY, modRevision: this.sum.modRevision }],
      changes: [{ put: USAGE_SUM_KEY, value: encode({ revision, regions }), ...(lease !== '' && { lease }) }],
    });
    // The writer never takes its own sum for current, so it replaces it at each read.
    if (result.succeeded) this.sum = { modRevision: result.revision, currentUntil: -Infinity };
  }
}

function encode(record: UsageRecord | UsageSum): Uint8Array {
  return Buffer.from(JSON.stringify(record));
}

function parse({ value }: KeyValue): unknown {
  return JSON.parse(Buffer.from(value).toString());
}
