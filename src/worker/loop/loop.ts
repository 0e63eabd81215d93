/**
 * The event loop of one worker thread. It passes each op of a batch to the ShardWorker that serves
 * the op's slot, and ticks to expire claims and requests.
 *
 * It returns an op to the front if it doesn't serve the op's slot, or if the op was routed before
 * the front learned that it does. Otherwise the op could overtake an older op on the same lock
 * that is still on its way back.
 */
import { type Clock, sleep, type Timer } from '../../platform/clock.ts';
import type { Quota } from '../../platform/config/access/allowances.ts';
import { WorkState } from '../channel/work-state.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { EvictionCause } from '../../platform/metrics/counters.ts';
import { TimerDelays } from '../../platform/metrics/event-loop.ts';
import { Kind, Op } from '../../platform/op.ts';
import type { ShardTargets } from '../../storage/slots/target-shards.ts';
import type { ShardStore } from '../../storage/store.ts';
import type { Buffers } from '../channel/buffers.ts';
import type { SocketCounts, Emit } from '../channel/messages.ts';
import { BatchBytes, readRecord, recordBytes, sizeAt, slotAt } from '../channel/op-record.ts';
import type { WorkerTtls } from '../maintenance/worker-ttls.ts';
import { prefetch } from '../ops/fast-path/prefetch.ts';
import { Quotas } from '../ops/quotas.ts';
import { SlotScanner } from '../ops/scans/scanner.ts';
import { Scans } from '../ops/scans/scans.ts';
import { Expiry } from '../ops/slots/expiry.ts';
import { NOT_SERVED } from '../ops/slots/served-slots.ts';
import type { WorkerDependencies } from '../shard/dependencies.ts';
import type { SiblingMessage } from '../shard/sibling-messages.ts';
import { ShardWorker } from './shard-worker.ts';
import { WorkerHost } from './worker-host.ts';

export class WorkerLoop {
  readonly host: WorkerHost<ShardWorker>;
  readonly shards: ShardWorker[] = [];
  private readonly clock: Clock;
  private readonly op = new Op();
  private readonly delays: TimerDelays;
  private timer: Timer | undefined;
  private tickDueAt = 0;
  /** A batch has arrived since the last tick. */
  private hadBatch = false;
  /** Total number of ops received. */
  private received = 0;
  /** The next tick is later than LIMITS.workerTickMs, because there was nothing to do. */
  private resting = false;
  private readonly scans: Scans;
  /** The places in which this process has yielded. */
  private readonly yielded = new Set<string | undefined>();
  private isLeaving = false;
  private alive = true;
  private reportedAt = 0;

  constructor(dependencies: WorkerDependencies) {
    const emit: Emit = (message) => {
      if (this.alive) dependencies.emit(message);
    };
    this.clock = dependencies.clock;
    this.delays = new TimerDelays(dependencies.counters);
    const expiry = new Expiry(this.clock.now(), () => this.endRest());
    this.host = new WorkerHost({ ...dependencies, emit }, this.shards, expiry);
    this.scans = new Scans(this.host, new SlotScanner(this.host));
    for (const store of dependencies.stores) this.createShard(store);
  }

  get buffers(): Buffers {
    return this.host.buffers;
  }

  get ttls(): WorkerTtls {
    return this.host.ttls;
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
    const { served, slots, bounced } = this.host;
    if (slots.restarts.isPending) slots.restarts.armFor(batch);
    for (const { intake } of this.shards) intake.beginBatch(batch, now);
    let isFree = true;
    let scanBytes = 0;
    for (let at = this.decideFast(batch, 0, seen); at < length; at = this.decideFast(batch, at, seen)) {
      if (this.keepRest(batch, at, seen)) {
        isFree = false;
        break;
      }
      at = readRecord(batch, at, op);
      this.received++;
      if (op.kind === Kind.list) {
        this.scans.add(op);
        scanBytes += recordBytes(op);
        continue;
      }
      const shard = served.shardSeenBy(op.slot, seen);
      if (shard === NOT_SERVED) bounced.add(op);
      else this.shards[shard].intake.take(op, served.owned[op.slot]!, now);
    }
    if (isFree) this.buffers.give(buffer);
    for (const shard of this.shards) shard.sendDue();
    this.publishDecided();
    bounced.flush();
    slots.batchDone(seen);
    if (scanBytes < length) this.scans.sawOtherOps();
    this.scans.proceed();
    this.host.dependencies.onProgress();
  }

  /** Decides the records from `from` on until the fast path declines one. Returns that record's offset. */
  private decideFast(batch: BatchBytes, from: number, seen: number): number {
    const { shards } = this;
    const { served } = this.host;
    let at = from;
    for (; at < batch.length; at += sizeAt(batch, at)) {
      if (at >= batch.prefetched) batch.prefetched = prefetch(served, batch, at);
      const shard = served.shardSeenBy(slotAt(batch, at), seen);
      if (shard === NOT_SERVED || !shards[shard].intake.fastPath.decide(at)) break;
      this.received++;
    }
    return at;
  }

  /** Publishes the worker's progress to the front. */
  private publishDecided(): void {
    const now = this.clock.now();
    let waiting = 0;
    let setAside = 0;
    let best: number = WorkState.down;
    for (const { intake, roundTrips, ownedSlots } of this.shards) {
      waiting += intake.waiting;
      const state = roundTrips.workState(now);
      if (state === WorkState.down) setAside += intake.waiting;
      else if (ownedSlots.size > 0) best = Math.max(best, state);
    }
    this.host.counters.setProgress(this.received - waiting, setAside, best);
  }

  /**
   * If undecided ops are queued, the rest of the batch must queue behind them. It is queued
   * without copying if there is only one shard, no op can need returning to the front, and the
   * rest fills enough of its buffer.
   */
  private keepRest(batch: BatchBytes, at: number, seen: number): boolean {
    const { intake } = this.shards[0];
    if (!intake.isBehind || this.shards.length > 1 || seen < this.host.slots.announcements) return false;
    if (batch.length - at < LIMITS.waitingBatchBytesMin) return false;
    const { waiting } = intake;
    if (!intake.keepRest(batch, at)) return false;
    this.received += intake.waiting - waiting;
    return true;
  }

  /** Requests wait for these slots, so they are taken over first. */
  want(slots: Uint16Array): void {
    this.host.wanted = new Set(slots);
  }

  setRenewing(slots: Uint16Array): void {
    this.host.renewing = new Set(slots);
  }

  setSuspects(suspects: ReadonlyMap<string, EvictionCause>): void {
    this.host.suspects = suspects;
    for (const shard of this.shards) shard.suspectsChanged();
  }

  setProbes(shards: readonly string[]): void {
    this.host.probes = shards;
    this.endRest();
  }

  /** Handles a broadcast of another worker, which may know of a new shard before this one does. */
  receive(message: SiblingMessage): void {
    if (!this.alive) return;
    if ('shard' in message) this.shards.at(message.shard)?.receive(message);
    else this.host.usage.receive(message);
  }

  setQuotas(quotas: readonly Quota[]): void {
    this.host.quotas = quotas.length === 0 ? undefined : (this.host.quotas ?? new Quotas());
    this.host.quotas?.setLimits(quotas);
    this.host.slots.usage.countIn(this.host.quotas?.usage);
    for (const shard of this.shards) shard.tasks.runIfDue('usage_exchange');
  }

  setSockets({ principals, namespaces }: SocketCounts): void {
    this.host.quotas?.usage.principals.setSockets(principals);
    this.host.quotas?.usage.namespaces.setSockets(namespaces);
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
    if (reachable) this.yielded.delete(place);
    else this.yielded.add(place);
    for (const shard of this.shards)
      if (shard.place === place) shard.setState(reachable ? 'serving' : 'isolated');
  }

  /** Starts serving another shard, which gets the next index and the state of the others. */
  addShard(store: ShardStore): void {
    const shard = this.createShard(store);
    if (this.isLeaving) shard.departure.announce();
    else if (this.yielded.has(shard.place)) shard.setState('isolated');
    if (this.alive) shard.start();
  }

  private createShard(store: ShardStore): ShardWorker {
    const shard = new ShardWorker(store, this.shards.length, this.host, () => this.publishDecided());
    this.shards.push(shard);
    return shard;
  }

  /** Stops serving a shard that has no slots left. */
  async removeShard(name: string): Promise<void> {
    await this.host.shardNamed(name)?.stop();
  }

  /** Sets the target assignment of slots to shards. */
  setShardTargets(targets: ShardTargets): void {
    this.host.targetShards.update(targets, this.clock.now());
    for (const shard of this.shards) shard.moves.reset();
    this.endRest();
  }

  /** From now on this worker gets no slots, but keeps those that it has. */
  announceStop(): void {
    this.isLeaving = true;
    for (const shard of this.shards) shard.departure.announce();
  }

  /** Hands all slots over to other processes, if there are any. See `SlotOwner.handOverSlots`. */
  async leave(deadline = Infinity): Promise<boolean> {
    this.announceStop();
    const advance = ({ departure, place }: ShardWorker): boolean =>
      departure.advance(!this.yielded.has(place));
    await this.until(() => this.shards.map(advance).every(Boolean), deadline);
    return this.shards.map(({ departure }) => departure.end()).every(Boolean);
  }

  /** Completes the ops in flight, waiting at most the request timeout, then ends the terms. */
  async stop(): Promise<void> {
    for (const shard of this.shards) shard.storeRunningTime();
    for (const shard of this.shards) shard.drain();
    // The remaining slots of a shard are unavailable until its term ends, so it waits for no other shard.
    const isDone = (shard: ShardWorker): boolean => shard.isQuiet && this.scans.isIdle;
    const end = this.clock.now() + this.host.requestTimeoutMs;
    await Promise.all(
      this.shards.map((shard) => this.until(() => isDone(shard), end).then(() => shard.stop())),
    );
    this.kill();
  }

  /** Stops at once, as if the process had died. */
  kill(): void {
    this.alive = false;
    this.timer?.cancel();
    this.scans.stop();
    for (const shard of this.shards) shard.kill();
  }

  /** Resolves when `done` returns true, or at `end`. */
  private async until(done: () => boolean, end: number): Promise<void> {
    while (!done() && this.clock.now() < end && this.alive) await sleep(this.clock, 5);
  }

  // ---- time

  private tick(): void {
    if (!this.alive) return;
    this.resting = false;
    const now = this.clock.now();
    const { slots, budget } = this.host;
    budget.tick(now);
    if (slots.needsSweep && budget.isAvailable) budget.spend(() => slots.sweep());
    this.delays.fired(this.tickDueAt, now);
    const more = this.host.expiry.advance(now);
    const busyMs = this.clock.now() - this.tickDueAt;
    for (const shard of this.shards) shard.sweep(now, busyMs);
    this.host.activity.tick(now);
    this.host.usage.tick(now);
    this.host.memorySpace.check(this.shards, now);
    this.publishDecided();
    this.report(now);
    this.host.dependencies.onProgress();
    this.schedule(more ? 0 : this.restMs(now));
    this.hadBatch = false;
  }

  private report(now: number): void {
    if (now - this.reportedAt < LIMITS.rejectedEveryMs) return;
    this.reportedAt = now;
    const rejected = this.host.rejected?.take();
    if (rejected !== undefined) this.host.emit({ kind: 'rejected', rejected });
    const { timeouts } = this.host.delivery;
    if (!timeouts.isEmpty) this.host.emit({ kind: 'timeouts', report: timeouts.all });
    timeouts.clear();
  }

  /**
   * Time until the next tick. Waking the thread costs more than the tick itself, so an idle worker
   * ticks rarely.
   */
  private restMs(now: number): number {
    if (!this.host.budget.isAvailable) return LIMITS.workerTickMs;
    if (this.host.slots.needsSweep) return 1;
    if (this.hadBatch || !this.shards.every((shard) => shard.isIdle)) return LIMITS.workerTickMs;
    const restMs = Math.min(LIMITS.workerIdleTickMs, this.host.expiry.nextAt() - now);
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
    this.tickDueAt = this.clock.now() + delayMs;
    if (this.alive) this.timer = this.clock.after(delayMs, () => this.tick());
  }
}
