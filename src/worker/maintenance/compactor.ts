/**
 * Compacts the history of a store. Every commit overwrites keys, and etcd keeps
 * the old values until it is compacted. A compaction reads the whole database, however little it
 * deletes, and commits wait meanwhile. So it runs only once enough history has built up.
 *
 *   compacting ──permission denied──► does anybody else compact? ── yes ──► fine
 *       │                                       └─ no: old revisions stay readable ─┐
 *       └── too slow, or any other failure ─────────────────────────────────────────┴─► the task fails
 *
 * In etcd only users with the role root may compact. If Holdfast's user doesn't
 * have it, etcd has to compact by itself (docs/operating/etcd.md).
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { isReadable, ShardError, type ShardStatus, type ShardStore } from '../../storage/store.ts';
import { CLUSTER_KEY } from '../../storage/slots/records.ts';
import { ErrorWithAdvice } from '../shard/task-health.ts';

/**
 * Compact once the database has grown by this factor. At this setting etcd reads three bytes per byte
 * written.
 */
const COMPACT_AT_GROWTH = 1.5;

/** A share of the quota, well below the half at which acquires are rejected. */
const TIGHT_SHARE = 0.25;
/** The first revision of every store. */
const FIRST_REVISION = 1;

const NOBODY_COMPACTS =
  'the history of this etcd is not compacted: Holdfast has no permission, and nobody else does it. ' +
  'The database grows until every acquire is rejected. Start etcd with ' +
  '--auto-compaction-mode=periodic --auto-compaction-retention=1m, or give the user the role root ' +
  '(docs/operating/etcd.md, "An etcd user of its own")';

const FALLING_BEHIND =
  'etcd needs minutes to compact its history, so its database may grow until acquires are rejected. ' +
  'Check that its --compaction-sleep-interval is 5ms, and whether the audit trail has a backlog ' +
  '(docs/operating/etcd.md, "Compaction")';

class TooSlow extends ErrorWithAdvice {}

type CompactedStore = Pick<ShardStore, 'status' | 'compact' | 'range'>;

export class Compactor {
  private readonly store: CompactedStore;
  private readonly clock: Clock;
  private readonly reportLag: (ms: number) => void;
  /** When the first compaction since the last finished one was requested. */
  private requestedAt: number | undefined;
  /** The store's revision at the last call: the next call compacts the history before it. */
  private next = 0;
  private compacted = 0;
  private compactedAt = -Infinity;
  /** The smallest size of the store since the last compaction. */
  private leastBytes = Infinity;
  /** Someone else compacts the store if this revision is unreadable historyMsMax later. */
  private probe = { revision: FIRST_REVISION, at: -Infinity };

  /** @param reportLag is told after each attempt how long etcd has needed so far to catch up */
  constructor(store: CompactedStore, clock: Clock, reportLag: (ms: number) => void = () => {}) {
    this.store = store;
    this.clock = clock;
    this.reportLag = reportLag;
  }

  /** Called when compacting is not up to this worker, whose lag then says nothing about the store. */
  forgetLag(): void {
    this.requestedAt = undefined;
    this.reportLag(0);
  }

  /** Deletes the history before the last call, if that is worth it. Calls must not overlap. */
  async compact(): Promise<void | 'skipped'> {
    try {
      return await this.compactIfWorthIt();
    } catch (error) {
      // The time of an outage says nothing about how fast etcd compacts.
      if (!(error instanceof TooSlow)) this.forgetLag();
      throw error;
    }
  }

  private async compactIfWorthIt(): Promise<void | 'skipped'> {
    const status = await this.store.status();
    const { revision, bytesInUse } = status;
    this.leastBytes = Math.min(this.leastBytes, bytesInUse);
    const upTo = this.next;
    this.next = revision;
    if (upTo <= this.compacted) return;
    if (!this.isWorthIt(status)) return 'skipped';
    try {
      if ((await this.compactUpTo(upTo)) === 'waited') return;
    } catch (error) {
      if (!(error instanceof ShardError) || !error.message.includes('permission denied')) throw error;
      this.forgetLag();
      return this.checkOthers(revision, error);
    }
    this.compacted = upTo;
    this.compactedAt = this.clock.now();
    this.leastBytes = bytesInUse;
  }

  /** etcd goes on with a compaction that has timed out, and the next call waits for it. So their times add up. */
  private async compactUpTo(revision: number): Promise<void | 'waited'> {
    const startedAt = this.clock.now();
    this.requestedAt ??= startedAt;
    let result: void | 'waited';
    try {
      result = await this.store.compact(revision);
    } catch (error) {
      // Any other failure takes far less time.
      const isLate = this.clock.now() - startedAt > LIMITS.compactionMsMax / 2;
      throw isLate ? new TooSlow(FALLING_BEHIND, { cause: error }) : error;
    } finally {
      if (this.requestedAt !== undefined) this.reportLag(this.clock.now() - this.requestedAt);
    }
    // With the revision from before a slow compaction, the next one would leave all that was written meanwhile.
    if (result === 'waited' || this.clock.now() - startedAt >= LIMITS.slowCompactionMs) this.next = 0;
    this.requestedAt = undefined;
    return result;
  }

  private isWorthIt({ bytesInUse, quotaBytes, noSpace, revision }: ShardStatus): boolean {
    // A quota that is not known is 0, so it counts as tight.
    const isTight = noSpace || bytesInUse >= TIGHT_SHARE * quotaBytes;
    const hasGrown = bytesInUse >= COMPACT_AT_GROWTH * this.leastBytes;
    const hasManyKeys = revision - this.compacted >= LIMITS.compactAfterRevisionsMax;
    const isOverdue = this.clock.now() - this.compactedAt >= LIMITS.compactAfterMsMax;
    return isTight || hasGrown || hasManyKeys || isOverdue;
  }

  /** The task fails if nobody else compacts the store either. */
  private async checkOthers(revision: number, cause: ShardError): Promise<void> {
    const now = this.clock.now();
    if (now - this.probe.at < LIMITS.historyMsMax) return;
    if (await isReadable(this.store, CLUSTER_KEY, this.probe.revision))
      throw new ErrorWithAdvice(NOBODY_COMPACTS, { cause });
    this.probe = { revision, at: now };
  }
}
