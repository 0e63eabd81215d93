/**
 * The room that the records of firings have in one worker's slots of one shard. It is a fixed share of the memory and
 * of the store, so records never crowd out locks.
 */
import type { JobRoom } from '../../../lock/machine-observer.ts';
import type { WorkerWith } from '../../shard/dependencies.ts';
import { lockBytesMax } from '../../shard/memory-space.ts';

/** Of the memory limit, but no more than a quarter of what locks may use. */
const MEMORY_SHARE = 1 / 8;
const LOCKS_SHARE_MAX = 1 / 4;
/** Records are in the worker's heap. That holds about 2 GiB, and also has those of standby copies and takeovers. */
const WORKER_BYTES_MAX = 512 * 2 ** 20;
/** Of the store's space below its watermark. */
const STORE_SHARE = 1 / 8;

interface Host extends WorkerWith<'clock' | 'workers'> {
  readonly dependencies: WorkerWith<'memory'>;
  readonly shards: readonly { readonly jobRoom: { readonly memoryBytes: number } }[];
}

export class ShardJobRoom implements JobRoom {
  /** Growth counts at once, and the rest when the slots are counted again (job-upkeep.ts). */
  memoryBytes = 0;
  storedBytes = 0;
  /** Records have changed, come or gone since this was last cleared. */
  hasChanged = false;
  private readonly host: Host;
  private readonly space: { readonly shareBytes: number };

  constructor(host: Host, space: { readonly shareBytes: number }) {
    this.host = host;
    this.space = space;
  }

  wallMs(): number {
    return this.host.clock.wallMs();
  }

  fullness(): number {
    const { shards, workers, dependencies } = this.host;
    const limitBytes = dependencies.memory?.limitBytes ?? Infinity;
    const ofProcess = Math.min(
      MEMORY_SHARE * limitBytes,
      LOCKS_SHARE_MAX * lockBytesMax(limitBytes, workers),
    );
    const allowed = Math.min(ofProcess / workers, WORKER_BYTES_MAX);
    const used = shards.reduce((sum, { jobRoom }) => sum + jobRoom.memoryBytes, 0);
    return Math.max(used / allowed, this.storedBytes / (STORE_SHARE * this.space.shareBytes));
  }

  grew(memoryBytes: number, storedBytes: number): void {
    this.memoryBytes += memoryBytes;
    this.storedBytes += storedBytes;
    this.hasChanged = true;
  }
}
