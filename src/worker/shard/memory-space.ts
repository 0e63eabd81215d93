/**
 * Measures a worker's locks against its share of the process's memory limit.
 *
 * It counts the locks instead of reading the resident size, which may not fall when they end. It also counts the
 * slots that the worker would take over. With 2 GiB and one worker, the watermark is at 1,376 MiB. So a single
 * owner may fill all of that, and each of several owners half. When an owner stops, the others use that room, and
 * need no more until it is replaced (peak-workers.ts).
 */
import type { Slot } from '../../lock/slot.ts';
import { formatMib } from '../../storage/outage.ts';
import { candidates } from '../../storage/slots/placement/candidates.ts';
import type { TermRecord } from '../../storage/slots/records.ts';
import type { WorkerWith } from './dependencies.ts';
import { PeakWorkers, type PlaceWorkers } from './peak-workers.ts';
import { type SpaceLog, Watermark } from './watermark.ts';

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
/** A few slots, as during a start or a stop, say little about the size of all others. */
const EXTRAPOLATION_MAX = 3;

export interface MeasuredShard {
  readonly ownedSlots: ReadonlyMap<number, { readonly slot: Pick<Slot, 'memoryBytes'> }>;
  readonly slotRecords: { readonly size: number };
  readonly living: ReadonlyMap<string, TermRecord>;
  readonly regions: readonly string[];
}

/** This worker's part in a shard. */
interface Serving extends PlaceWorkers {
  /** All slots of the shard, or 0 if this process is to serve none of them. */
  readonly slots: number;
  readonly ownedSlots: number;
  readonly isHandingOver: boolean;
}

/** The peak of a high resident size, and how far the locks could grow from there. */
interface ResidentPeak {
  readonly limitBytes: number;
  readonly residentBytes: number;
  readonly neededMax: number;
  readonly heldMax: number;
}

type Host = WorkerWith<'memory' | 'worker' | 'workers' | 'process' | 'counters' | 'emit'>;

export class MemorySpace {
  readonly watermark: Watermark;
  private readonly host: Host;
  private readonly peaks: PeakWorkers;
  private dueAt = -Infinity;
  private resident: ResidentPeak | undefined;

  constructor(host: Host) {
    this.host = host;
    const log: SpaceLog = (level, message) =>
      host.emit({ kind: 'log', level, message, fields: { lane: host.worker } });
    this.watermark = new Watermark('memory_full', "owner's memory", log);
    this.peaks = new PeakWorkers(log);
  }

  check(shards: readonly MeasuredShard[], now: number): void {
    const { memory, workers, counters } = this.host;
    if (memory === undefined || now < this.dueAt) return;
    // A shard that was removed keeps its last list of terms.
    const serving = shards
      .filter(({ slotRecords }) => slotRecords.size > 0)
      .map((one) => this.servingIn(one));
    // Slots that are handed over make no room: their locks fill the next owner.
    if (this.watermark.isFull && serving.some(({ isHandingOver }) => isHandingOver)) return;
    this.peaks.saw(serving);
    // All workers have equal shares, so each takes itself for typical.
    const held = workers * heldBytes(shards);
    const needed = held * this.reserveFactor(serving, ({ place }) => this.peaks.workersOf(place));
    const allowed = this.allowedBytes(needed, held, memory);
    this.watermark.update(
      needed / allowed,
      `locks need ${formatMib(needed)}, including room for a takeover, and may use ${formatMib(allowed)} ` +
        `of the memory limit of ${formatMib(memory.limitBytes)}`,
    );
    this.peaks.age(serving, held * this.reserveFactor(serving, (one) => one.workers) < allowed, now);
    counters.setMemoryUse(this.watermark);
    const safeMs = (allowed - needed) / workers / GROWTH_BYTES_PER_MS;
    this.dueAt = now + Math.min(CHECK_MS_MAX, Math.max(CHECK_MS_MIN, safeMs));
  }

  private servingIn({ ownedSlots, slotRecords, living, regions }: MeasuredShard): Serving {
    const terms = candidates(living, regions);
    const isCandidate = terms.some((term) => living.get(term)!.process === this.host.process.id);
    const isHandingOver = ownedSlots.size > 0 && !isCandidate;
    return {
      place: regions.join(),
      workers: terms.length + (isHandingOver ? this.host.workers : 0),
      slots: isCandidate || isHandingOver ? slotRecords.size : 0,
      ownedSlots: ownedSlots.size,
      isHandingOver,
    };
  }

  /**
   * The slots that this worker needs room for, as a multiple of those that it owns. That is two fair shares, but no
   * more than its process would have alone. Whatever it owns beyond a fair share is about to be handed over.
   */
  private reserveFactor(serving: readonly Serving[], peakOf: (serving: Serving) => number): number {
    let owned = 0;
    let fair = 0;
    let reserved = 0;
    for (const one of serving) {
      owned += one.ownedSlots;
      fair += one.slots / Math.max(one.workers, this.host.workers);
      reserved += one.slots / Math.max(peakOf(one) / 2, this.host.workers);
    }
    if (owned === 0) return 0;
    return Math.min(EXTRAPOLATION_MAX, Math.max(reserved, Math.min(owned, fair)) / owned);
  }

  /**
   * The count misses some memory, such as free blocks of the wrong size. So at each new peak of a high resident size,
   * locks may grow by half of what is left. A size that only stays high changes nothing.
   */
  private allowedBytes(needed: number, held: number, memory: NonNullable<Host['memory']>): number {
    const { limitBytes } = memory;
    const least = STATE_SHARE_MIN * limitBytes;
    const usual = lockBytesMax(limitBytes, this.host.workers);
    const residentBytes = needed < least / 2 ? 0 : memory.residentBytes();
    const isHigh = residentBytes >= RESIDENT_SHARE_HIGH * limitBytes;
    if (!isHigh || this.resident?.limitBytes !== limitBytes) this.resident = undefined;
    if (isHigh && residentBytes > (this.resident?.residentBytes ?? 0) + MIB) {
      const growth = Math.max(0, RESIDENT_SHARE_MAX * limitBytes - residentBytes) / 2;
      this.resident = { limitBytes, residentBytes, neededMax: needed + growth, heldMax: held + growth };
    }
    if (this.resident === undefined) return usual;
    // Slots that are handed back after a takeover leave their memory to the others, although the need stays the same.
    const { neededMax, heldMax } = this.resident;
    return Math.max(least, Math.min(usual, Math.max(neededMax, (needed * heldMax) / held)));
  }
}

/** What the locks of a process may use while its resident size is not high. */
export function lockBytesMax(limitBytes: number, workers: number): number {
  const usual = STATE_SHARE * limitBytes - PROCESS_BYTES - workers * WORKER_BYTES;
  return Math.max(STATE_SHARE_MIN * limitBytes, usual);
}

function heldBytes(shards: readonly MeasuredShard[]): number {
  let bytes = 0;
  for (const { ownedSlots } of shards) for (const { slot } of ownedSlots.values()) bytes += slot.memoryBytes;
  return bytes;
}
