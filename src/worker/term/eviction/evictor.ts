/**
 * Starts one attempt at eviction on a shard for each suspicion that the front reports
 * (cluster/membership/), and cancels it when the suspicion ends. An attempt is never repeated: after
 * it, only the lease ends the terms of that process, until the front has a new suspicion.
 */
import { LIMITS } from '../../../platform/limits.ts';
import type { EvictionCause } from '../../../platform/metrics/counters.ts';
import { decodeEvicted, EVICTED_PREFIX } from '../../../storage/slots/records.ts';
import type { WorkerWith } from '../../shard/dependencies.ts';
import type { ShardWith } from '../shard-with.ts';
import { Eviction, hasLeftAddress } from './eviction.ts';

type Shard = ShardWith<'store' | 'regions' | 'report' | 'currentTerm'>;

interface Host extends WorkerWith<'clock' | 'process'> {
  readonly suspects: ReadonlyMap<string, EvictionCause>;
}

export class Evictor {
  private readonly shard: Shard;
  private readonly host: Host;
  /** The running and the finished attempts, by process id. */
  private readonly attempts = new Map<string, Eviction>();
  /** The latest processes that anyone has evicted because they seemed to have left their addresses. */
  private readonly presumedDead = new Set<string>();
  private stopped = false;

  constructor(shard: Shard, host: Host) {
    this.shard = shard;
    this.host = host;
  }

  /** Call this when the suspects have changed, and when a term has begun. */
  update(): void {
    const { shard, host, attempts } = this;
    for (const [process, eviction] of attempts) {
      const cause = host.suspects.get(process);
      // The front goes on to blame a silent process of its region as unresponsive, which must not end the attempt.
      if (cause === eviction.cause || (cause !== undefined && !this.actsOn(cause))) continue;
      eviction.cancel();
      attempts.delete(process);
    }
    const term = shard.currentTerm;
    if (term === undefined || this.stopped || !shard.store.engine.isShared) return;
    for (const [process, cause] of host.suspects) {
      if (attempts.has(process) || !this.actsOn(cause)) continue;
      const wasPresumedDead = this.presumedDead.has(process);
      const eviction = new Eviction(shard, host, term, { suspect: process, cause, wasPresumedDead });
      attempts.set(process, eviction);
      void eviction.run();
    }
  }

  /** In a shard that spans regions, only a process that seems dead is evicted, and none that is merely slow. */
  private actsOn(cause: EvictionCause): boolean {
    return this.shard.regions.length <= 1 || cause === 'silent' || hasLeftAddress(cause);
  }

  /** Ignores every key but the records of evictions. */
  keyWritten(key: string, value: Uint8Array): void {
    if (!key.startsWith(EVICTED_PREFIX) || !hasLeftAddress(decodeEvicted(value).cause)) return;
    const [oldest] = this.presumedDead.add(key.slice(EVICTED_PREFIX.length));
    if (this.presumedDead.size > LIMITS.absentSuspectsMax) this.presumedDead.delete(oldest);
  }

  stop(): void {
    this.stopped = true;
    for (const eviction of this.attempts.values()) eviction.cancel();
  }
}
