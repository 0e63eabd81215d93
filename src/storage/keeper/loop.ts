/**
 * Renews leases in the keeper thread. Leases only determine how soon another process takes over. The
 * safety of responses does not depend on them.
 *
 *   kept ─ drop, port closed, TTL 0 ─► forgotten
 *    └─ its worker or the main thread hangs for > TTL/2 ─► not renewed
 *                                            └─ both make progress ─► kept
 *
 * A worker that is busy for a long time must keep its lease, and a worker that hangs must lose it. So the
 * loop checks each worker's progress counter in shared memory. It also checks the counter of the main
 * thread, without which no request reaches the workers.
 *
 * TTL is the time that the store granted, which may be longer than requested. Every renewal returns it.
 *
 * Every shard has its own connection, and every renewal has a short deadline. So a dead shard does not
 * delay the others, and if one member is frozen, another is tried long before the lease ends.
 */
import type { ShardSettings } from '../../platform/config/shards.ts';
import { LIMITS } from '../../platform/limits.ts';
import { engineOf } from '../engines.ts';
import type { LeaseRenewer } from '../store.ts';

/** Interval between the starts of two keep-alives of a lease. */
const everyMs = (ttlMs: number) => ttlMs / 5;
const hangMsMax = (ttlMs: number) => ttlMs / 2;
const DEADLINE_MS = LIMITS.leaseTtlMs / 4;
const RETRY_MS = 100;
const TICK_MS = 200;

/** A message from a worker to the keeper thread. */
export interface KeeperMessage {
  readonly kind: 'keep' | 'drop';
  readonly worker: number;
  readonly shard: string;
  readonly lease: string;
}

export type KeeperLog = (
  level: 'info' | 'warn',
  message: string,
  fields: Readonly<Record<string, unknown>>,
) => void;

interface KeptLease {
  readonly worker: number;
  readonly shard: string;
  readonly lease: string;
  ttlMs: number;
  dueAt: number;
  inFlight: boolean;
  /** The last keep-alive failed. Logged once, not for every retry. */
  failing: boolean;
}

export class KeeperLoop {
  private readonly renewers = new Map<string, LeaseRenewer>();
  private readonly progress: Int32Array;
  private readonly log: KeeperLog;
  private readonly onRenewalError: (shard: string) => void;
  private readonly leaseMs: number;
  private readonly kept = new Map<string, KeptLease>();
  /** Shards for which a warning about long leases was logged. */
  private readonly warnedShards = new Set<string>();
  /** For each worker, and last for the main thread: the last counter value, and when it was first seen. */
  private readonly lastCount: number[] = [];
  private readonly movedAt: number[] = [];
  private readonly timer: NodeJS.Timeout;

  /**
   * `progress` has one counter for each worker and a last one for the main thread.
   * The threads increment them while they work. `leaseMs` is the TTL that workers request.
   */
  constructor(
    shards: readonly ShardSettings[],
    progress: Int32Array,
    log: KeeperLog,
    onRenewalError: (shard: string) => void,
    leaseMs: number = LIMITS.leaseTtlMs,
  ) {
    this.setShards(shards);
    this.progress = progress;
    this.log = log;
    this.onRenewalError = onRenewalError;
    this.leaseMs = leaseMs;
    this.timer = setInterval(() => this.tick(performance.now()), TICK_MS);
  }

  /** Connects to new shards, and forgets everything about those that are gone, whose names may be reused. */
  setShards(shards: readonly ShardSettings[]): void {
    for (const [name, renewer] of this.renewers) {
      if (shards.some((shard) => shard.name === name)) continue;
      this.renewers.delete(name);
      this.warnedShards.delete(name);
      for (const [id, kept] of this.kept) if (kept.shard === name) this.kept.delete(id);
      renewer.close();
    }
    for (const shard of shards) {
      if (this.renewers.has(shard.name)) continue;
      const renewer = engineOf(shard).openLeaseRenewer?.(shard, DEADLINE_MS);
      if (renewer !== undefined) this.renewers.set(shard.name, renewer);
    }
  }

  handle(message: KeeperMessage): void {
    const id = `${message.shard} ${message.lease}`;
    if (message.kind === 'drop') {
      this.kept.delete(id);
      return;
    }
    // A worker's lease may arrive before the main thread's message about its new shard.
    if (this.kept.has(id)) return;
    const { worker, shard, lease } = message;
    const now = performance.now();
    if (this.movedAt[worker] === undefined) this.readProgress(worker, now);
    this.kept.set(id, {
      worker,
      shard,
      lease,
      ttlMs: this.leaseMs,
      // Send the first keep-alive now, because its response contains the TTL.
      dueAt: now,
      inFlight: false,
      failing: false,
    });
  }

  /** Forgets the leases of a worker whose thread has ended. */
  dropWorker(worker: number): void {
    for (const [id, kept] of this.kept) if (kept.worker === worker) this.kept.delete(id);
  }

  close(): void {
    clearInterval(this.timer);
    this.kept.clear();
    for (const renewer of this.renewers.values()) renewer.close();
  }

  private tick(now: number): void {
    const main = this.progress.length - 1;
    for (let thread = 0; thread <= main; thread++) this.readProgress(thread, now);
    for (const [id, kept] of this.kept) {
      const movedAt = Math.min(this.movedAt[main], this.movedAt[kept.worker]);
      if (kept.inFlight || now < kept.dueAt || now - movedAt > hangMsMax(kept.ttlMs)) continue;
      void this.keep(id, kept, now);
    }
  }

  private setTtl(kept: KeptLease, ttlMs: number, renewer: LeaseRenewer): void {
    const before = kept.ttlMs;
    kept.ttlMs = ttlMs;
    if (ttlMs <= before || this.warnedShards.has(kept.shard)) return;
    this.warnedShards.add(kept.shard);
    this.log('warn', renewer.longLeaseWarning(ttlMs), { shard: kept.shard, wantedMs: this.leaseMs });
  }

  private readProgress(thread: number, now: number): void {
    const count = Atomics.load(this.progress, thread);
    if (this.movedAt[thread] !== undefined && this.lastCount[thread] === count) return;
    this.lastCount[thread] = count;
    this.movedAt[thread] = now;
  }

  private async keep(id: string, kept: KeptLease, now: number): Promise<void> {
    const renewer = this.renewers.get(kept.shard);
    if (renewer === undefined) return;
    kept.inFlight = true;
    try {
      const ttlMs = await renewer.renew(kept.lease);
      if (ttlMs > 0) this.setTtl(kept, ttlMs, renewer);
      kept.dueAt = now + everyMs(kept.ttlMs);
      kept.failing = false;
      if (ttlMs === 0 && this.kept.get(id) === kept) {
        this.kept.delete(id);
        this.log('info', 'a lease has ended', { shard: kept.shard, lane: kept.worker, lease: kept.lease });
      }
    } catch (error) {
      if (this.renewers.get(kept.shard) !== renewer) return;
      kept.dueAt = performance.now() + RETRY_MS;
      const fields = { shard: kept.shard, lane: kept.worker, error: String(error) };
      if (!kept.failing) this.log('warn', 'cannot renew a lease; trying again', fields);
      kept.failing = true;
      this.onRenewalError(kept.shard);
    } finally {
      kept.inFlight = false;
    }
  }
}
