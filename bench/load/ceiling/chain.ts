/**
 * Commits entries of the size of Holdfast's journal entries to one etcd shard, one at a time. The ops that
 * arrive during a commit form the next entry.
 *
 *   idle ─ arrived ─► committing ─ more has arrived ─► committing … ─► idle
 *                         └─ an error ─► failed
 */
import { randomBytes } from 'node:crypto';
import { systemClock } from '../../../src/platform/clock.ts';
import { Compactor } from '../../../src/worker/maintenance/compactor.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { COMMIT_HEADROOM, prefixEnd, type Change, type ShardStore } from '../../../src/storage/store.ts';
import { entryTemplate } from './entry.ts';

const PREFIX = 'ceiling/';

export interface Arrivals {
  /** The ops that arrived with `tag` are on disk. */
  committed(tag: number, now: number, ops: number): void;
  /** A commit of `bytes` bytes returned. */
  wrote(now: number, bytes: number): void;
  failed(error: unknown): void;
}

/** One shard's chain of commits. */
export class Chain {
  private readonly store: ShardStore;
  private readonly id = randomBytes(8).toString('hex');
  private readonly key = `${PREFIX}term/${this.id}`;
  private readonly journal = `${PREFIX}journal/${this.id}/`;
  private readonly value = Buffer.from(
    JSON.stringify({ process: 'ceiling', address: '', version: '', worker: 0, seq: 0 }),
  );
  private readonly bytesPerOp: number;
  private readonly entry: Uint8Array;
  private readonly arrivals: Arrivals;
  private lease = '';
  private revision = 0;
  private seq = 0;
  private keptFrom = 1;
  private keptBytes = 0;
  /** The tag and the number of ops of each waiting arrival, in order. */
  private waiting: number[] = [];
  private waitingOps: number[] = [];
  private isBusy = false;
  private compaction: NodeJS.Timeout | undefined;

  constructor(store: ShardStore, arrivals: Arrivals) {
    this.store = store;
    this.arrivals = arrivals;
    const template = entryTemplate();
    this.bytesPerOp = template.bytesPerOp;
    this.entry = new Uint8Array(COMMIT_HEADROOM + LIMITS.entryBytesMax);
    for (let at = COMMIT_HEADROOM; at < this.entry.length; at += template.bytes.length) {
      this.entry.set(template.bytes.subarray(0, this.entry.length - at), at);
    }
  }

  async begin(leaseMs: number): Promise<void> {
    this.lease = await this.store.grantLease(leaseMs);
    const put: Change = { put: this.key, value: this.value, lease: this.lease };
    const result = await this.store.txn({ compares: [{ key: this.key, modRevision: 0 }], changes: [put] });
    this.revision = result.revision;
    const compactor = new Compactor(this.store, systemClock);
    const compact = async (): Promise<void> => {
      await compactor.compact().catch((error: unknown) => this.arrivals.failed(error));
      this.compaction?.refresh();
    };
    this.compaction = setTimeout(() => void compact(), LIMITS.compactEveryMs).unref();
  }

  /** @param tag is passed to `committed` when these ops are on disk */
  arrived(tag: number, ops: number): void {
    this.waiting.push(tag);
    this.waitingOps.push(ops);
    if (!this.isBusy) void this.drive();
  }

  get idle(): boolean {
    return !this.isBusy;
  }

  async end(): Promise<void> {
    clearTimeout(this.compaction);
    this.compaction = undefined;
    await this.store.txn({ compares: [], changes: [{ delete: PREFIX, upTo: prefixEnd(PREFIX) }] });
    await this.store.revokeLease(this.lease);
    await this.store.close();
  }

  private async drive(): Promise<void> {
    this.isBusy = true;
    try {
      while (this.waiting.length > 0) await this.commit();
    } catch (error) {
      this.arrivals.failed(error);
    }
    this.isBusy = false;
  }

  private async commit(): Promise<void> {
    const { tags, ops, total } = this.take();
    const bytes = Math.ceil(total * this.bytesPerOp);
    this.seq++;
    const result = await this.store.commit({
      termKey: this.key,
      expectedRevision: this.revision,
      termValue: this.value,
      journalKey: this.journal + String(this.seq).padStart(12, '0'),
      buffer: this.entry,
      entryAt: COMMIT_HEADROOM,
      entryEnd: COMMIT_HEADROOM + bytes,
      changes: this.truncation(bytes),
    });
    if (!result.succeeded) throw new Error('another process ended the term of the ceiling');
    this.revision = result.revision;
    const now = performance.now();
    for (let i = 0; i < tags.length; i++) this.arrivals.committed(tags[i], now, ops[i]);
    this.arrivals.wrote(now, bytes);
  }

  private take(): { tags: number[]; ops: number[]; total: number } {
    const opsMax = LIMITS.entryBytesMax / this.bytesPerOp;
    let count = 0;
    let total = 0;
    while (count < this.waiting.length && total + this.waitingOps[count] <= opsMax)
      total += this.waitingOps[count++];
    return { tags: this.waiting.splice(0, count), ops: this.waitingOps.splice(0, count), total };
  }

  /** Deletes old entries once they reach the size at which Holdfast truncates its journal. */
  private truncation(bytes: number): Change[] {
    this.keptBytes += bytes;
    if (this.keptBytes < LIMITS.journalBytesMax) return [];
    const key = (seq: number): string => this.journal + String(seq).padStart(12, '0');
    const change: Change = { delete: key(this.keptFrom), upTo: key(this.seq) };
    this.keptFrom = this.seq;
    this.keptBytes = 0;
    return [change];
  }
}
