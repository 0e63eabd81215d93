/**
 * The room that the records of firings have in one worker's slots of one shard. It is a fixed share of the memory and
 * of the store, so records never crowd out locks.
 *
 * A worker that stands in for a stopped owner has twice the room. One frequent job can be most of a worker's records,
 * and one successor gets all of that job, so a share in proportion to the slots would not do.
 */
import { FULLNESS_MAX } from '../../../lock/firings.ts';
import type { JobRoom } from '../../../lock/machine-observer.ts';
import { splitJobKey } from '../../../lock/table/job-table.ts';
import { candidates } from '../../../storage/slots/placement/candidates.ts';
import type { WorkerWith } from '../../shard/dependencies.ts';
import { lockBytesMax } from '../../shard/memory-space.ts';
import { PeakWorkers } from '../../shard/peak-workers.ts';
import type { ShardWith } from '../../term/shard-with.ts';

/** Of the memory limit, but no more than a quarter of what locks may use. */
const MEMORY_SHARE = 1 / 8;
const LOCKS_SHARE_MAX = 1 / 4;
/** Records are in the worker's heap. That holds about 2 GiB, and also has those of standby copies and takeovers. */
const WORKER_BYTES_MAX = 512 * 2 ** 20;
/** Of the store's space below its watermark. */
const STORE_SHARE = 1 / 8;
const REJECTION_LOG_EVERY_MS = 60_000;

interface Host extends WorkerWith<'clock' | 'workers'> {
  readonly dependencies: WorkerWith<'memory'>;
  readonly shards: readonly { readonly jobRoom: Pick<ShardJobRoom, 'memoryBytes' | 'isStandingIn'> }[];
}

interface Shard extends ShardWith<'living' | 'regions' | 'report'> {
  readonly space: { readonly shareBytes: number };
}

export class ShardJobRoom implements JobRoom {
  /** Growth counts at once, and the rest when the slots are counted again (job-upkeep.ts). */
  memoryBytes = 0;
  storedBytes = 0;
  /** Records have changed, come or gone since this was last cleared. */
  hasChanged = false;
  /** Some of the records are in slots that this worker is yet to hand over. */
  hasSlotsOfOthers = false;
  private isOwnerMissing = false;
  private loggedAt = -Infinity;
  private readonly host: Host;
  private readonly shard: Shard;
  private readonly peaks: PeakWorkers;

  constructor(host: Host, shard: Shard) {
    this.host = host;
    this.shard = shard;
    this.peaks = new PeakWorkers((level, message) => shard.report.log(level, message));
  }

  get isStandingIn(): boolean {
    return this.isOwnerMissing || this.hasSlotsOfOthers;
  }

  /** Call regularly, even without records, to learn how many workers the shard has when none is missing. */
  countWorkers(now: number): void {
    const { living, regions } = this.shard;
    const present = { place: '', workers: candidates(living, regions).length };
    this.peaks.saw([present]);
    this.peaks.age([present], this.usualFullness() < FULLNESS_MAX.longHistory, now);
    this.isOwnerMissing = present.workers < this.peaks.workersOf(present.place);
  }

  fullness(): number {
    return this.usualFullness() / (this.host.shards.some(({ jobRoom }) => jobRoom.isStandingIn) ? 2 : 1);
  }

  changed(memoryBytes: number, storedBytes: number): void {
    this.memoryBytes += memoryBytes;
    this.storedBytes += storedBytes;
    this.hasChanged = true;
  }

  rejected(jobKey: string, fullness: number): void {
    const now = this.host.clock.now();
    if (now - this.loggedAt < REJECTION_LOG_EVERY_MS) return;
    this.loggedAt = now;
    const message =
      `firings are rejected, because the room for their records is ${Math.floor(100 * fullness)} % full: ` +
      'docs/operating/jobs.md, "Room for records"';
    const { namespace, name } = splitJobKey(jobKey);
    this.shard.report.log('warn', message, undefined, { namespace, job: name });
  }

  private usualFullness(): number {
    const { shards, workers, dependencies } = this.host;
    const limitBytes = dependencies.memory?.limitBytes ?? Infinity;
    const ofProcess = Math.min(
      MEMORY_SHARE * limitBytes,
      LOCKS_SHARE_MAX * lockBytesMax(limitBytes, workers),
    );
    const allowed = Math.min(ofProcess / workers, WORKER_BYTES_MAX);
    const used = shards.reduce((sum, { jobRoom }) => sum + jobRoom.memoryBytes, 0);
    return Math.max(used / allowed, this.storedBytes / (STORE_SHARE * this.shard.space.shareBytes));
  }
}
