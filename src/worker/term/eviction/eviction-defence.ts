/**
 * A worker's defence when peers try to evict its process (worker/term/eviction/eviction.ts).
 *
 * It rebuts each vote with a commit. So a process whose links are broken has time to hand its slots over. The
 * front learns of the vote, which proves that the voter runs.
 *
 * A process that is evicted again and again is put on probation, in which it gets no slots. Otherwise
 * slots would return to a process that keeps freezing, and pause each time.
 */
import { LIMITS } from '../../../platform/limits.ts';
import { decodeEvicted, evictedKey, votePrefix } from '../../../storage/slots/records.ts';
import type { WorkerWith } from '../../shard/dependencies.ts';
import type { ShardWith } from '../shard-with.ts';
import { nextBackoffMs } from '../../../platform/backoff.ts';

type Shard = ShardWith<'report' | 'commitTermRecord'>;
type Host = WorkerWith<'clock' | 'process' | 'worker' | 'emit'>;

export class EvictionDefence {
  private readonly shard: Shard;
  private readonly host: Host;
  /** Identifies the last eviction. The watch and the next read both deliver its record. */
  private evictedTerms = '';
  private evictedAt = -Infinity;
  private probationMs = 0;

  constructor(shard: Shard, host: Host) {
    this.shard = shard;
    this.host = host;
  }

  get isOnProbation(): boolean {
    return this.host.clock.now() < this.evictedAt + this.probationMs;
  }

  /** Ignores every key but the votes against this process and the record of its eviction. */
  keyWritten(key: string, value: Uint8Array): void {
    const { id } = this.host.process;
    if (key.startsWith(votePrefix(id))) this.accusedBy(key.slice(votePrefix(id).length));
    else if (key === evictedKey(id)) this.evicted(value);
  }

  private accusedBy(voter: string): void {
    this.shard.commitTermRecord();
    if (this.host.worker === 0) this.host.emit({ kind: 'accused', voter });
  }

  private evicted(value: Uint8Array): void {
    const { by, cause, terms } = decodeEvicted(value);
    if (terms.join() === this.evictedTerms) return;
    const now = this.host.clock.now();
    const isRepeated = now - this.evictedAt < LIMITS.evictionMemoryMs;
    const nextMs = nextBackoffMs(this.probationMs, LIMITS.probationMsMax, LIMITS.probationMsMin);
    const probationMs = isRepeated ? nextMs : 0;
    this.evictedTerms = terms.join();
    this.evictedAt = now;
    this.probationMs = probationMs;
    if (this.host.worker === 0)
      this.shard.report.log('warn', 'this process was evicted', undefined, { by, cause, terms, probationMs });
  }
}
