/**
 * Tracks the longest TTLs across all shards of a worker, and records new ones in those shards
 * (storage/slots/longest-ttl.ts).
 */
import { LIMITS } from '../../platform/limits.ts';
import type { ShardStore } from '../../storage/store.ts';
import { writableFormats } from '../../storage/slots/formats.ts';
import { classOfDelays, recordTtl } from '../../storage/slots/longest-ttl.ts';
import type { WorkerDependencies } from '../dependencies.ts';
import type { ServingShard } from '../serving-shard.ts';

export class WorkerTtls {
  /** The values that every shard's record should have, at least, as `askedMs` and `notedMs`. */
  askedMs = 0;
  notedMs = 0;
  /** When a process that doesn't record TTLs was last detected (monotonic ms). */
  foundAt = -Infinity;
  private readonly dependencies: WorkerDependencies;
  private readonly allShards: readonly ServingShard[];
  private failureLoggedAt = -Infinity;

  constructor(dependencies: WorkerDependencies, shards: readonly ServingShard[]) {
    this.dependencies = dependencies;
    this.allShards = shards;
  }

  /**
   * Records that clients are about to rely on locks for `ttlMs`, and reports the allowed TTL to the front.
   */
  async record(ttlMs: number): Promise<void> {
    const places = new Map<string | undefined, ShardStore[]>();
    for (const { store, place } of this.shards()) {
      places.set(place, [...(places.get(place) ?? []), store]);
    }
    let notedMs = 0;
    try {
      notedMs = await recordTtl([...places.values()], ttlMs);
      this.askedMs = Math.max(this.askedMs, notedMs);
    } catch (error) {
      this.logFailure(ttlMs, error as AggregateError);
    }
    this.dependencies.emit({ kind: 'ttlRecorded', ttlMs: notedMs });
  }

  /** Called when an op or a recovered slot has a lock delay, which extends a lock beyond its TTL. */
  sawLockDelay(): void {
    this.askedMs = Math.max(this.askedMs, classOfDelays());
  }

  /** Whether every process in the place records TTLs and has terms on all shards of that place. */
  areComplete(place: string | undefined): boolean {
    const processes = new Set<string>();
    for (const { currentTerm, living } of this.shards().filter((shard) => shard.place === place)) {
      if (currentTerm === undefined || writableFormats(living.values()).ttls === 0) return false;
      processes.add([...new Set(Array.from(living.values(), ({ process }) => process))].sort().join());
    }
    return processes.size === 1;
  }

  private shards(): ServingShard[] {
    return this.allShards.filter(({ isStopping }) => !isStopping);
  }

  private logFailure(ttlMs: number, { errors }: AggregateError): void {
    const now = this.dependencies.clock.now();
    if (now - this.failureLoggedAt < LIMITS.outageLogIntervalMs) return;
    this.failureLoggedAt = now;
    const message = `requests with a TTL of ${ttlMs} ms are rejected until that TTL has been recorded in two shards (docs/operating/recovery.md, "How long lost locks last")`;
    this.dependencies.emit({ kind: 'log', level: 'warn', message, fields: { error: String(errors[0]) } });
  }
}
