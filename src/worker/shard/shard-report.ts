/**
 * Reports on one worker and one shard: whether the shard is available, log lines, and counts for the
 * metrics.
 */
import type { Slot } from '../../lock/slot.ts';
import { oldestWaitMs } from '../../lock/wait-times.ts';
import type { SpaceUse } from '../../platform/metrics/activity-fields.ts';
import type { EvictionCause } from '../../platform/metrics/counters.ts';
import { type Outage, outageOf } from '../../storage/outage.ts';
import { EMPTY } from '../../storage/slots/halt.ts';
import { CommitTooLarge, type ShardError, type ShardStatus } from '../../storage/store.ts';
import type { WorkerLog } from '../channel/messages.ts';
import type { WorkerWith } from './dependencies.ts';

/** Finding the oldest wait visits every waiter. */
const TIME_WAITS_EVERY_MS = 1_000;

type Dependencies = WorkerWith<'worker' | 'clock' | 'counters' | 'emit'>;

export class ShardReport {
  /** True during shutdown. Warnings are then suppressed, because terms are expected to end. */
  stopping = false;
  private readonly shard: string;
  private readonly index: number;
  private readonly dependencies: Dependencies;
  private waitsTimedAt = -Infinity;
  /** Reads and commits can fail separately, for example when etcd is full or has no quorum. */
  private readOutage: Outage | undefined;
  private commitOutage: Outage | undefined;
  /** The outage detail that was last sent to the main thread. */
  private lastDetail = '';
  /** When the open read of the terms was sent. */
  private readSentAt: number | undefined;
  private loggedHalt: 'halted' | 'accepted' | undefined;

  /** @param index the shard's number in this process */
  constructor(shard: string, index: number, dependencies: Dependencies) {
    this.shard = shard;
    this.index = index;
    this.dependencies = dependencies;
  }

  /** Whether the last read or commit has failed. The wait after a recovery is no failure. */
  get isFailing(): boolean {
    const outage = this.readOutage ?? this.commitOutage;
    return outage !== undefined && outage.endsAt === undefined;
  }

  /** Called when the shard has responded to a commit, or to a read of the term key. */
  responded(): void {
    this.readOutage = undefined;
    this.commitOutage = undefined;
    this.loggedHalt = undefined;
    this.sendState();
  }

  readSent(): void {
    this.readSentAt = this.dependencies.clock.now();
  }

  /** For how long a read of the terms has been open; 0 if none is. */
  readingMs(now: number): number {
    return now - (this.readSentAt ?? now);
  }

  readSucceeded(): void {
    this.readSentAt = undefined;
    this.readOutage = undefined;
    this.sendState();
  }

  readFailed(error: unknown): void {
    this.readSentAt = undefined;
    this.readOutage = outageOf(error);
    this.sendState();
  }

  /** Called while an accepted shard waits for its lost locks to expire, until `endsAt` (monotonic ms). */
  waiting(endsAt: number): void {
    this.readSentAt = undefined;
    if (endsAt === this.readOutage?.endsAt) return;
    const until = new Date(this.dependencies.clock.wallMs() + endsAt - this.dependencies.clock.now());
    const reason = `waiting until ${until.toISOString()}, when all locks from before its recovery have expired`;
    this.readOutage = { reason, detail: reason, endsAt };
    this.sendState();
  }

  /** Logs that the shard is halted, and again when an operator has accepted its data. */
  halted(message: string, servedAt: number | undefined): void {
    const state = servedAt === undefined ? 'halted' : 'accepted';
    if (this.loggedHalt === state || this.dependencies.worker !== 0) return;
    this.loggedHalt = state;
    if (servedAt !== undefined) {
      const seconds = Math.ceil((servedAt - this.dependencies.clock.now()) / 1_000);
      return this.log('info', `the shard was accepted as it is, and will be served in ${seconds} s`);
    }
    if (message.includes(EMPTY)) {
      const hint = 'docs/operating/recovery.md, "A shard that lost its members"';
      return this.log('error', `the shard is ${message}, so nothing is granted there (${hint})`);
    }
    this.log(
      'error',
      `the shard is ${message}. It was restored from a backup, or started on an older copy of its data, ` +
        'so nothing is granted there. If there is no newer data, run: ' +
        `holdfast shards restored ${this.shard} (docs/operating/recovery.md, "A shard that went back in time")`,
    );
  }

  commitFailed(error: unknown): void {
    this.commitOutage = outageOf(error);
    this.sendState();
  }

  /** Called when the term ends because a round trip can never succeed. */
  commitAbandoned(error: ShardError): void {
    this.dependencies.counters.countAbandoned(this.index);
    if (error instanceof CommitTooLarge) return this.commitTooLarge(error);
    const message = 'a commit cannot succeed, so its operations fail and the worker begins a new term';
    this.log('error', message, error.message);
  }

  private commitTooLarge(error: CommitTooLarge): void {
    this.dependencies.counters.countTooLarge(this.index);
    const message =
      `a commit of ${error.bytes} bytes was rejected for its size, so its operations fail and the worker ` +
      'begins a new term. etcd and every proxy in front of it must accept requests of 1.5 MiB';
    this.log('error', message, error.message);
  }

  /** Called when this worker has ended the terms of another process. */
  evicted(cause: EvictionCause, fields: Record<string, unknown>): void {
    this.dependencies.counters.countEviction(this.index, cause);
    this.log('warn', 'evicted a process', undefined, { cause, ...fields });
  }

  /** @param isFirst false for further errors of the same attempt, which are logged only for debugging */
  evictionFailed(process: string, error: unknown, isFirst: boolean): void {
    this.dependencies.counters.countEvictionError(this.index);
    this.log(isFirst ? 'warn' : 'debug', 'cannot evict a process; trying again', error, { process });
  }

  /** Counts the claims and waiters of these slots for the metrics. */
  countClaims(ownedSlots: Iterable<{ readonly slot: Slot }>): void {
    let held = 0;
    let waiting = 0;
    let oldestMs = 0;
    const now = this.dependencies.clock.now();
    const timesWaits = now >= this.waitsTimedAt + TIME_WAITS_EVERY_MS;
    for (const { slot } of ownedSlots) {
      if (timesWaits) oldestMs = Math.max(oldestMs, oldestWaitMs(slot, now));
      held += slot.claims.held;
      waiting += slot.claims.waiting;
    }
    this.dependencies.counters.setHeld(this.index, held);
    this.dependencies.counters.setWaiters(this.index, waiting);
    if (timesWaits) this.waitsTimedAt = now;
    if (timesWaits || waiting === 0) this.dependencies.counters.setOldestWait(this.index, oldestMs);
  }

  /**
   * Updates the metrics on the location of the shard's leader.
   * @param region the position of the leader's region in the place, starting at 1; 0 if this worker has
   * no result
   * @param isAway whether the leader is outside the region of the slot owners
   */
  leaderSeen(region: number, isAway: boolean): void {
    this.dependencies.counters.setLeader(this.index, region, isAway);
  }

  compactionLagSeen(ms: number): void {
    this.dependencies.counters.setCompactionLag(this.index, ms);
  }

  setFailing(task: string, isFailing: boolean): void {
    this.dependencies.counters.setFailing(this.index, task, isFailing);
  }

  sizeSeen(status: ShardStatus, use: SpaceUse): void {
    this.dependencies.counters.setSize(this.index, status);
    this.dependencies.counters.setStoreUse(this.index, use, status.disk !== undefined);
  }

  log(
    level: WorkerLog['level'],
    message: string,
    error?: unknown,
    fields: Record<string, unknown> = {},
  ): void {
    if (this.stopping && level === 'warn') return;
    const cause = error === undefined ? {} : { error: describe(error, level === 'error') };
    const all = { shard: this.shard, lane: this.dependencies.worker, ...cause, ...fields };
    this.dependencies.emit({ kind: 'log', level, message, fields: all });
  }

  private sendState(): void {
    const outage = this.readOutage ?? this.commitOutage;
    const detail = outage?.detail ?? 'available';
    // The state of a removed shard must not be taken for that of a new shard with the same name.
    if (detail === this.lastDetail || this.stopping) return;
    this.lastDetail = detail;
    const up = outage === undefined;
    this.dependencies.counters.setUp(this.index, up);
    this.dependencies.emit({ kind: 'shard', shard: this.shard, up, reason: '', detail, ...outage });
  }
}

/** An unexpected error is logged with its stack. For an unavailable shard, the message is enough. */
function describe(error: unknown, withStack: boolean): string {
  if (!(error instanceof Error)) return String(error);
  return withStack ? (error.stack ?? error.message) : error.message;
}
