/**
 * Admits the ops on the slots of one shard.
 *
 *   op ──► decided into the open round
 *    │        ▲
 *    └─► waits ──► rejected when its timeout has passed
 *        (while the shard is in doubt or stalled, or the round is full)
 *
 * A waiting op is undecided: nothing has happened for it, so rejecting it is correct.
 */
import { hasSucceeded } from '../../lock/firings.ts';
import { CODES } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { type MaybeReason, NO_REASON, Reason } from '../../platform/metrics/general-path.ts';
import { Kind, KindFlag, type Op, OpFlag } from '../../platform/op.ts';
import { type BatchBytes, sizeAt, slotAt } from '../channel/op-record.ts';
import type { WorkerWith } from '../shard/dependencies.ts';
import type { Shortage, Watermark } from '../shard/watermark.ts';
import type { OwnedSlot } from '../term/owned-slot.ts';
import type { ShardWith } from '../term/shard-with.ts';
import { logIntervention } from './admin-log.ts';
import type { AttachedClients } from './attached-clients.ts';
import type { BouncedOps } from './bounced-ops.ts';
import type { Delivery } from './delivery.ts';
import { FastPath, type FastPathHost } from './fast-path/fast-path.ts';
import { prefetch } from './fast-path/prefetch.ts';
import { addsState } from './growth.ts';
import type { Quotas } from './quotas.ts';
import type { StateAdmission } from './responses/state-admission.ts';
import { decide, reject } from './responses/decide.ts';
import { writeAgedLock } from './responses/describe.ts';
import { EarlyResponses } from './responses/early-responses.ts';
import type { OverloadReason } from '../../platform/metrics/overload-reasons.ts';
import { LargeReads, TOO_MANY_LARGE_READS } from './responses/large-reads.ts';
import { ResponseFlag, Round } from './responses/round.ts';
import type { RoundTrips } from './round-trips.ts';
import type { WideSessions } from './slots/wide-sessions.ts';
import type { UndecidedOps } from './undecided-ops.ts';

interface Shard extends ShardWith<'index' | 'ownedSlots' | 'living' | 'report'> {
  readonly roundTrips: RoundTrips;
  readonly attached: AttachedClients;
  readonly undecided: UndecidedOps;
  readonly space: { readonly watermark: Watermark };
}

interface Host extends FastPathHost, WorkerWith<'clock' | 'counters'> {
  readonly quotas: Quotas | undefined;
  readonly memorySpace: { readonly watermark: Watermark };
  readonly cacheConnection: number;
  readonly slots: { readonly sessions: WideSessions };
  readonly bounced: BouncedOps;
  readonly largeStates: StateAdmission;
  readonly delivery: Pick<Delivery, 'reject'>;
}

export class OpIntake {
  /** Rejections, responses to cached reads and the interim responses to early releases: they need no round trip. */
  readonly rejections = new Round();
  readonly fastPath: FastPath;
  private readonly host: Host;
  private readonly shard: Shard;
  private readonly roundTrips: RoundTrips;
  private readonly attached: AttachedClients;
  private readonly undecided: UndecidedOps;
  private readonly early: EarlyResponses;
  private readonly largeReads = new LargeReads();

  constructor(shard: Shard, host: Host) {
    this.shard = shard;
    this.host = host;
    this.roundTrips = shard.roundTrips;
    this.attached = shard.attached;
    this.undecided = shard.undecided;
    this.early = new EarlyResponses(this.rejections, shard.roundTrips);
    this.fastPath = new FastPath(host, shard.attached.notifications, shard.roundTrips, this.early);
  }

  /** True if undecided ops are queued; every further op must queue behind them. */
  get isBehind(): boolean {
    return this.undecided.count > 0;
  }

  /** The number of undecided ops. */
  get waiting(): number {
    return this.undecided.count;
  }

  /** Prepares the fast path for a new batch. It stays closed while older ops wait. */
  beginBatch(batch: BatchBytes, now: number): void {
    const isStalled = this.isBehind || !this.roundTrips.acceptsOps(now);
    this.fastPath.begin(batch, now, isStalled ? Reason.stalled : this.spaceReason);
  }

  /** A shortage of space requires a check of each op, which only the general path does. */
  private get spaceReason(): MaybeReason {
    return this.shortage === undefined ? NO_REASON : Reason.low_space;
  }

  private get shortage(): Shortage | undefined {
    return this.host.memorySpace.watermark.shortage ?? this.shard.space.watermark.shortage;
  }

  /** Decides, rejects or queues an op that the fast path has just declined. */
  take(op: Op, owned: OwnedSlot, now: number): void {
    if (op.isCachedRead && this.respondFromMemory(op, owned, now)) return;
    if (this.undecided.count === 0 && this.roundTrips.acceptsOps(now)) this.decide(op, owned, now);
    else this.keepWaiting(op, now);
  }

  /** The open round, if it accepts a page of a listing now. A page needs a round trip, but no slot. */
  roundForListing(now: number): Round | undefined {
    const isOpen = this.roundTrips.currentTerm !== undefined && this.roundTrips.acceptsOps(now);
    return isOpen ? this.attached.notifications.round : undefined;
  }

  /**
   * Queues all ops of the batch from `at` on, and takes ownership of its buffer. Returns false if
   * the caller must pass them one by one instead.
   */
  keepRest(batch: BatchBytes, at: number): boolean {
    return !this.roundTrips.isInDoubt && this.undecided.addBatch(batch, at);
  }

  /** Decides waiting ops, oldest first, while the open round accepts them. */
  decideWaiting(now: number): void {
    if (this.undecided.count === 0) return;
    while (this.undecided.count > 0 && this.roundTrips.acceptsOps(now)) {
      if (this.decideOldestFast(now)) continue;
      const op = this.undecided.peek()!;
      const owned = this.shard.ownedSlots.get(op.slot);
      if (owned === undefined) this.host.bounced.add(op);
      else this.decide(op, owned, now);
      this.undecided.shift();
    }
    this.host.bounced.flush();
  }

  /** Decides ops of the oldest chunk until the fast path declines one. Returns false if it decided none. */
  private decideOldestFast(now: number): boolean {
    const { fastPath, shard } = this;
    const { served } = this.host;
    const chunk = this.undecided.oldestChunk;
    fastPath.begin(chunk, now, this.spaceReason);
    let { at } = chunk;
    let ops = 0;
    for (; at < chunk.length; at += sizeAt(chunk, at), ops++) {
      if (at >= chunk.prefetched) chunk.prefetched = prefetch(served, chunk, at);
      if (served.shardOf(slotAt(chunk, at)) !== shard.index || !fastPath.decide(at)) break;
    }
    this.undecided.skip(ops, at);
    return ops > 0;
  }

  /** Rejects the waiting ops that were received at or before `before`. */
  rejectExpired(before: number): void {
    this.undecided.expire(before, (op) => this.reject(op, CODES.shard_unavailable.wire));
  }

  /** Drops undecided waits and watches of a connection that has ended. */
  dropWaitsOf(connection: number): void {
    this.undecided.takeMatching(
      (op) => op.connection === connection && op.attempt !== 0,
      () => undefined,
    );
  }

  sendRejections(): void {
    if (this.rejections.count > 0) this.host.delivery.reject(this.rejections, this.host.clock.now());
  }

  /** Responds to a cached read without a round trip, if the last round trip is recent enough. */
  private respondFromMemory(op: Op, owned: OwnedSlot, now: number): boolean {
    if (this.host.cacheConnection === 0 || this.largeReads.isOverLimit(op)) return false;
    // A process that forwarded the read caches the state until it is too old, so it needs a fresher one.
    const isKept = (op.flags & OpFlag.forwarded) !== 0;
    const ageMs = this.roundTrips.ageMs(owned, now);
    if (ageMs > (isKept ? LIMITS.cacheFillAgeMsMax : LIMITS.cachedAgeMsMax)) return false;
    if (!this.host.largeStates.admits(owned.slot, op, now)) return false;
    const start = writeAgedLock(this.rejections.responses, owned.slot, op, now, ageMs);
    this.rejections.add(op, 0, 0, start);
    this.largeReads.record(op, this.rejections.responses.length - start);
    this.attached.cachedNames.add(owned.slot, op);
    // A forwarded read was a cache miss at its sender.
    if (!isKept) this.host.counters.countMemoryRead();
    return true;
  }

  private decide(op: Op, owned: OwnedSlot, now: number): void {
    this.host.counters.countGeneralPath(this.fastPath.reason);
    if (op.isCachedRead) {
      this.attached.cachedNames.add(owned.slot, op);
      op.set(KindFlag.cached, false);
    }
    if (op.lockDelayMs > 0) this.host.ttls.sawLockDelay();
    if ((op.kind === Kind.stubRenew || op.kind === Kind.stubEnd) && this.decideWide(op, now)) return;
    // If this process stalled for longer than the timeout, the client may have given up and would never
    // learn that it holds the lock.
    const isTooLate = op.kind === Kind.acquire && now - op.receivedAt > this.host.requestTimeoutMs;
    // Such an op adds nothing, and its caller must learn that there is nothing to do.
    const isDone = hasSucceeded(owned.slot, op, now);
    const overQuota = isDone ? '' : (this.host.quotas?.rejectionOf(owned.slot, op) ?? '');
    const { round } = this.attached.notifications;
    const start = round.responses.length;
    const shortage = isDone ? undefined : this.shortageFor(op, owned);
    if (isTooLate) this.reject(op, CODES.shard_unavailable.wire);
    else if (overQuota !== '') reject(this.rejections, op, CODES.quota_exceeded.wire, overQuota);
    else if (shortage !== undefined)
      reject(this.rejections, op, this.overloaded(shortage.reason), shortage.detail);
    // In the round, so that the rejection follows the responses that used up the limit.
    else if (this.largeReads.isOverLimit(op) || !this.host.largeStates.admits(owned.slot, op, now))
      reject(round, op, this.overloaded('expensive_read'), TOO_MANY_LARGE_READS);
    else {
      const decided = decide(owned.slot, op, now, this.attached.notifications, this.early);
      if (decided === 'changed') {
        this.roundTrips.slotChanged(owned);
        logIntervention(this.shard.report, op);
      } else if (decided === 'slot_full') this.host.counters.countOverloaded('slot_full');
    }
    this.largeReads.record(op, round.responses.length - start);
  }

  /** Returns the shortage because of which the op must be rejected, if there is one. */
  private shortageFor(op: Op, { slot }: OwnedSlot): Shortage | undefined {
    if (op.kind === Kind.watch) {
      const { isFull, shortage } = this.host.memorySpace.watermark;
      return this.attached.notifications.watches.admits(op, isFull) ? undefined : shortage;
    }
    const { shortage } = this;
    return shortage !== undefined && addsState(slot, op) ? shortage : undefined;
  }

  /** Returns true if the op was one on all stubs of a wide session. */
  private decideWide(op: Op, now: number): boolean {
    const { shard, attached, roundTrips } = this;
    if (!op.has(KindFlag.wholeTerm)) {
      this.host.slots.sessions.close(op, shard.index);
      return false;
    }
    const deciding = {
      index: shard.index,
      observer: attached.notifications,
      slotChanged: roundTrips.slotChanged,
    };
    const { round } = attached.notifications;
    round.add(op, 0, ResponseFlag.hasEffect, this.host.slots.sessions.decide(op, deciding, now));
    return true;
  }

  private keepWaiting(op: Op, now: number): void {
    // Later ops of the batch must not overtake this one.
    this.fastPath.close();
    if (this.roundTrips.inDoubtMs(now) > this.host.requestTimeoutMs)
      this.reject(op, CODES.shard_unavailable.wire);
    else if (!this.undecided.add(op)) this.reject(op, this.overloaded('worker_full'));
  }

  /** Counts the rejection, and returns its code. */
  private overloaded(reason: OverloadReason): number {
    this.host.counters.countOverloaded(reason);
    return CODES.overloaded.wire;
  }

  private reject(op: Op, code: number): void {
    reject(this.rejections, op, code);
  }
}
