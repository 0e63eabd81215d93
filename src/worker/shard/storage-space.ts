/**
 * Measures a shard's store against its watermark, which is half of its capacity. The other half is for the
 * checkpoints that replace the journal, and for releases.
 *
 *   enough   below the watermark
 *   low      above it. The journal is kept as short as possible
 *   tight    above it, on a disk where the checkpoints would not fit. They wait until enough locks have ended
 *   full     the store accepts only deletions: etcd has raised its alarm NOSPACE, or other files fill the disk
 */
import { formatMib } from '../../storage/outage.ts';
import { capacityOf, type ShardStatus, type ShardStore } from '../../storage/store.ts';
import type { ShardReport } from './shard-report.ts';
import { Watermark } from './watermark.ts';

/** The store is measured whenever a worker has written this part of its share, because a small one fills in seconds. */
const UNMEASURED_SHARE = 1 / 16;
/** A value just over a page takes two. */
const DISK_OVERHEAD = 2;

export class StorageSpace {
  state: 'enough' | 'low' | 'tight' | 'full' = 'enough';
  readonly watermark: Watermark;
  /** This worker's share of the bytes below the watermark. */
  shareBytes = Infinity;
  /** How many slots the shard has, or 0 before the first check. */
  slots = 0;
  /** What this worker has added to the journal since the last check began. */
  unmeasuredBytes = 0;
  private isOnDisk = false;
  private readonly store: ShardStore;
  private readonly report: Pick<ShardReport, 'log'> | undefined;
  private readonly loggedWarnings = new Set<string>();

  /** @param report undefined if another worker of the process does the logging */
  constructor(store: ShardStore, report: Pick<ShardReport, 'log'> | undefined) {
    this.store = store;
    this.report = report;
    this.watermark = new Watermark(
      'store_full',
      `${store.engine.spaceName} of shard ${store.name}`,
      (level, message) => {
        if (this.state !== 'full') report?.log(level, message);
      },
    );
  }

  get needsCheck(): boolean {
    return this.unmeasuredBytes > UNMEASURED_SHARE * this.shareBytes && this.state === 'enough';
  }

  /** Only the next check shows whether the checkpoints of new slots fit too. */
  slotsAdded(): void {
    if (this.state === 'low' && this.isOnDisk) this.state = 'tight';
  }

  /** Called when the store has rejected a write because it is full. */
  writeRejected(): void {
    if (this.state !== 'full') this.report?.log('warn', this.store.engine.fullWarning);
    this.state = 'full';
    this.watermark.update(Math.max(1, this.watermark.ratio), '');
  }

  /**
   * Applies a status of the store.
   * @param owners the owner of each slot in the shard. Only they share its space, because other terms write nothing
   * @param unsavedBytes by how much new checkpoints of this worker's slots would exceed the old ones
   */
  update(status: ShardStatus, owners: readonly (string | null)[], unsavedBytes = (): number => 0): void {
    const workers = Math.max(1, new Set(owners.filter((owner) => owner !== null)).size);
    const { bytesInUse, noSpace, disk } = status;
    const capacity = capacityOf(status) || Infinity;
    this.slots = owners.length;
    this.isOnDisk = disk !== undefined;
    this.shareBytes = capacity / 2 / workers;
    this.warnOnce(this.store.engine.quotaWarning?.(status, workers));
    if (noSpace) return this.writeRejected();
    this.state = 'enough';
    const rule =
      capacity < Infinity ? ` of ${formatMib(capacity)}, and it is open while less than half is in use` : '';
    this.watermark.update(bytesInUse / (capacity / 2), `the store holds ${formatMib(bytesInUse)}${rule}`);
    if (!this.watermark.isFull) return;
    const isTight = disk !== undefined && DISK_OVERHEAD * workers * unsavedBytes() > disk.roomBytes;
    this.state = isTight ? 'tight' : 'low';
  }

  private warnOnce(warning: string | undefined): void {
    if (warning === undefined || this.loggedWarnings.has(warning)) return;
    this.loggedWarnings.add(warning);
    this.report?.log('warn', warning);
  }
}
