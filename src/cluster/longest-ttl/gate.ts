/**
 * Holds back ops whose TTL is longer than what the shards have noted: if one of them is lost, the
 * others must know for how long clients may still rely on its locks (records.ts).
 *
 *   held back ──► a worker is asked to note it ──► noted: the op is routed
 *                                            └─► it can't be noted now: `shard_unavailable`
 *
 * That happens a few times in the life of a cluster, and once in that of a process. All other ops
 * cost two comparisons.
 */
import { LIMITS } from '../../platform/limits.ts';
import type { Op } from '../../platform/op.ts';
import { classOfDelays } from './records.ts';

export class LongTtls {
  private ttlMsMax = Infinity;
  private lockDelayMsMax = Infinity;
  /** What a worker is noting just now; 0: nothing. */
  private askedMs = 0;
  private ask: (ttlMs: number) => void = () => {};

  /** From now on longer TTLs than those that need no note are held back until `ask` has them noted. */
  recordWith(ask: (ttlMs: number) => void): void {
    this.ask = ask;
    this.allow(LIMITS.ttlUnnotedMs);
  }

  isTooLong(op: Op): boolean {
    return op.ttlMs > this.ttlMsMax || op.lockDelayMs > this.lockDelayMsMax;
  }

  /** True if the op has to wait until its TTL is noted. */
  holdBack(op: Op): boolean {
    if (!this.isTooLong(op)) return false;
    if (this.askedMs === 0) {
      this.askedMs = op.lockDelayMs > 0 ? Math.max(op.ttlMs, classOfDelays()) : op.ttlMs;
      this.ask(this.askedMs);
    }
    return true;
  }

  /** A worker has noted this TTL. Returns false if that is less than it was asked for. */
  noted(ttlMs: number): boolean {
    const isDone = ttlMs >= this.askedMs;
    this.askedMs = 0;
    if (ttlMs > this.ttlMsMax) this.allow(ttlMs);
    return isDone;
  }

  private allow(ttlMs: number): void {
    this.ttlMsMax = ttlMs;
    this.lockDelayMsMax = ttlMs < classOfDelays() ? 0 : Infinity;
  }
}
