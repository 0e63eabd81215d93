/**
 * The event loop of one worker thread. It passes each op of a batch to the ShardWorker that serves
 * the op's slot, and runs the timing wheel that expires claims.
 *
 * It returns an op to the front if it doesn't serve the op's slot, or if the op was routed before
 * the front learned that it does. Otherwise the op could overtake an older op on the same lock
 * that is still on its way back.
 */
import type { Clock, Timer } from '../platform/clock.ts';
import { LIMITS } from '../platform/limits.ts';
import type { Arena } from '../lock/table/arena.ts';
import type { ClaimTable } from '../lock/table/claim-table.ts';
import type { UsageReport } from '../lock/table/usage.ts';
import { SOCKETS } from '../lock/table/usage-table.ts';
import { rearm } from '../lock/journal/replay.ts';
import { TimingWheel } from '../lock/table/timing-wheel.ts';
import type { Slot } from '../lock/slot.ts';
import { Kind, Op } from '../platform/op.ts';
import type { EvictionCause, WorkerCounters } from '../platform/metrics/counters.ts';
import { readTopQuery } from '../protocol/binary/top.ts';
import { HomePlan, type HomeTargets } from '../storage/slots/home-plan.ts';
import type { PlaceRegions } from '../storage/slots/places.ts';
import type { LeaseKeeper, ShardStore } from '../storage/store.ts';
import { Buffers } from './channel/buffers.ts';
import { Delivery } from './responses/delivery.ts';
import type { MovingSlot, OwnedSlot, ServingShard } from './ownership/owned-slot.ts';
import { list } from './responses/listing.ts';
import { Activity } from './activity/activity.ts';
import { LongestHeld } from './activity/longest-held.ts';
import { respondWithTop } from './activity/top-response.ts';
import type { WorkerMessage, WorkerQuotas, ProcessIdentity, SocketCounts } from './channel/messages.ts';
import type { UndecidedOps } from './undecided-ops.ts';
import { Rejected } from './channel/rejected.ts';
import { BatchBytes, readRecord, recordBytes, sizeAt, slotAt, writeRecord } from './channel/op-record.ts';
import { prefetch } from './fast-path/prefetch.ts';
import { NOT_SERVED, ServedSlots } from './fast-path/served-slots.ts';
import type { WorkerHost } from './worker-host.ts';
import { Quotas } from './quotas.ts';
import { ShardWorker } from './shard-worker.ts';
import { WorkerTtls } from './maintenance/worker-ttls.ts';
import type { ShardPositions } from './maintenance/shard-positions.ts';
import { UsageExchange } from './maintenance/usage-exchange.ts';

export interface WorkerDependencies {
  readonly worker: number;
  readonly workers: number;
  readonly process: ProcessIdentity;
  /** In the order of shards.yaml. */
  readonly stores: readonly ShardStore[];
  readonly positions?: ShardPositions;
  /** By shard; undefined: there are no places. */
  readonly places?: ReadonlyMap<string, PlaceRegions> | undefined;
  readonly slots: number;
  readonly clock: Clock;
  readonly keeper: LeaseKeeper;
  readonly counters: WorkerCounters;
  readonly requestTimeoutMs: number;
  /** See WorkerStart. */
  readonly cacheConnection?: number;
  /** Whether commits carry the records of the audit trail. */
  readonly hasTrail: boolean;
  /** See WorkerStart. */
  readonly trailsRenewals?: boolean;
  randomHex(bytes: number): string;
  emit(message: WorkerMessage): void;
  /** Called while the worker makes progress, at least every LIMITS.workerIdleTickMs. */
  onProgress(): void;
  /** A number that rises while the main thread makes progress. All requests pass through that thread. */
  mainHeartbeat(): number;
}

/** Entries of the timing wheel to process before yielding to requests. */
const EXPIRY_BUDGET = 1_024;

export class WorkerLoop implements WorkerHost {
  readonly worker: number;
  readonly workers: number;
  readonly process: ProcessIdentity;
  readonly clock: Clock;
  readonly keeper: LeaseKeeper;
  readonly positions: ShardPositions | undefined;
  readonly counters: WorkerCounters;
  readonly requestTimeoutMs: number;
  readonly cacheConnection: number;
  readonly hasTrail: boolean;
  readonly trailsRenewals: boolean;
  /** Requests that were rejected with `lock_held`. */
  readonly rejected = new Rejected();
  readonly activity: Activity;
  readonly served: ServedSlots;
  readonly delivery: Delivery;
  readonly buffers = new Buffers();
  readonly homes = new HomePlan();
  readonly ttls: WorkerTtls = new WorkerTtls(this);

  private readonly dependencies: WorkerDependencies;
  readonly shards: ShardWorker[];
  /** Slots given to other terms, until the last responses about them are sent. */
  private readonly frozen = new Map<number, { readonly owned: OwnedSlot; readonly shard: ServingShard }>();
  /** The served slots of each arena, by the arena's number in the timing wheel. */
  private readonly slotsByArena = new Map<
    number,
    { readonly arena: Arena; readonly ownedSlots: (OwnedSlot | undefined)[] }
  >();
  private readonly wheel: TimingWheel;
  private readonly op = new Op();
  private lastTable = 0;
  /** The timers up to this time have fired (monotonic ms). */
  private advancedTo = 0;
  private timer: Timer | undefined;
  /** A batch has arrived since the last tick. */
  private hadBatch = false;
  /** Total number of ops received. */
  private received = 0;
  /** The next tick is later than LIMITS.workerTickMs, because there was nothing to do. */
  private resting = false;
  private bounced: BatchBytes | undefined;
  /** Number of the last announcement to the front. */
  private announcements = 0;
  /** The oldest announcement of lost slots after which ops may still be sent back; 0: none. */
  private unsettled = 0;
  /** The last announcement of lost slots. */
  private lastLoss = 0;
  private waitedFor: ReadonlySet<number> = new Set();
  /** See WorkerSilent. */
  silent: ReadonlySet<string> = new Set();
  /** See WorkerSuspects. */
  suspects: ReadonlyMap<string, EvictionCause> = new Map();
  /** undefined: no quotas are configured, and usage is not counted. */
  quotas: Quotas | undefined;
  private readonly exchange: UsageExchange;
  private readonly longestHeld = new LongestHeld();
  private alive = true;
  private reportedRejectedAt = 0;

  constructor(dependencies: WorkerDependencies) {
    this.dependencies = dependencies;
    this.worker = dependencies.worker;
    this.workers = dependencies.workers;
    this.process = dependencies.process;
    this.clock = dependencies.clock;
    this.keeper = dependencies.keeper;
    this.positions = dependencies.positions;
    this.counters = dependencies.counters;
    this.requestTimeoutMs = dependencies.requestTimeoutMs;
    this.cacheConnection = dependencies.cacheConnection ?? 0;
    this.hasTrail = dependencies.hasTrail;
    this.trailsRenewals = dependencies.trailsRenewals ?? false;
    this.served = new ServedSlots(dependencies.slots);
    this.wheel = new TimingWheel(this.clock.now());
    this.activity = new Activity(this.clock);
    this.delivery = new Delivery(this);
    this.exchange = new UsageExchange(this);
    this.shards = dependencies.stores.map((store, index) => new ShardWorker(store, index, this));
  }

  start(): void {
    for (const shard of this.shards) shard.start();
    this.schedule(LIMITS.workerTickMs);
  }

  /**
   * Processes a batch of `length` bytes, and takes ownership of its buffer.
   * @param seen number of the last announcement that the front knew when it routed the ops
   */
  submit(buffer: ArrayBuffer, length: number, seen: number): void {
    if (!this.alive) return;
    this.hadBatch = true;
    const batch = new BatchBytes(buffer, length);
    const now = this.clock.now();
    const { op } = this;
    for (const { intake } of this.shards) intake.beginBatch(batch, now);
    let isFree = true;
    for (let at = this.decideFast(batch, 0, seen); at < length; at = this.decideFast(batch, at, seen)) {
      if (this.keepRest(batch, at, seen)) {
        isFree = false;
        break;
      }
      at = readRecord(batch, at, op);
      this.received++;
      if (op.kind === Kind.list) {
        this.takeList(now);
        continue;
      }
      const shard = this.served.shardSeenBy(op.slot, seen);
      if (shard === NOT_SERVED) this.bounceOne(op);
      else this.shards[shard].intake.take(op, this.served.owned[op.slot]!, now);
    }
    if (isFree) this.buffers.give(buffer);
    for (const shard of this.shards) shard.sendDue();
    this.publishDecided();
    this.flushBounced();
    if (this.unsettled !== 0 && seen >= this.unsettled) {
      this.emit({ kind: 'returnsDone', announcement: seen });
      this.unsettled = this.lastLoss > seen ? seen + 1 : 0;
    }
    this.dependencies.onProgress();
  }

  /** Decides the records from `from` on until the fast path declines one. Returns that record's offset. */
  private decideFast(batch: BatchBytes, from: number, seen: number): number {
    const { served, shards } = this;
    let at = from;
    for (; at < batch.length; at += sizeAt(batch, at)) {
      if (at >= batch.prefetched) batch.prefetched = prefetch(served, batch, at);
      const shard = served.shardSeenBy(slotAt(batch, at), seen);
      if (shard === NOT_SERVED || !shards[shard].intake.fastPath.decide(at)) break;
      this.received++;
    }
    return at;
  }

  publishDecided(): void {
    let waiting = 0;
    for (const { intake } of this.shards) waiting += intake.waiting;
    this.counters.setDecided(this.received - waiting);
  }

  /** Responds to `op`, which requests a page of a listing or the busiest locks. */
  private takeList(now: number): void {
    const { op, activity, longestHeld } = this;
    const ownedSlots = this.served.owned;
    const { intake, ownedSlots: ofShard } = this.shards[op.hash];
    const query = readTopQuery(op);
    if (query === undefined)
      return intake.takeList(op, now, (round) => list(round, op, ofShard, ownedSlots.length, now));
    respondWithTop(intake.rejections, op, query, { activity, longestHeld, ownedSlots }, now);
  }

  /**
   * If undecided ops are queued, the rest of the batch must queue behind them. It is queued
   * without copying if there is only one shard, no op can need returning to the front, and the
   * rest fills enough of its buffer.
   */
  private keepRest(batch: BatchBytes, at: number, seen: number): boolean {
    const { intake } = this.shards[0];
    if (!intake.isBehind || this.shards.length > 1 || seen < this.announcements) return false;
    if (batch.length - at < LIMITS.waitingBatchBytesMin) return false;
    const { waiting } = intake;
    if (!intake.keepRest(batch, at)) return false;
    this.received += intake.waiting - waiting;
    return true;
  }

  /** Requests wait for these slots, so they are taken over first. */
  want(slots: Uint16Array): void {
    this.waitedFor = new Set(slots);
  }

  setSilent(processes: readonly string[]): void {
    this.silent = new Set(processes);
  }

  setSuspects(suspects: ReadonlyMap<string, EvictionCause>): void {
    this.suspects = suspects;
    for (const shard of this.shards) shard.suspectsChanged();
  }

  setQuotas(quotas: WorkerQuotas['quotas']): void {
    const elsewhere = this.quotas?.elsewhere;
    this.quotas = quotas.length === 0 ? undefined : new Quotas(quotas, elsewhere);
    for (const owned of this.served.owned) owned?.slot.claims.countIn(this.quotas?.usage);
    if (this.quotas === undefined) this.exchange.stop();
    else this.exchange.start();
  }

  setSockets({ principals, namespaces }: SocketCounts): void {
    this.quotas?.usage.principals.setSockets(principals);
    this.quotas?.usage.namespaces.setSockets(namespaces);
  }

  /** The connection has closed. Its waits can resume on another connection; its watches end. */
  disconnected(connection: number): void {
    if (!this.alive) return;
    const now = this.clock.now();
    for (const shard of this.shards) shard.detach(connection, now);
  }

  /**
   * While other processes can't reach this one, it hands its slots over to them. `place` limits
   * this to one place.
   */
  setReachable(reachable: boolean, place?: string): void {
    for (const shard of this.shards)
      if (this.placeOf(shard.store.name)?.name === place) shard.setState(reachable ? 'serving' : 'isolated');
  }

  /** Starts serving another shard, which gets the next index. */
  addShard(store: ShardStore): void {
    const shard = new ShardWorker(store, this.shards.length, this);
    this.shards.push(shard);
    if (this.alive) shard.start();
  }

  /** Stops serving a shard that has no slots left. */
  async removeShard(name: string): Promise<void> {
    await this.shardNamed(name)?.stop();
  }

  /** Sets the target assignment of slots to shards. */
  setHomes(targets: HomeTargets): void {
    this.homes.update(targets, this.clock.now());
    for (const shard of this.shards) shard.moves.reset();
    this.endRest();
  }

  /** Hands all slots over to other processes, if there are any. Takes no longer than the request timeout. */
  async leave(): Promise<void> {
    for (const shard of this.shards) shard.setState('leaving');
    await this.until(() => this.shards.every((shard) => shard.isHandedOver));
    for (const shard of this.shards) shard.reportKeptSlots();
  }

  /** Completes the ops in flight, waiting at most the request timeout, then ends the terms. */
  async stop(): Promise<void> {
    for (const shard of this.shards) shard.drain();
    await this.until(() => this.shards.every((shard) => shard.isQuiet));
    await Promise.all(this.shards.map((shard) => shard.stop()));
    this.kill();
  }

  /** Stops at once, as if the process had died. */
  kill(): void {
    this.alive = false;
    this.exchange.stop();
    this.timer?.cancel();
    for (const shard of this.shards) shard.kill();
  }

  /** Resolves when `done` returns true, or after the request timeout. */
  private async until(done: () => boolean): Promise<void> {
    const end = this.clock.now() + this.requestTimeoutMs;
    while (!done() && this.clock.now() < end && this.alive) {
      await new Promise<void>((resolve) => this.clock.after(5, resolve));
    }
  }

  // ---- time

  private tick(): void {
    if (!this.alive) return;
    this.resting = false;
    const now = this.clock.now();
    this.advancedTo = now;
    const more = this.wheel.advance(now, EXPIRY_BUDGET, (table, row) => this.timerFired(table, row, now));
    for (const shard of this.shards) shard.sweep(now);
    this.activity.tick(now);
    this.publishDecided();
    this.reportRejected(now);
    this.dependencies.onProgress();
    this.schedule(more ? 0 : this.restMs(now));
    this.hadBatch = false;
  }

  private reportRejected(now: number): void {
    if (!this.hasTrail || now - this.reportedRejectedAt < LIMITS.rejectedEveryMs) return;
    this.reportedRejectedAt = now;
    const rejected = this.rejected.take();
    if (rejected !== undefined) this.emit({ kind: 'rejected', rejected });
  }

  /**
   * Time until the next tick. Waking the thread costs more than the tick itself, so an idle worker
   * ticks rarely.
   */
  private restMs(now: number): number {
    if (this.hadBatch || !this.shards.every((shard) => shard.isIdle)) return LIMITS.workerTickMs;
    const restMs = Math.min(LIMITS.workerIdleTickMs, this.wheel.nextAt() - now);
    this.resting = restMs > LIMITS.workerTickMs;
    return this.resting ? restMs : LIMITS.workerTickMs;
  }

  /** Makes the next tick come soon, because something may be due before it. */
  private endRest(): void {
    if (!this.resting) return;
    this.resting = false;
    this.timer?.cancel();
    this.schedule(LIMITS.workerTickMs);
  }

  private schedule(delayMs: number): void {
    if (this.alive) this.timer = this.clock.after(delayMs, () => this.tick());
  }

  /** The wheel may have old entries for a block of memory: only the one for its `timerAt` counts. */
  private timerFired(table: number, row: number, now: number): void {
    const arenaSlots = this.slotsByArena.get(table);
    const at = arenaSlots?.arena.timerAt(row);
    if (arenaSlots === undefined || at === undefined || !(at > 0 && at <= now)) return;
    arenaSlots.arena.setTimerAt(row, 0);
    // The block may belong to another slot by now.
    const owned = arenaSlots.ownedSlots[arenaSlots.arena.tableOf(row)];
    if (owned === undefined) return;
    const again = owned.shard!.expire(owned, row, now);
    if (again !== 0 && again !== Infinity) this.scheduleRow(owned.slot.arena, row, again);
  }

  /** Sets the timer of the row to `freeAt`, unless it is set to an earlier time. */
  scheduleRow(arena: Arena, row: number, freeAt: number): void {
    const at = arena.timerAt(row)!;
    // A timer that fired while none of its arena's slots was served is still set in its block.
    if (at > this.advancedTo && at <= freeAt) return;
    arena.setTimerAt(row, freeAt);
    this.endRest();
    this.wheel.schedule(arena.wheelTable, row, freeAt);
  }

  // ---- called by the usage exchange

  get exchangeShard(): ShardWorker | undefined {
    return this.shards.find(({ currentTerm }) => currentTerm !== undefined);
  }

  exchanged(elsewhere: UsageReport): void {
    if (this.worker !== 0) return;
    const { principals, namespaces } = elsewhere;
    const of = (all: UsageReport['principals']): Map<string, number> =>
      new Map(Array.from(all, ([name, counts]) => [name, counts[SOCKETS]]));
    this.emit({ kind: 'socketsElsewhere', principals: of(principals), namespaces: of(namespaces) });
  }

  // ---- called by shards and delivery

  get hasFrozenSlots(): boolean {
    return this.frozen.size > 0;
  }

  get wanted(): ReadonlySet<number> {
    return this.waitedFor;
  }

  /**
   * If the slot was given away, responses in flight refer to its old state, even if the worker
   * already serves the slot again, possibly in another shard.
   */
  slotOf(slot: number, shard: number): Slot | undefined {
    if (this.frozen.size > 0) {
      const frozen = this.frozen.get(slot);
      if (frozen?.shard.index === shard) return frozen.owned.slot;
    }
    const owned = this.served.owned[slot];
    return owned !== undefined && owned.shard!.index === shard ? owned.slot : undefined;
  }

  scheduleExpiry(slot: Slot, row: number, at: number): void {
    const owned = this.served.owned[slot.number];
    if (owned?.slot === slot) this.scheduleRow(owned.slot.arena, row, at);
  }

  randomHex(bytes: number): string {
    return this.dependencies.randomHex(bytes);
  }

  mainHeartbeat(): number {
    return this.dependencies.mainHeartbeat();
  }

  emit(message: WorkerMessage): void {
    if (this.alive) this.dependencies.emit(message);
  }

  serve(shard: ServingShard, ownedSlots: readonly OwnedSlot[]): void {
    for (const { slot } of ownedSlots) {
      const before = this.served.owned[slot.number]?.shard;
      // Another process has moved the slot, so this worker's term in the old shard is over, although it
      // hasn't noticed yet.
      if (before !== undefined && before !== shard) before.loseTerm();
    }
    const now = this.clock.now();
    const announcement = ++this.announcements;
    for (const owned of ownedSlots) {
      const { slot } = owned;
      this.served.add(owned, shard.index, announcement);
      owned.shard = shard;
      slot.servedFrom = slot.counter;
      slot.claims.countIn(this.quotas?.usage);
      this.setArenaSlot(slot.claims, owned);
      const visit = (row: number): void => {
        this.counters.sawTtl(slot.ttlMs(row));
        this.scheduleRow(owned.slot.arena, row, slot.freeAt(row));
      };
      rearm(slot, now, visit);
      if (slot.hadLockDelay) this.ttls.sawLockDelay();
    }
    const slots = Uint16Array.from(ownedSlots, (owned) => owned.slot.number);
    const term = shard.currentTerm!.id;
    this.emit({ kind: 'owned', announcement, shard: shard.store.name, term, slots });
  }

  /** Lets the timing wheel find the slot of a row. */
  private setArenaSlot({ arena, tableIndex }: ClaimTable, owned: OwnedSlot | undefined): void {
    if (arena.wheelTable === 0) arena.wheelTable = ++this.lastTable;
    const arenaSlots = this.slotsByArena.get(arena.wheelTable) ?? { arena, ownedSlots: [] };
    arenaSlots.ownedSlots[tableIndex] = owned;
    if (arenaSlots.ownedSlots.some((other) => other !== undefined))
      this.slotsByArena.set(arena.wheelTable, arenaSlots);
    else this.slotsByArena.delete(arena.wheelTable);
  }

  freeze(shard: ServingShard, ownedSlots: readonly OwnedSlot[]): void {
    for (const owned of ownedSlots) this.frozen.set(owned.slot.number, { owned, shard });
    this.announceLoss(shard, shard.currentTerm!.id, ownedSlots);
  }

  moveIn(moving: readonly MovingSlot[]): void {
    for (const shard of this.shards) shard.moveIn(moving);
  }

  shardNamed(name: string): ShardWorker | undefined {
    return this.shards.findLast((shard) => shard.store.name === name);
  }

  placeOf(shard: string): PlaceRegions | undefined {
    return this.dependencies.places?.get(shard);
  }

  async giveUp(shard: string): Promise<void> {
    await this.shardNamed(shard)?.giveUp();
  }

  keepsSlot(slot: number): boolean {
    if (this.served.owned[slot] !== undefined || this.frozen.has(slot)) return true;
    return this.shards.some((shard) => shard.isArriving(slot));
  }

  forget(owned: OwnedSlot): void {
    if (this.frozen.get(owned.slot.number)?.owned === owned) this.frozen.delete(owned.slot.number);
    owned.slot.claims.dispose();
  }

  dropTerm(shard: ServingShard, term: string): void {
    for (const [slot, { shard: of }] of this.frozen) if (of === shard) this.frozen.delete(slot);
    this.announceLoss(shard, term, [...shard.ownedSlots.values()]);
  }

  private announceLoss(shard: ServingShard, term: string, ownedSlots: readonly OwnedSlot[]): void {
    for (const owned of ownedSlots) {
      this.served.remove(owned.slot.number);
      this.setArenaSlot(owned.slot.claims, undefined);
      owned.slot.claims.countIn(undefined);
    }
    const announcement = ++this.announcements;
    this.lastLoss = announcement;
    if (this.unsettled === 0) this.unsettled = announcement;
    const slots = Uint16Array.from(ownedSlots, (owned) => owned.slot.number);
    this.emit({ kind: 'lost', announcement, shard: shard.store.name, term, slots });
  }

  bounceAll(undecided: UndecidedOps): void {
    undecided.takeAll((chunk) => {
      const buffer = chunk.bytes.slice(chunk.at, chunk.length).buffer;
      this.emit({ kind: 'bounced', buffer, length: buffer.byteLength });
    });
  }

  bounceOne(op: Op): void {
    const bytes = recordBytes(op);
    if (this.bounced !== undefined && this.bounced.length + bytes > this.bounced.bytes.length)
      this.flushBounced();
    this.bounced ??= new BatchBytes(this.buffers.take(bytes));
    writeRecord(this.bounced, op);
  }

  flushBounced(): void {
    if (this.bounced === undefined) return;
    const { bytes, length } = this.bounced;
    this.bounced = undefined;
    this.emit({ kind: 'bounced', buffer: bytes.slice(0, length).buffer, length });
    this.buffers.give(bytes.buffer as ArrayBuffer);
  }
}
