/**
 * Measures a shard's store against its watermark, which is half of its capacity. The other half is for the
 * checkpoints that replace the journal, and for releases.
 *
 * A disk may be so small that the journal and unread audit events alone take half of it. Both can be deleted, so
 * there only the locks count towards the watermark, as long as everything together stays below DISK_SHARE_MAX.
 *
 * While etcd compacts slowly, most of its database is history, which no shorter journal frees. The watermark then
 * rises to HISTORY_SHARE_MAX, less twice the size of the locks, for their checkpoints and releases. Commits are
 * also spaced out: each leaves keys, and a compaction's time depends on their number.
 *
 *   enough   less than half is in use, or the watermark has risen
 *   low      more is. The journal is kept as short as possible
 *   tight    more is, on a disk where the checkpoints would not fit. They wait until enough locks have ended
 *   full     the store accepts only deletions: etcd has raised its alarm NOSPACE, or other files fill the disk
 */
import type { Slot } from '../../lock/slot.ts';
import { LIMITS } from '../../platform/limits.ts';
import { formatMib } from '../../storage/outage.ts';
import { capacityOf, type ShardStatus, type ShardStore } from '../../storage/store.ts';
import type { ShardReport } from './shard-report.ts';
import { Watermark } from './watermark.ts';

/** The store is measured whenever a worker has written this part of its share, because a small one fills in seconds. */
const UNMEASURED_SHARE = 1 / 16;
/** A value just over a page takes two. */
const DISK_OVERHEAD = 2;
const DISK_SHARE_MAX = 3 / 4;
/**
 * With a full audit backlog and a sleep of 40 ms, etcd's database grows to about four fifths of the quota at
 * 66,667 ops/s, before the backlog's keys are gone.
 */
const HISTORY_SHARE_MAX = 7 / 8;
/** Above what a full audit backlog takes by itself. At half, too many keys have been written already. */
const SPACED_SHARE = 3 / 8;
/** The shard then gets 200 commits/s, and more only from over eight workers. */
const COMMIT_SPACING_MS_PER_WORKER = 5;
const COMMIT_SPACING_MS_MAX = 40;
/** A store that is short of space is checked more often, so that it reopens soon. */
const SHORTAGE_CHECK_MS = 1_000;

type StoredSlots = ReadonlyMap<
  number,
  { readonly slot: Pick<Slot, 'sizeBytes' | 'endedBytes'>; readonly checkpointBytes: number }
>;

export class StorageSpace {
  state: 'enough' | 'low' | 'tight' | 'full' = 'enough';
  readonly watermark: Watermark;
  /** This worker's share of the bytes below the watermark. */
  shareBytes = Infinity;
  /** How many slots the shard has, or 0 before the first check. */
  slots = 0;
  /** What this worker has added to the journal since the last check began. */
  unmeasuredBytes = 0;
  /** The least time between two rounds of this worker. */
  commitSpacingMs = 0;
  private isOnDisk = false;
  /** More than half is in use, and the watermark has risen, so little space is left above it. */
  private isNearQuota = false;
  private readonly store: ShardStore;
  private readonly report: Pick<ShardReport, 'log'>;
  private readonly isFirst: boolean;
  private readonly loggedWarnings = new Set<string>();

  /** @param isFirst whether this worker logs what all workers of the process see alike */
  constructor(store: ShardStore, report: Pick<ShardReport, 'log'>, isFirst = true) {
    this.store = store;
    this.report = report;
    this.isFirst = isFirst;
    this.watermark = new Watermark(
      'store_full',
      `${store.engine.spaceName} of shard ${store.name}`,
      (level, message) => {
        if (this.state !== 'full' && (isFirst || this.isOnDisk)) report.log(level, message);
      },
    );
  }

  /** Less than half is in use. */
  get isAmple(): boolean {
    return this.state === 'enough' && !this.isNearQuota;
  }

  get needsCheck(): boolean {
    const share = this.isNearQuota ? UNMEASURED_SHARE / 4 : UNMEASURED_SHARE;
    return this.unmeasuredBytes > share * this.shareBytes && !this.watermark.isFull;
  }

  get checkEveryMs(): number {
    return Math.min(LIMITS.statusEveryMs, this.isAmple ? Infinity : SHORTAGE_CHECK_MS);
  }

  /** Only the next check shows whether the checkpoints of new slots fit too. */
  slotsAdded(): void {
    if (this.state === 'low' && this.isOnDisk) this.state = 'tight';
  }

  /** Called when the store has rejected a write because it is full. */
  writeRejected(): void {
    if (this.state !== 'full' && this.isFirst) this.report.log('warn', this.store.engine.fullWarning);
    this.state = 'full';
    this.watermark.update(Math.max(1, this.watermark.ratio), '');
  }

  /**
   * Applies a status of the store.
   * @param owners the owner of each slot in the shard. Only they share its space, because other terms write nothing
   */
  update(status: ShardStatus, owners: readonly (string | null)[], ownedSlots: StoredSlots = new Map()): void {
    const workers = Math.max(1, new Set(owners.filter((owner) => owner !== null)).size);
    const { bytesInUse, noSpace, disk } = status;
    const capacity = capacityOf(status) || Infinity;
    this.slots = owners.length;
    this.isOnDisk = disk !== undefined;
    this.shareBytes = capacity / 2 / workers;
    this.warnOnce(this.store.engine.quotaWarning?.(status, workers));
    if (noSpace) return this.writeRejected();
    this.state = 'enough';
    const risenTo = status.isCompactionSlow
      ? HISTORY_SHARE_MAX * capacity - 2 * this.allLockBytes(ownedSlots)
      : 0;
    const hasRisen = risenTo > capacity / 2;
    this.isNearQuota = hasRisen && bytesInUse >= capacity / 2;
    const spacingMs = Math.min(COMMIT_SPACING_MS_PER_WORKER * workers, COMMIT_SPACING_MS_MAX);
    this.commitSpacingMs = hasRisen && bytesInUse >= SPACED_SHARE * capacity ? spacingMs : 0;
    if (hasRisen) {
      const rule = `may hold ${formatMib(risenTo)} while it compacts its history slowly`;
      return this.watermark.update(
        bytesInUse / risenTo,
        `the store holds ${formatMib(bytesInUse)}, and ${rule}`,
      );
    }
    const isLow = this.watermark.isFull || bytesInUse >= capacity / 2;
    const isTight =
      isLow && disk !== undefined && DISK_OVERHEAD * workers * unsavedBytes(ownedSlots) > disk.roomBytes;
    // While checkpoints wait, the journal can't be deleted either.
    const counted = disk === undefined || isTight ? bytesInUse : this.countedBytes(bytesInUse, ownedSlots);
    const rule = capacity < Infinity ? ` of ${formatMib(capacity)}, and locks may use half of that` : '';
    this.watermark.update(counted / (capacity / 2), `the store holds ${formatMib(bytesInUse)}${rule}`);
    if (this.watermark.isFull || bytesInUse >= capacity / 2) this.state = isTight ? 'tight' : 'low';
  }

  /** The bytes on a disk that count towards its watermark. */
  private countedBytes(bytesInUse: number, ownedSlots: StoredSlots): number {
    return Math.max(Math.min(bytesInUse, this.allLockBytes(ownedSlots)), bytesInUse / DISK_SHARE_MAX / 2);
  }

  /** The size of the shard's locks. This worker takes its slots for typical. */
  private allLockBytes(ownedSlots: StoredSlots): number {
    let own = 0;
    for (const { slot } of ownedSlots.values()) own += lockBytes(slot);
    return (own * this.slots) / Math.max(1, ownedSlots.size);
  }

  private warnOnce(warning: string | undefined): void {
    if (warning === undefined || !this.isFirst || this.loggedWarnings.has(warning)) return;
    this.loggedWarnings.add(warning);
    this.report.log('warn', warning);
  }
}

/** Ended tokens don't count, because they are forgotten within seconds. */
function lockBytes({ sizeBytes, endedBytes }: Pick<Slot, 'sizeBytes' | 'endedBytes'>): number {
  return sizeBytes - endedBytes;
}

/** By how much new checkpoints of the slots would exceed the old ones. */
function unsavedBytes(ownedSlots: StoredSlots): number {
  let bytes = 0;
  for (const { slot, checkpointBytes } of ownedSlots.values())
    bytes += Math.max(0, lockBytes(slot) - checkpointBytes);
  return bytes;
}
