/**
 * Decides where an op goes, by its slot:
 *
 * - If a worker of this process serves the slot, the op joins that worker's open batch.
 * - If another process owns the slot, the op is forwarded to it.
 * - If the slot has no owner, or older ops for it are being returned, the op waits. It is rejected when
 *   it times out (`moving`, or `shard_unavailable` if the shard is down), or immediately if too many
 *   ops are waiting (`overloaded`).
 * - A cached read is first offered to the cache, if there is one.
 * - An op with a longer TTL than the shards have recorded waits until they have recorded it
 *   (cluster/routing/ttl-gate.ts).
 * - A forward is rejected if its sender maps the name to another slot than this process does.
 *
 * The work is divided between three parts, which this file connects:
 *
 *   ClientRouter       routes the ops of this process's own clients
 *   ForwardAdmission   admits ops that other processes forwarded here
 *   SlotOwnership      follows who owns each slot
 */
import type { Collector } from '../../worker/channel/pool/collector.ts';
import type { Clock } from '../../platform/clock.ts';
import type { ErrorCode } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Log } from '../../platform/log.ts';
import { Kind, Op, OpFlag } from '../../platform/op.ts';
import type { HashKey } from '../../storage/slots/hash.ts';
import type { Places } from '../../storage/slots/places.ts';
import type {
  WorkerOwners,
  WorkerOwnership,
  WorkerReturnsDone,
  WorkerTerms,
  TermInfo,
} from '../../worker/channel/messages.ts';
import { BatchBytes, readRecord } from '../../worker/channel/op-record.ts';
import { ClientRouter } from './client-router.ts';
import { ForwardAdmission } from './forwarding/forward-admission.ts';
import type { Forwarder } from './forwarding/forwarder.ts';
import { NOBODY } from './local-ownership.ts';
import type { TtlGate } from './ttl-gate.ts';
import type { OwnerMap } from './owner-map.ts';
import type { OwnerShare } from './owner-shares.ts';
import { NO_READ_CACHE, type ReadCache, type ReadChecker } from './read-cache.ts';
import { NO_REJECTER, type Rejecter } from './rejecter.ts';
import { PlaceLocator, SlotLocator } from './slot-locator.ts';
import { SlotOwnership } from './slot-ownership.ts';
import { UnownedSlots } from './unowned-slots.ts';
import { WantedSlots } from './wanted-slots.ts';
import type { UpgradeGate } from '../../platform/upgrade-gate.ts';

export interface RoutingSettings {
  readonly slots: number;
  /** Undefined if the cluster has no places, in which case all slot numbers are in use. */
  readonly places?: Places | undefined;
  readonly hashKey: HashKey;
  /** Names of the shards, in the order of the shards file. */
  readonly shards: readonly string[];
  readonly requestTimeoutMs: number;
  /** This process's id. */
  readonly process: string;
  readonly upgrade: UpgradeGate;
  readonly clock: Clock;
  readonly log?: Log<'info' | 'error'>;
}

const MISROUTED =
  "rejecting requests from a process that doesn't know the cluster's places: " +
  'restart it with the current shards file (docs/operating/regions.md, "Adding places and shards")';

export class Routing {
  readonly slots: number;
  /** Finds the slot of an op. */
  readonly locator: SlotLocator;
  /** Undefined if the cluster has no places. */
  readonly places: Places | undefined;
  readonly upgrade: UpgradeGate;
  /** Slots that have had no owner for longer than a failover takes. */
  readonly unowned: UnownedSlots;
  /** Counts an error that the main thread returns for an op. Workers count only their own responses. */
  countError: (kind: number, code: ErrorCode) => void = () => {};
  private readonly collector: Collector;
  private readonly requestTimeoutMs: number;
  private readonly ownership: SlotOwnership;
  /** Ops of local clients and forwarded ops are queued separately, and never wait for each other. */
  private readonly clients: ClientRouter;
  private readonly ttlGate: TtlGate;
  private readonly admission: ForwardAdmission;
  /** By slot: the worker that new ops can go to directly. If NOBODY, `clients` or `admission` decides. */
  private readonly readyWorker: Int16Array;
  private readonly wantedSlots: WantedSlots;
  private readonly renewingSlots: WantedSlots;
  private readonly op = new Op();
  private rejecter = NO_REJECTER;
  private readCache = NO_READ_CACHE;
  private readChecker: ReadChecker | undefined;
  private readonly log: RoutingSettings['log'];
  private misroutedLoggedAt = -Infinity;
  private readonly reject = (op: Op, code: ErrorCode): void => {
    this.countError(op.kind, code);
    this.rejecter.reject(op.connection, op.id, code);
  };
  private readonly rejectTimedOut = (op: Op): void =>
    this.reject(op, this.ownership.errorWithoutOwner(op.slot));

  constructor(collector: Collector, settings: RoutingSettings) {
    const { slots, places, shards, clock } = settings;
    this.collector = collector;
    this.slots = slots;
    this.places = places;
    this.upgrade = settings.upgrade;
    this.locator =
      places === undefined
        ? new SlotLocator(slots, settings.hashKey)
        : new PlaceLocator(places, settings.hashKey);
    this.requestTimeoutMs = settings.requestTimeoutMs;
    this.readyWorker = new Int16Array(slots).fill(NOBODY);
    this.wantedSlots = new WantedSlots(clock, () => this.wanted());
    this.renewingSlots = new WantedSlots(clock, () =>
      Uint16Array.from([...this.clients.renewingSlots(), ...this.admission.renewingSlots()]).sort(),
    );
    const onWaitingSlots = (): void => {
      this.wantedSlots.changed();
      this.renewingSlots.changed();
    };
    this.ownership = new SlotOwnership(slots, shards, settings.process);
    this.unowned = new UnownedSlots(this.ownership, settings, (slot) => this.hasSlot(slot));
    this.unowned.log = this.log = settings.log;
    this.admission = new ForwardAdmission(collector, this.ownership, onWaitingSlots);
    this.clients = new ClientRouter(
      collector,
      this.ownership,
      settings,
      this.reject,
      onWaitingSlots,
      (slot) => this.sendWaiting(slot),
    );
    this.ttlGate = this.clients.ttlGate;
  }

  /** Sets the handler that responds to rejected ops. The front calls this before it accepts requests. */
  respondWith(rejecter: Rejecter): void {
    this.rejecter = rejecter;
    this.clients.rejecter = rejecter;
    this.admission.rejecter = rejecter;
  }

  /** Sets the forwarder that sends ops to other processes. */
  forwardTo(forwarder: Forwarder): void {
    this.clients.forwarder = forwarder;
  }

  /** Sets the cache that serves cached reads. */
  readFrom(cache: ReadCache, checker?: ReadChecker): void {
    this.readCache = cache;
    this.readChecker = checker;
  }

  /**
   * Calls `record` when a client requests a longer TTL than the shards have recorded. The caller must
   * report the result with `ttlRecorded`.
   */
  recordTtlsWith(record: (ttlMs: number) => void): void {
    this.ttlGate.recordWith(record);
  }

  /** Calls `listener` with all slots that ops wait for, whenever they have changed. */
  onWantedSlots(listener: (slots: Uint16Array) => void): void {
    this.wantedSlots.listener = listener;
  }

  /** Peers need not know these slots, because renewals are forwarded as soon as their slot is taken. */
  onRenewingSlots(listener: (slots: Uint16Array) => void): void {
    this.renewingSlots.listener = listener;
  }

  // ---- ops

  /** Routes an op whose key, connection, id and time are set. The op always gets a response. */
  submit(op: Op): void {
    this.locator.locate(op);
    this.dispatch(op);
  }

  /** Routes an op to `slot` instead of the slot of its key. */
  submitAt(op: Op, slot: number): void {
    this.locator.hash(op);
    op.slot = slot;
    this.dispatch(op);
  }

  /** Sends a read that missed the cache to the owner of its slot. Its slot and hash are already set. */
  submitMissed(op: Op): void {
    const worker = this.readyWorker[op.slot];
    if (worker !== NOBODY) this.collector.add(worker, op);
    else this.clients.route(op);
  }

  /** Sends a page of a listing to this worker, whatever its slot. */
  submitTo(worker: number, op: Op): void {
    this.collector.add(worker, op);
  }

  /** Sends a page of a listing to this term of another process. */
  forwardList(term: TermInfo, op: Op): 'taken' | 'noLink' | 'full' {
    return this.clients.forwarder.forward(term, op);
  }

  /**
   * Admits an op that another process forwarded to `term`; its slot and hash are set. Returns false if
   * this process neither serves the slot under that term nor is about to; the op then had no effect.
   * Otherwise the op will get a response, which may be `notOwner`.
   */
  submitForwarded(op: Op, term: string): boolean {
    if (op.slot >= this.slots) return false;
    if (this.locator.agreesWith(op)) return this.admission.submit(op, term, this.readyWorker[op.slot]);
    this.rejectMisrouted(op);
    return true;
  }

  /** Stops accepting forwarded ops, because this process is about to end its terms. */
  rejectForwarded(): void {
    this.admission.close();
    for (const slot of [...this.admission.waitingSlots()]) this.sendWaiting(slot);
  }

  /** No op is open any more, and the workers are about to stop. */
  drained(): void {
    this.admission.drained();
  }

  /** Another process's connection closed. Its waits end here; that process may resend them over a new one. */
  connectionClosed(connection: number): void {
    for (const slot of this.admission.dropOf(connection)) this.sendWaiting(slot);
    this.collector.connectionClosed(connection);
  }

  // ---- messages of workers

  /** A worker has started serving slots, or has lost them. */
  workerOwnership(worker: number, message: WorkerOwnership): void {
    this.collector.setSeen(worker, message.announcement);
    if (message.kind === 'lost') this.collector.reportSeen(worker);
    this.ownership.workerOwnership(worker, message, (slot, isLost) => {
      if (isLost) this.admission.slotLost(slot);
      this.sendWaiting(slot);
    });
  }

  /** The worker has sent back all ops of the slots that it lost, up to this announcement. */
  returnsDone(worker: number, message: WorkerReturnsDone): void {
    for (const slot of this.ownership.returnsDone(worker, message.announcement)) this.sendWaiting(slot);
  }

  terms(message: WorkerTerms): void {
    this.ownership.terms(message, (term) => this.clients.termEnded(term));
    for (const slot of this.wanted()) this.sendWaiting(slot);
  }

  owners(message: WorkerOwners): void {
    this.ownership.owners(message, (slot, before) => {
      this.clients.ownerChanged(slot, before);
      this.sendWaiting(slot);
    });
    this.clients.endMoved();
  }

  /** The shards have recorded that clients may rely on locks for up to `ttlMs`. */
  ttlRecorded(ttlMs: number): void {
    for (const slot of this.clients.ttlRecorded(ttlMs)) this.sendWaiting(slot);
  }

  /** Drops what this process remembers of records that a restore may have replaced with older ones. */
  shardRestored(): void {
    this.map.forgetEpochs();
    this.ttlGate.forgetRecorded();
  }

  /** Records a shard's state, which determines the error for ops that time out without an owner. */
  shardDown(name: string, isDown: boolean): void {
    this.ownership.shardDown(name, isDown);
  }

  /** Records which living processes this one can't connect to, which also determines that error. */
  setUnreachable(processes: readonly string[]): void {
    this.ownership.unreachable = processes;
  }

  /** Rejects the ops that wait for an unreachable process now, instead of at their timeout. */
  rejectUnreachable(): void {
    const isStuck = (op: Op): boolean => this.ownership.isUnreachable(op.slot);
    for (const slot of this.clients.remove(isStuck, this.rejectTimedOut)) this.sendWaiting(slot);
  }

  /** Reroutes the op records that a worker sent back. */
  bounced(buffer: ArrayBuffer, length: number, now: number): void {
    const batch = new BatchBytes(buffer, length);
    const slots = new Set<number>();
    const { op } = this;
    for (let at = 0; at < length;) {
      at = readRecord(batch, at, op);
      if (op.receivedAt + this.requestTimeoutMs <= now) {
        this.rejectTimedOut(op);
        continue;
      }
      this.readyWorker[op.slot] = NOBODY;
      if ((op.flags & OpFlag.forwarded) === 0) this.clients.returned(op);
      else this.admission.returned(op);
      slots.add(op.slot);
    }
    for (const slot of slots) this.sendWaiting(slot);
  }

  // ---- events of links to other processes

  /** A forward for the slot completed or was abandoned. Not called for listings. */
  forwardDone(slot: number): void {
    if (!this.clients.forwardDone(slot)) return;
    // Usually nothing waits, and the slot still belongs to the other process.
    if (this.clients.isBusy(slot) || this.ownership.workerOf(slot) !== NOBODY) this.sendWaiting(slot);
  }

  /**
   * A forward was rejected because its term doesn't own the slot. The op is unchanged.
   * @param sequence the position of the op among the forwards of its link
   */
  returned(op: Op, sequence: number): void {
    if (op.kind === Kind.list) return this.rejecter.reject(op.connection, op.id, 'moving');
    this.readyWorker[op.slot] = NOBODY;
    this.clients.forwardReturned(op, sequence);
    this.forwardDone(op.slot);
  }

  /** The link to `process` is up. */
  linkUp(process: string): void {
    for (const slot of [...this.clients.waitingSlots()]) {
      if (this.map.remote(slot)?.process === process) this.sendWaiting(slot);
    }
  }

  /** Rejects ops that have waited for the whole request timeout. Called a few times per second. */
  sweep(now: number, stalledMs = 0): void {
    for (const part of [this.clients, this.admission]) {
      const slots = part.expire(now - this.requestTimeoutMs, this.rejectTimedOut);
      for (const slot of slots) this.sendWaiting(slot);
    }
    this.unowned.sweep(now, stalledMs);
  }

  /** The slots that ops wait for, in ascending order. */
  wanted(): Uint16Array {
    return Uint16Array.from(
      new Set([...this.clients.waitingSlots(), ...this.admission.waitingSlots()]),
    ).sort();
  }

  // ---- owners, for the cluster report and listings

  /** The owners across all processes, according to the records in the shards. */
  get map(): OwnerMap {
    return this.ownership.map;
  }

  /** The index of the slot's shard, or -1 if this process doesn't know it. */
  shardOf(slot: number): number {
    return this.ownership.shardOf(slot);
  }

  /** The worker of this process that serves the slot, or NOBODY. */
  workerOf(slot: number): number {
    return this.ownership.workerOf(slot);
  }

  /** The number of slots that workers of this process serve. */
  get ownedCount(): number {
    return this.ownership.ownedCount;
  }

  /** How many slots from `from` on each worker and each term serves, as far as this process knows. */
  shares(from = 0): OwnerShare[] {
    return this.ownership.shares(from);
  }

  /** The names of the shards that this process can't use, by their index. */
  get downShards(): ReadonlyMap<number, string> {
    return this.ownership.downShards;
  }

  /** Whether any slot has no owner, as far as this process knows. */
  lacksOwner(): boolean {
    return this.ownership.lacksOwner((slot) => this.hasSlot(slot));
  }

  /** Whether the number of a slot is in use. */
  hasSlot(slot: number): boolean {
    return this.places?.has(slot) ?? true;
  }

  /** In a slot other than its own, a lock could get a second holder. The code makes clients try another process. */
  private rejectMisrouted(op: Op): void {
    this.reject(op, 'shard_unavailable');
    if (op.receivedAt - this.misroutedLoggedAt < LIMITS.outageLogIntervalMs) return;
    this.misroutedLoggedAt = op.receivedAt;
    this.log?.error({ slot: op.slot }, MISROUTED);
  }

  /** Routes an op that has its slot. */
  private dispatch(op: Op): void {
    const { slot } = op;
    const worker = this.readyWorker[slot];
    if (worker !== NOBODY && !this.ttlGate.isTooLong(op)) {
      if (op.isCachedRead) {
        if (this.readCache.takeOwn(op)) return;
        this.readChecker?.watch(op);
      }
      this.collector.add(worker, op);
    } else if (!op.isCachedRead || !this.readCache.take(op)) {
      this.clients.route(op);
      // The op is waiting for its TTL to be recorded, so newer ops must queue behind it.
      if (worker !== NOBODY && this.clients.isBusy(slot)) this.readyWorker[slot] = NOBODY;
    }
  }

  /** Sends as many of the slot's waiting ops as possible, and determines whether new ops have to wait. */
  private sendWaiting(slot: number): void {
    this.admission.sendWaiting(slot);
    this.clients.sendWaiting(slot);
    const mustWait =
      this.clients.isBusy(slot) || this.admission.isWaiting(slot) || !this.ownership.isSettled(slot);
    this.readyWorker[slot] = mustWait ? NOBODY : this.ownership.workerOf(slot);
  }
}
