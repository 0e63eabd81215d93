/**
 * Compacts the history of a store. Every commit overwrites keys, and etcd keeps
 * the old values until it is compacted. A compaction reads the whole database, however little it
 * deletes, and commits wait meanwhile. So it is made only when the database has grown by a good part.
 *
 *   compacting ──refused several times in a row──► does anybody else compact?
 *       ▲                                             │            │
 *       └───────── a compaction succeeds ─────────────┘            └─ no: old revisions stay
 *                                                                     readable ──► warn once
 *
 * In etcd only users with the role root may compact. If Holdfast's user doesn't
 * have it, etcd has to compact by itself (docs/operations.md).
 */
import type { Clock } from '../../clock.ts';
import { LIMITS } from '../../limits.ts';
import type { ShardStatus, ShardStore } from '../../shard/store.ts';
import { CLUSTER_KEY } from '../../slots/records.ts';
import type { ShardReport } from '../shard-report.ts';

/** Refusals in a row before others are checked, since one may be due to a broken connection. */
const REFUSALS_MAX = 3;
/** Of the quota: well below the half at which acquires are refused. */
const TIGHT_SHARE = 0.25;
/** The first revision of every store. */
const FIRST_REVISION = 1;

type CompactedStore = Pick<ShardStore, 'status' | 'compact' | 'range'>;

export class Compactor {
  private readonly store: CompactedStore;
  private readonly clock: Clock;
  private readonly report: Pick<ShardReport, 'log'>;
  /** The store's revision at the last call: the next call compacts the history before it. */
  private next = 0;
  private compacted = 0;
  private compactedAt = -Infinity;
  /** The smallest size of the store since the last compaction. */
  private leastBytes = Infinity;
  private isBusy = false;
  private refusals = 0;
  private warned = false;
  /** Others compact the store if this revision can't be read historyMsMax later. */
  private probe = { revision: FIRST_REVISION, at: -Infinity };

  constructor(store: CompactedStore, clock: Clock, report: Pick<ShardReport, 'log'>) {
    this.store = store;
    this.clock = clock;
    this.report = report;
  }

  /** Deletes the history before the last call, if that is worth it. Never rejects. */
  async compact(): Promise<void> {
    // etcd would queue further compactions, each of which reads everything again, and never catch up.
    if (this.isBusy) return;
    this.isBusy = true;
    try {
      await this.compactIfWorthIt();
    } catch (error) {
      this.report.log('debug', 'the history could not be compacted', error);
    }
    this.isBusy = false;
  }

  private async compactIfWorthIt(): Promise<void> {
    const status = await this.store.status();
    const { revision, bytesInUse } = status;
    this.leastBytes = Math.min(this.leastBytes, bytesInUse);
    if (this.next > this.compacted && this.isWorthIt(status)) {
      try {
        await this.store.compact(this.next);
        this.compacted = this.next;
        this.compactedAt = this.clock.now();
        this.leastBytes = bytesInUse;
        this.refusals = 0;
      } catch (error) {
        if (++this.refusals >= REFUSALS_MAX && !this.warned) await this.checkOthers(revision, error);
      }
    }
    this.next = revision;
  }

  private isWorthIt({ bytesInUse, quotaBytes, noSpace }: ShardStatus): boolean {
    // A quota that is not known is 0, so it counts as tight.
    const isTight = noSpace || bytesInUse >= TIGHT_SHARE * quotaBytes;
    const hasGrown = bytesInUse >= LIMITS.compactAtGrowth * this.leastBytes;
    return isTight || hasGrown || this.clock.now() - this.compactedAt >= LIMITS.compactAfterMsMax;
  }

  /** Warns if nobody else compacts the store either. */
  private async checkOthers(revision: number, cause: unknown): Promise<void> {
    const now = this.clock.now();
    if (now - this.probe.at < LIMITS.historyMsMax) return;
    const options = { limit: 1, keysOnly: true, revision: this.probe.revision };
    const isKept = await this.store.range(CLUSTER_KEY, `${CLUSTER_KEY}\0`, options).then(
      () => true,
      () => false,
    );
    this.probe = { revision, at: now };
    if (!isKept) return;
    this.warned = true;
    this.report.log(
      'warn',
      'the history of this etcd is not compacted: Holdfast has no permission, and nobody else does it. ' +
        'The database grows until every acquire is refused. Start etcd with ' +
        '--auto-compaction-mode=periodic --auto-compaction-retention=1m, or give the user the role root ' +
        '(docs/operations.md, "An etcd user of its own")',
      cause,
    );
  }
}
