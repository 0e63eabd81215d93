/**
 * Connects the parts of a worker that serve one shard. Each part sees only the members that its own file names.
 *
 *   without a term ──begin──► serving slots ──the term is over──► without a term
 *
 * Ops enter through `op-intake.ts`; commits and responses leave through `round-trips.ts`.
 * `term-loop.ts` begins terms, and `ownership-loop.ts` takes slots over.
 *
 * A slot that goes to another term is frozen while a round is prepared for sending. That commit
 * carries the slot's last state and its new record, and no later op reaches the slot here. A slot
 * that moves to another shard continues in this worker's ShardWorker for that shard
 * (worker/ownership/handover/shard-moves.ts).
 *
 * The journal is the source of truth. When the term is over, its slots stay in memory only as copies, which the
 * next term must prove complete (worker/ownership/standby/kept-slots.ts).
 */
import { TrailWriter } from '../../lock/journal/trail-writer.ts';
import { Arenas } from '../../lock/table/arena.ts';
import { momentOf, sleep } from '../../platform/clock.ts';
import { type TimeLimits, timeLimits } from '../../platform/limits.ts';
import { type TermRecord, type TermState, PLAN_KEY } from '../../storage/slots/records.ts';
import { decodePlan } from '../../storage/slots/shards-plan.ts';
import type { ShardError, ShardStore } from '../../storage/store.ts';
import { scheduleTasks } from '../maintenance/background-tasks.ts';
import { PlanRepair } from '../maintenance/plan-repair.ts';
import { Queries } from '../maintenance/queries.ts';
import { ShardTtls } from '../maintenance/shard-ttls.ts';
import { AttachedClients } from '../ops/attached-clients.ts';
import { ShardJobRoom } from '../ops/jobs/job-room.ts';
import { JobUpkeep } from '../ops/jobs/job-upkeep.ts';
import { OpIntake } from '../ops/op-intake.ts';
import { Round } from '../ops/responses/round.ts';
import { RoundTrips } from '../ops/round-trips.ts';
import { UndecidedOps } from '../ops/undecided-ops.ts';
import { arrivedSlot } from '../ownership/handover/arrived-slot.ts';
import { GatewayGate } from '../ownership/handover/gateway-gate.ts';
import { Handovers } from '../ownership/handover/handovers.ts';
import { ShardMoves } from '../ownership/handover/shard-moves.ts';
import { SlotFreezer } from '../ownership/handover/slot-freezer.ts';
import { OwnershipLoop } from '../ownership/ownership-loop.ts';
import type { ContractViolation } from '../shard/contract.ts';
import { OwnerFollower } from '../shard/owners/owner-follower.ts';
import { OwnerMapPublisher } from '../shard/owners/owner-map-publisher.ts';
import { copiedSlotsIn } from '../shard/owners/standby-records.ts';
import type { Scheduler } from '../shard/scheduler.ts';
import { ShardReport } from '../shard/shard-report.ts';
import type { ShardMessage } from '../shard/sibling-messages.ts';
import { StorageSpace } from '../shard/storage-space.ts';
import { OlderCopyDetector } from '../shard/view/older-copy.ts';
import { termsByAge } from '../shard/view/polling.ts';
import { ShardView } from '../shard/view/shard-view.ts';
import type { SeenRecord } from '../shard/view/slot-view.ts';
import { Checkpoints } from '../term/checkpoints/checkpoints.ts';
import { EvictionDefence } from '../term/eviction/eviction-defence.ts';
import { Evictor } from '../term/eviction/evictor.ts';
import type { MovingSlot, OwnedSlot } from '../term/owned-slot.ts';
import { ShardDelay } from '../term/shard-delay.ts';
import type { Term } from '../term/term.ts';
import { Departure } from './departure.ts';
import { TermLoop } from './term-loop.ts';
import type { WorkerHost } from './worker-host.ts';

/** How long a stopping process waits for an unresponsive shard. An etcd election takes up to 2 s. */
const STOP_SILENCE_MS = 3_000;

const SETTLED_POLL_MS = 5;

export class ShardWorker {
  readonly store: ShardStore;
  readonly index: number;
  readonly place: string | undefined;
  readonly regions: readonly string[];
  readonly limits: TimeLimits;
  readonly ownedSlots = new Map<number, OwnedSlot>();
  readonly handovers = new Handovers();
  readonly moves: ShardMoves;
  readonly report: ShardReport;
  /** Undefined if another worker of the process publishes the map of owners. */
  readonly publisher: OwnerMapPublisher | undefined;
  readonly view: ShardView;
  readonly olderCopy: OlderCopyDetector;
  readonly space: StorageSpace;
  readonly defence: EvictionDefence;
  /** undefined: there is no audit trail. */
  readonly trail: TrailWriter | undefined;
  readonly undecided: UndecidedOps;
  readonly jobRoom: ShardJobRoom;
  readonly attached: AttachedClients;
  readonly roundTrips: RoundTrips;
  readonly intake: OpIntake;
  readonly ownership: OwnershipLoop;
  readonly ttls: ShardTtls;
  readonly tasks: Scheduler;
  readonly departure: Departure;
  /** Memory for the slots of the current term. */
  arenas = new Arenas();

  private readonly host: WorkerHost<ShardWorker>;
  private readonly onDecided: () => void;
  private readonly termLoop: TermLoop;
  private readonly jobs: JobUpkeep;
  private readonly freezer: SlotFreezer;
  private readonly evictor: Evictor;
  private readonly queries: Queries;
  private readonly planRepair: PlanRepair;
  private readonly delay: ShardDelay;
  private follower: OwnerFollower | undefined;
  private checkpoints: Checkpoints | undefined;
  private isOldest = false;

  /** @param onDecided called after queued ops were decided or dropped */
  constructor(store: ShardStore, index: number, host: WorkerHost<ShardWorker>, onDecided: () => void) {
    const { places, positions, hasTrail, trailsRenewals = false, emit } = host.dependencies;
    this.store = store;
    this.index = index;
    this.host = host;
    this.onDecided = onDecided;
    this.place = places?.get(store.name)?.name;
    this.regions = places?.get(store.name)?.regions ?? [];
    this.limits = timeLimits(this.regions.length);

    this.report = new ShardReport(store.name, index, host.dependencies);
    this.publisher = host.worker === 0 ? new OwnerMapPublisher(store.name, emit) : undefined;
    this.space = new StorageSpace(store, this.report, host.worker === 0);
    this.view = new ShardView(store, host.clock, {
      ownersChanged: (slots) => this.ownersChanged(slots),
      keyWritten: (key, value) => this.keyWritten(key, value),
    });
    this.olderCopy = new OlderCopyDetector(store, this.view.slots, host.clock, positions);
    this.delay = new ShardDelay(this, host);
    this.evictor = new Evictor(this, host);
    this.defence = new EvictionDefence(this, host);

    this.moves = new ShardMoves(this, host, new GatewayGate(this, host.clock));
    this.freezer = new SlotFreezer(this, host);
    this.ownership = new OwnershipLoop(this, host);

    this.trail = hasTrail ? new TrailWriter(trailsRenewals) : undefined;
    this.undecided = new UndecidedOps(host.buffers);
    this.jobRoom = new ShardJobRoom(host, this);
    this.attached = new AttachedClients(host, new Round(this.trail), this.jobRoom);
    this.roundTrips = new RoundTrips(this, host, this.freezer);
    this.intake = new OpIntake(this, host);
    this.jobs = new JobUpkeep(this, host);

    this.ttls = new ShardTtls(this, host);
    this.planRepair = new PlanRepair(store, host);
    this.queries = new Queries(this, host);
    const { view, space, ttls, planRepair } = this;
    const isOldest = (): boolean => this.isOldest;
    this.tasks = scheduleTasks({ shard: this, host, view: view.slots, space, ttls, planRepair, isOldest });
    this.termLoop = new TermLoop(this, host);
    this.departure = new Departure(this, host, this.termLoop);
  }

  start(): void {
    const { regions, host, publisher } = this;
    if (regions.length === 0 || regions.includes(host.process.region!)) return this.termLoop.start();
    // Only other regions serve this shard. One worker tracks its owners for the whole process.
    if (publisher === undefined) return host.counters.setUp(this.index, true);
    this.follower = new OwnerFollower(this.store, host.clock, publisher, this.report);
    void this.follower.run();
  }

  /** Sends rejections, does postponed work, and starts a round trip when one is due. */
  sendDue(): void {
    this.intake.sendRejections();
    if (this.attached.hasBacklog) this.catchUp(this.host.clock.now());
    this.roundTrips.sendIfDue();
  }

  private catchUp(now: number): void {
    if (!this.roundTrips.isInDoubt) this.attached.catchUp(now, this.roundTrips.slotChanged);
  }

  // ---- time

  /** True when no tick is needed before the next op or timer. Call after `sweep`. */
  get isIdle(): boolean {
    const isAtWork = this.intake.isBehind || this.roundTrips.isInFlight || this.attached.hasBacklog;
    // While commits are spaced out, a timer may send a round, whose timeouts need ticks.
    return !isAtWork && this.jobs.isIdle && !this.moves.isDue && this.space.commitSpacingMs === 0;
  }

  expire(owned: OwnedSlot, row: number, now: number): number {
    if (this.roundTrips.isInDoubt) return now + this.limits.stallMs;
    return this.attached.expire(owned, row, now, this.roundTrips.slotChanged);
  }

  /** Ends the requests whose timeout has passed. Call at each tick. @param lateMs see `ShardDelay.sweep` */
  sweep(now: number, lateMs: number): void {
    const before = now - this.host.requestTimeoutMs;
    this.intake.rejectExpired(before);
    this.roundTrips.failExpired(before, now);
    this.delay.sweep(now, this.roundTrips.inFlightMs(now), lateMs);
    // Other tasks wait for a read of the terms, which such a leader delays.
    if (this.store.leaderLinks?.areSuspect) this.tasks.runIfDue('leader_links');
    this.attached.cachedNames.sweep(now);
    this.attached.notifications.watches.resume(now);
    this.jobs.step(now);
    this.moves.refill(now);
    this.handovers.advance(this.host.counters.decided, now);
    this.proceed(now);
  }

  /** The connection has closed: its waits and watches are detached. */
  detach(connection: number, now: number): void {
    this.intake.dropWaitsOf(connection);
    for (const owned of this.ownedSlots.values()) this.attached.detach(owned, connection, now);
  }

  // ---- the view

  get living(): ReadonlyMap<string, TermRecord> {
    return this.view.terms.living;
  }

  get slotRecords(): ReadonlyMap<number, SeenRecord> {
    return this.view.slots.records;
  }

  sawTerms(living: ReadonlyMap<string, TermRecord>, term: Term): void {
    this.isOldest = termsByAge(living)[0]?.[0] === term.id;
    this.ttls.setCounting(this.isOldest);
    this.report.readSucceeded();
    this.report.countClaims(this.ownedSlots.values());
  }

  /** Called when the front suspects other processes than before. */
  suspectsChanged(): void {
    this.view.probeConnections();
    this.view.reschedule();
    this.evictor.update();
  }

  /** Handles a broadcast of another worker of the process. */
  receive(message: ShardMessage): void {
    if (this.termLoop.isStopped) return;
    if (message.kind !== 'status') this.view.receive(message);
    else if (this.view.slots.isFed && this.ownedSlots.size === 0) {
      this.space.update(message.status, this.view.slots.slotOwners());
      this.report.sizeSeen(message.status, this.space.watermark);
    }
  }

  private ownersChanged(slots: readonly number[]): void {
    if (this.termLoop.isStopped) return;
    this.publisher?.publishOwners(slots, this.view.slots);
    this.ownership.ownersChanged(slots);
  }

  private keyWritten(key: string, value: Uint8Array): void {
    const plan = key === PLAN_KEY ? decodePlan(value) : undefined;
    if (plan !== undefined) {
      this.planRepair.sawCopy(plan);
      this.ownership.planner.sawPlan(plan);
    } else if (this.termLoop.isStopped) return;
    for (const part of [this.publisher, this.defence, this.evictor]) part?.keyWritten(key, value);
    const copied = this.currentTerm && copiedSlotsIn(key, value, this.currentTerm.id);
    if (copied !== undefined) this.handovers.setCopied(copied);
    void this.queries.handle(key, value);
  }

  // ---- slots that move between shards

  get isReadyForSlots(): boolean {
    if (this.checkpoints === undefined || this.roundTrips.isInDoubt) return false;
    return this.space.isAmple && !this.checkpoints.isSlotWaiting;
  }

  isArriving(slot: number): boolean {
    return this.checkpoints?.isArriving(slot) ?? false;
  }

  /**
   * Accepts slots that this worker served in another shard and assigned to its term here. If that
   * term is over, the move finisher completes their moves instead.
   */
  moveIn(moving: readonly MovingSlot[]): void {
    const served: OwnedSlot[] = [];
    for (const slot of moving) {
      if (this.currentTerm?.id !== slot.record.term) continue;
      const { clock, requestTimeoutMs } = this.host;
      const owned = arrivedSlot(slot, momentOf(clock), 2 * requestTimeoutMs, this.arenas.next());
      if (this.checkpoints!.arrive(owned, slot.chunks)) served.push(owned);
    }
    if (served.length > 0) this.serve(served);
    this.sendDue();
  }

  // ---- shards that are lost

  /** Abandons a lost shard. Afterwards this worker completes no further moves of slots out of it. */
  async giveUp(): Promise<void> {
    this.loseTerm();
    await this.tasks.idle('moves');
  }

  async settled(): Promise<void> {
    const term = this.currentTerm;
    const isTerm = (): boolean => term !== undefined && this.currentTerm === term;
    while (isTerm() && this.checkpoints!.isSlotWaiting) await sleep(this.host.clock, SETTLED_POLL_MS);
    const last = this.nextSeq - 1;
    while (isTerm() && term!.seq < last) await sleep(this.host.clock, SETTLED_POLL_MS);
  }

  // ---- called by RoundTrips

  gaveAway(slots: readonly OwnedSlot[], revision: number): void {
    const handed = slots.filter((owned) => owned.moving === undefined);
    const moving = slots.flatMap((owned) => owned.moving ?? []);
    this.view.slots.recordsWritten(
      handed.map(({ slot, record }) => ({ slot: slot.number, record })),
      revision,
    );
    this.view.slots.movesWritten(moving, revision);
    if (moving.length > 0) for (const shard of this.host.shards) shard.moveIn(moving);
  }

  proceed(now: number): void {
    if (this.space.needsCheck) this.tasks.runIfDue('size_check');
    if (this.intake.isBehind) {
      if (this.attached.hasBacklog) this.catchUp(now);
      this.intake.decideWaiting(now);
      this.onDecided();
    }
    this.sendDue();
  }

  // ---- the term

  get nextSeq(): number {
    return this.roundTrips.nextSeq;
  }

  get currentTerm(): Term | undefined {
    return this.roundTrips.currentTerm;
  }

  get inheritedLeft(): number {
    return this.checkpoints?.inheritedLeft ?? 0;
  }

  readonly observer = {
    doubt: (cause: ShardError): void => {
      this.roundTrips.beginDoubt(cause);
      if (cause.noSpace) this.space.writeRejected();
    },
    resolved: (): void => this.roundTrips.endDoubt(),
    older: (how: string): void => this.olderCopy.report(how),
    resigned: (cause: ShardError): void => this.report.commitAbandoned(cause),
  };

  begin(term: Term): void {
    // The next owner's audit records must not precede this worker's last ones.
    const nextLeaving = () => (this.trail?.isBehind ? undefined : this.freezer.next());
    this.checkpoints = new Checkpoints(term.id, this.space, nextLeaving, this.host.clock);
    this.roundTrips.begin(term, this.checkpoints);
    this.ttls.begin();
    this.report.responded();
    this.report.log('info', 'term begun', undefined, { term: term.id });
    this.evictor.update();
  }

  commitTermRecord(): void {
    this.roundTrips.commitTermRecord();
    this.sendDue();
  }

  serve(ownedSlots: readonly OwnedSlot[]): void {
    const now = this.host.clock.now();
    for (const owned of ownedSlots) {
      this.ownedSlots.set(owned.slot.number, owned);
      this.handovers.forget(owned.slot.number);
      this.checkpoints!.add(owned, now);
      if (owned.frozenAt === undefined) continue;
      this.host.counters.recordMove(now - owned.frozenAt);
      owned.frozenAt = undefined;
    }
    this.moves.reset();
    this.ownership.planner.reset();
    this.space.slotsAdded();
    this.host.counters.setSlotsOwned(this.index, this.ownedSlots.size);
    this.jobs.add(ownedSlots, now);
    this.host.slots.serve(this, ownedSlots);
    if (ownedSlots.some(({ slot }) => slot.hadLockDelay)) this.host.ttls.sawLockDelay();
    this.sendDue();
  }

  /** Ends the term, and stops serving its slots. */
  loseTerm(violation?: ContractViolation): void {
    if (violation) this.report.log('error', 'an internal contract was violated, so the term ends', violation);
    const term = this.currentTerm;
    if (term === undefined) return;
    this.report.log('warn', 'term lost', undefined, { term: term.id, slots: this.ownedSlots.size });
    this.checkpoints = undefined;
    this.handovers.clear();
    this.moves.reset();
    // Always drop the lease: otherwise the term's key would remain, and no other term could take the slots.
    this.host.dependencies.keeper.drop(this.store.name, term.lease);
    const end = this.roundTrips.journalEnd();
    this.roundTrips.end();
    this.attached.leave(this.ownedSlots.values(), this.intake.rejections, this.host.clock.now());
    this.intake.sendRejections();
    this.host.slots.dropTerm(this, term.id);
    const { copies } = this.ownership.taker;
    if (violation || this.report.stopping) copies.dropAll();
    else copies.termEnded([...this.ownedSlots.values()], end);
    this.ownedSlots.clear();
    this.arenas = new Arenas();
    this.host.counters.setSlotsOwned(this.index, 0);
    this.host.bounced.sendUnserved(this.undecided, this.ownedSlots);
    this.termLoop.wake();
  }

  // ---- stop

  setState(state: TermState): void {
    this.termLoop.show(state);
  }

  /** Call before a stop, so that the keeps of firings lose none of this run. */
  storeRunningTime(): void {
    this.jobs.stop(this.host.clock.now());
    this.sendDue();
  }

  /** From now on no commit is made for checkpoints alone. */
  drain(): void {
    this.roundTrips.drain();
    this.report.stopping = true;
  }

  /** True when nothing is in flight and no op waits, or the shard is silent. */
  get isQuiet(): boolean {
    return (this.roundTrips.isQuiet && !this.intake.isBehind) || this.isSilent;
  }

  /** True if the shard has been unresponsive for so long that a stopping process no longer waits for it. */
  get isSilent(): boolean {
    return this.roundTrips.inDoubtMs(this.host.clock.now()) > STOP_SILENCE_MS;
  }

  /** Ends the term, so that another process can take over at once. */
  async stop(): Promise<void> {
    await this.stopBackgroundWork();
    const term = this.currentTerm;
    if (term === undefined) return;
    this.loseTerm();
    try {
      if (term.lease !== '') await this.store.revokeLease(term.lease);
      else await this.store.txn({ compares: [], changes: [{ delete: term.key }] });
    } catch (error) {
      this.report.log('info', 'the lease could not be revoked and will expire', error);
    }
    await this.olderCopy.remembered;
  }

  kill(): void {
    this.currentTerm?.abandon();
    void this.stopBackgroundWork();
  }

  private stopBackgroundWork(): Promise<void> {
    this.drain();
    for (const part of [this.follower, this.tasks, this.ownership.taker, this.evictor]) part?.stop();
    this.view.slots.close();
    return this.termLoop.stop();
  }
}
