/** What a worker knows over all its shards of the longest TTLs, and how it notes new ones there (records.ts). */
import { LIMITS } from '../../platform/limits.ts';
import type { ShardStore } from '../../storage/store.ts';
import { writableFormats } from '../../storage/slots/formats.ts';
import type { PlaceRegions } from '../../storage/slots/places.ts';
import type { TermRecord } from '../../storage/slots/records.ts';
import { classOfDelays, recordTtl } from './records.ts';
import type { WorkerMessage } from '../../worker/channel/messages.ts';

/** The worker's work on a shard. */
interface TrackedShard {
  readonly store: ShardStore;
  readonly isStopping: boolean;
  readonly currentTerm: object | undefined;
  readonly living: ReadonlyMap<string, TermRecord>;
}

export interface WorkerTtlsHost {
  readonly clock: { now(): number };
  readonly shards: readonly TrackedShard[];
  placeOf(shard: string): PlaceRegions | undefined;
  emit(message: WorkerMessage): void;
}

export class WorkerTtls {
  /** The longest TTL that each shard has to have as `askedMs`, and as `notedMs`. */
  askedMs = 0;
  notedMs = 0;
  /** When a program was found last that keeps no notes (monotonic ms). */
  foundAt = -Infinity;
  private readonly host: WorkerTtlsHost;
  private complainedAt = -Infinity;

  constructor(host: WorkerTtlsHost) {
    this.host = host;
  }

  /** Notes that clients are about to rely on locks for so long, and tells the front what they may. */
  async note(ttlMs: number): Promise<void> {
    const places = new Map<string | undefined, ShardStore[]>();
    for (const { store } of this.shards()) {
      const place = this.host.placeOf(store.name)?.name;
      places.set(place, [...(places.get(place) ?? []), store]);
    }
    let notedMs = 0;
    try {
      notedMs = await recordTtl([...places.values()], ttlMs);
      this.askedMs = Math.max(this.askedMs, notedMs);
    } catch (error) {
      this.complain(ttlMs, error as AggregateError);
    }
    this.host.emit({ kind: 'noted', ttlMs: notedMs });
  }

  /** An op came with a lock delay, or a slot that has some: clients may rely on them for longer than any TTL. */
  sawLockDelay(): void {
    this.askedMs = Math.max(this.askedMs, classOfDelays());
  }

  /** Whether all programs of the shard's place keep notes, and each of them works on all its shards. */
  areComplete(shard: string): boolean {
    const place = this.host.placeOf(shard)?.name;
    const processes = new Set<string>();
    for (const { store, currentTerm, living } of this.shards()) {
      if (this.host.placeOf(store.name)?.name !== place) continue;
      if (currentTerm === undefined || writableFormats(living.values()).ttls === 0) return false;
      processes.add([...new Set(Array.from(living.values(), ({ process }) => process))].sort().join());
    }
    return processes.size === 1;
  }

  private shards(): TrackedShard[] {
    return this.host.shards.filter(({ isStopping }) => !isStopping);
  }

  private complain(ttlMs: number, { errors }: AggregateError): void {
    const now = this.host.clock.now();
    if (now - this.complainedAt < LIMITS.outageLogIntervalMs) return;
    this.complainedAt = now;
    const message = `requests with a TTL of ${ttlMs} ms are refused: it has to be noted in two shards first (docs/operating/recovery.md, "How long lost locks last")`;
    this.host.emit({ kind: 'log', level: 'warn', message, fields: { error: String(errors[0]) } });
  }
}
