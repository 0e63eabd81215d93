/**
 * Measures a worker's locks against its share of the process's memory limit.
 *
 * It counts the locks instead of reading the resident size, which may not fall when they end. It also counts the
 * slots that the worker would take over. With 2 GiB and one worker, the watermark is at 1,376 MiB. So a single
 * owner may fill all of that, and each of several owners half.
 */
import type { Slot } from '../../lock/slot.ts';
import { formatMib } from '../../storage/outage.ts';
import { candidates } from '../../storage/slots/placement/candidates.ts';
import type { TermRecord } from '../../storage/slots/records.ts';
import type { WorkerWith } from './dependencies.ts';
import { Watermark } from './watermark.ts';

const MIB = 2 ** 20;
/** The rest of the limit is for requests, garbage, and the buffers of a takeover. */
const STATE_SHARE = 3 / 4;
/** What a process and each of its workers use under load, without any locks. */
const PROCESS_BYTES = 128 * MIB;
const WORKER_BYTES = 32 * MIB;
/** Locks may always use this part of the limit, however small that is, and whatever the resident size. */
const STATE_SHARE_MIN = 1 / 8;
/** From this resident size on, locks may only grow into memory that the process already has. */
const RESIDENT_SHARE_HIGH = 0.85;
const RESIDENT_SHARE_MAX = 0.95;

/** No worker adds state faster. The next check comes before this rate would reach the watermark. */
const GROWTH_BYTES_PER_MS = 200_000;
const CHECK_MS_MIN = 40;
const CHECK_MS_MAX = 1_000;
/** For this long, the two survivors of three owners keep no room for a second failure, which would need half more. */
const REPLACEMENT_MS = 15 * 60_000;
/** A few slots say little about the size of all others. */
const EXTRAPOLATION_MAX = 8;

export interface MeasuredShard {
  readonly ownedSlots: ReadonlyMap<number, { readonly slot: Pick<Slot, 'memoryBytes'> }>;
  readonly slotRecords: { readonly size: number };
  readonly living: ReadonlyMap<string, TermRecord>;
  readonly regions: readonly string[];
}

type Host = WorkerWith<'memory' | 'worker' | 'workers' | 'process' | 'counters' | 'emit'>;

export class MemorySpace {
  readonly watermark: Watermark;
  private readonly host: Host;
  private dueAt = -Infinity;
  /** When each shard last had three or more owners. */
  private readonly redundantAt = new WeakMap<MeasuredShard, number>();
  /** While the resident size is high: its peak, and the watermark that was set then. */
  private peak: { readonly residentBytes: number; readonly allowedBytes: number } | undefined;

  constructor(host: Host) {
    this.host = host;
    this.watermark = new Watermark('memory_full', "owner's memory", (level, message) =>
      host.emit({ kind: 'log', level, message, fields: { lane: host.worker } }),
    );
  }

  check(shards: readonly MeasuredShard[], now: number): void {
    const { memory, workers, counters } = this.host;
    if (memory === undefined || now < this.dueAt) return;
    // Slots that are handed over make no room: their locks fill the next owner.
    if (this.watermark.isFull && shards.some((shard) => this.isHandingOver(shard))) return;
    // All workers have equal shares, so each takes itself for typical.
    const needed = workers * this.neededBytes(shards, now);
    const allowed = this.allowedBytes(needed, memory);
    this.watermark.update(
      needed / allowed,
      `locks need ${formatMib(needed)}, including room for a takeover, and may use ${formatMib(allowed)} ` +
        `of the memory limit of ${formatMib(memory.limitBytes)}`,
    );
    counters.setMemoryUse(this.watermark);
    const safeMs = (allowed - needed) / workers / GROWTH_BYTES_PER_MS;
    this.dueAt = now + Math.min(CHECK_MS_MAX, Math.max(CHECK_MS_MIN, safeMs));
  }

  private isHandingOver({ ownedSlots, living, regions }: MeasuredShard): boolean {
    const isOwn = (term: string): boolean => living.get(term)!.process === this.host.process.id;
    return ownedSlots.size > 0 && !candidates(living, regions).some(isOwn);
  }

  private neededBytes(shards: readonly MeasuredShard[], now: number): number {
    let bytes = 0;
    let owned = 0;
    let planned = 0;
    for (const shard of shards) {
      for (const { slot } of shard.ownedSlots.values()) bytes += slot.memoryBytes;
      owned += shard.ownedSlots.size;
      planned += shard.slotRecords.size * this.shareAfterFailure(shard, now);
    }
    return planned > owned ? bytes * Math.min(EXTRAPOLATION_MAX, planned / owned) : bytes;
  }

  /** The part of the slots that this worker has once it has succeeded another one. */
  private shareAfterFailure(shard: MeasuredShard, now: number): number {
    const terms = candidates(shard.living, shard.regions);
    const owners = new Set(terms.map((term) => shard.living.get(term)!.process));
    if (owners.size >= 3) this.redundantAt.set(shard, now);
    if (this.isHandingOver(shard)) return 2 / (terms.length + this.host.workers);
    if (!owners.has(this.host.process.id)) return 0;
    if (owners.size === 1) return 1 / terms.length;
    const awaitsThird =
      owners.size === 2 && now - (this.redundantAt.get(shard) ?? -Infinity) < REPLACEMENT_MS;
    return 2 / (terms.length + (awaitsThird ? this.host.workers : 0));
  }

  /**
   * The count misses some memory, such as free blocks of the wrong size. So each new peak of a high resident size
   * lowers the watermark to half of what is left. A size that only stays high changes nothing.
   */
  private allowedBytes(needed: number, memory: NonNullable<Host['memory']>): number {
    const { limitBytes } = memory;
    const least = STATE_SHARE_MIN * limitBytes;
    const usual = STATE_SHARE * limitBytes - PROCESS_BYTES - this.host.workers * WORKER_BYTES;
    const residentBytes = needed < least / 2 ? 0 : memory.residentBytes();
    if (residentBytes < RESIDENT_SHARE_HIGH * limitBytes) this.peak = undefined;
    else if (residentBytes > (this.peak?.residentBytes ?? 0) + MIB) {
      const left = Math.max(0, RESIDENT_SHARE_MAX * limitBytes - residentBytes);
      this.peak = { residentBytes, allowedBytes: needed + left / 2 };
    }
    return Math.max(least, Math.min(usual, this.peak?.allowedBytes ?? Infinity));
  }
}
