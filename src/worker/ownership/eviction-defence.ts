/**
 * A worker's defence when peers try to evict its process (worker/takeover/eviction.ts).
 *
 * It rebuts each vote with a commit. So a process whose links are broken, or whose main thread is busy,
 * keeps its terms as long as any of its workers runs.
 *
 * A process that is evicted again and again is put on probation, in which it gets no slots. Otherwise
 * slots would return to a process that keeps freezing, and pause each time.
 */
import type { Clock } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { decodeEvicted, evictedKey, votePrefix } from '../../storage/slots/records.ts';
import type { ProcessIdentity } from '../channel/messages.ts';
import type { ShardReport } from '../shard-report.ts';

export interface DefenceHost {
  readonly clock: Clock;
  readonly process: ProcessIdentity;
  readonly worker: number;
}

export interface DefendedShard {
  readonly report: Pick<ShardReport, 'log'>;
  /** Triggers a commit, which rewrites the term key. */
  commitTermRecord(): void;
}

export class EvictionDefence {
  private readonly shard: DefendedShard;
  private readonly host: DefenceHost;
  /** Identifies the last eviction. The watch and the next read both deliver its record. */
  private evictedTerms = '';
  private evictedAt = -Infinity;
  private probationMs = 0;

  constructor(shard: DefendedShard, host: DefenceHost) {
    this.shard = shard;
    this.host = host;
  }

  get isOnProbation(): boolean {
    return this.host.clock.now() < this.evictedAt + this.probationMs;
  }

  /** Ignores every key but the votes against this process and the record of its eviction. */
  keyWritten(key: string, value: Uint8Array): void {
    const { id } = this.host.process;
    if (key.startsWith(votePrefix(id))) this.shard.commitTermRecord();
    else if (key === evictedKey(id)) this.evicted(value);
  }

  private evicted(value: Uint8Array): void {
    const { by, cause, terms } = decodeEvicted(value);
    if (terms.join() === this.evictedTerms) return;
    const now = this.host.clock.now();
    const isRepeated = now - this.evictedAt < LIMITS.evictionMemoryMs;
    const nextMs = Math.min(LIMITS.probationMsMax, Math.max(LIMITS.probationMsMin, 2 * this.probationMs));
    const probationMs = isRepeated ? nextMs : 0;
    this.evictedTerms = terms.join();
    this.evictedAt = now;
    this.probationMs = probationMs;
    if (this.host.worker === 0)
      this.shard.report.log('warn', 'this process was evicted', undefined, { by, cause, terms, probationMs });
  }
}
