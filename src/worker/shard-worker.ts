/**
 * The part of a worker that serves one shard: its term, and the slots that it serves.
 *
 *   without a term ──begin──► serving slots ──the term is over──► without a term
 *
 * Ops enter through `op-intake.ts`; commits and responses leave through `round-trips.ts`.
 * `worker/ownership/term-loop.ts` begins terms and takes slots over.
 *
 * A slot that goes to another term is frozen while a round is prepared for sending. That commit
 * carries the slot's last state and its new record, and no later op reaches the slot here. A slot
 * that moves to another shard continues in this worker's ShardWorker for that shard
 * (worker/handover/shard-moves.ts).
 *
 * When the term is over, everything in memory is dropped. The journal is the source of truth, and
 * the next owner of the slots reads it.
 */
import { sleep } from '../platform/clock.ts';
import { LIMITS, type TimeLimits, timeLimits } from '../platform/limits.ts';
import { TrailWriter } from '../lock/journal/trail-writer.ts';
import { Arenas } from '../lock/table/arena.ts';
import type { ShardError, ShardStore } from '../storage/store.ts';
import type { TermRecord, TermState } from '../storage/slots/records.ts';
import { Round } from './responses/round.ts';
import { writableFormats } from '../storage/slots/formats.ts';
import { AttachedClients } from './attached-clients.ts';
import type { WorkerHost } from './worker-host.ts';
import { OpIntake } from './op-intake.ts';
import { Handovers } from './handover/handovers.ts';
import { arrivedSlot } from './handover/arrived-slot.ts';
import type { MovingSlot, OwnedSlot } from './ownership/owned-slot.ts';
import { OwnerFollower } from './ownership/owner-follower.ts';
import { OwnerMapPublisher } from './ownership/owner-map-publisher.ts';
import { ShardDelay } from './ownership/shard-delay.ts';
import { ShardMoves } from './handover/shard-moves.ts';
import { SlotFreezer } from './handover/slot-freezer.ts';
import { TermLoop } from './ownership/term-loop.ts';
import type { Term } from './ownership/term.ts';
import { RoundTrips } from './round-trips.ts';
import { ShardReport } from './shard-report.ts';
import { UndecidedOps } from './undecided-ops.ts';
import { Checkpoints } from './maintenance/checkpoints.ts';
import type { ServingShard } from './serving-shard.ts';
import type { ShardMessage } from './view/sibling-messages.ts';

const SETTLED_POLL_MS = 5;

export class ShardWorker implements ServingShard {
  readonly store: ShardStore;
  readonly index: number;
  readonly place: string | undefined;
  readonly regions: readonly string[];
  readonly limits: TimeLimits;
  readonly ownedSlots = new Map<number, OwnedSlot>();
  readonly handovers = new Handovers();
  readonly moves: ShardMoves;
  readonly report: ShardReport;
  readonly publisher: OwnerMapPublisher | undefined;
  readonly intake: OpIntake;
  /** Memory for the slots of the current term. */
  arenas = new Arenas();

  private readonly host: WorkerHost;
  private readonly onDecided: () => void;
  /** undefined: there is no audit trail. */
  private readonly trail: TrailWriter | undefined;
  private readonly termLoop: TermLoop;
  private readonly undecided: UndecidedOps;
  private readonly attached: AttachedClients;
  private readonly freezer: SlotFreezer;
  private readonly roundTrips: RoundTrips;
  private readonly delay: ShardDelay;
  private follower: OwnerFollower | undefined;
  private checkpoints: Checkpoints | undefined;

  /** @param onDecided called after queued ops were decided or dropped */
  constructor(store: ShardStore, index: number, host: WorkerHost, onDecided: () => void) {
    const { places, hasTrail, trailsRenewals = false, emit } = host.dependencies;
    this.store = store;
    this.index = index;
    this.host = host;
    this.onDecided = onDecided;
    this.place = places?.get(store.name)?.name;
    this.regions = places?.get(store.name)?.regions ?? [];
    this.limits = timeLimits(this.regions.length);
    this.moves = new ShardMoves(this, host);
    this.undecided = new UndecidedOps(host.buffers);
    this.trail = hasTrail ? new TrailWriter(trailsRenewals) : undefined;
    this.attached = new AttachedClients(host, new Round(this.trail));
    this.freezer = new SlotFreezer(this, host, this.moves, this.undecided, this.attached);
    this.roundTrips = new RoundTrips(this, host, this.attached, this.freezer, this.trail);
    this.report = new ShardReport(store.name, index, host.dependencies);
    this.publisher = host.worker === 0 ? new OwnerMapPublisher(store.name, emit) : undefined;
    this.delay = new ShardDelay(this, host);
    this.termLoop = new TermLoop(this, host);
    const { ownedSlots, roundTrips, attached, undecided } = this;
    const { space } = this.termLoop;
    const livingTerms = () => this.living.values();
    this.intake = new OpIntake(host, {
      index,
      ownedSlots,
      roundTrips,
      attached,
      undecided,
      space,
      livingTerms,
    });
  }

  start(): void {
    const { regions, host, publisher } = this;
    if (regions.length === 0 || regions.includes(host.process.region!)) return void this.termLoop.run();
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
    return !isAtWork && !this.moves.isDue;
  }

  /** Ends the row if it has expired. Returns when to check again (monotonic ms), 0: never. */
  expire(owned: OwnedSlot, row: number, now: number): number {
    if (this.roundTrips.isInDoubt) return now + this.limits.stallMs;
    return this.attached.expire(owned, row, now, this.roundTrips.slotChanged);
  }

  /** Ends the requests whose timeout has passed. Call at each tick. @param lateMs how late the tick is */
  sweep(now: number, lateMs: number): void {
    const before = now - this.host.requestTimeoutMs;
    this.intake.rejectExpired(before);
    this.roundTrips.failExpired(before, now);
    this.delay.sweep(now, this.roundTrips.inFlightMs(now), lateMs);
    // Other tasks wait for a read of the terms, which such a leader delays.
    if (this.store.leaderLinks?.areSuspect) this.termLoop.tasks.runIfDue('leader_links');
    this.attached.cachedNames.sweep(now);
    this.moves.refill(now);
    this.handovers.pace.advance(this.host.counters.decided, now);
    this.proceed(now);
  }

  /** The connection has closed: its waits and watches are detached. */
  detach(connection: number, now: number): void {
    this.intake.dropWaitsOf(connection);
    for (const owned of this.ownedSlots.values()) this.attached.detach(owned, connection, now);
  }

  // ---- slots that move between shards

  get living(): ReadonlyMap<string, TermRecord> {
    return this.termLoop.livingTerms;
  }

  get slotRecords(): ServingShard['slotRecords'] {
    return this.termLoop.view.records;
  }

  get isReadyForSlots(): boolean {
    if (this.checkpoints === undefined || this.roundTrips.isInDoubt) return false;
    return this.termLoop.space.state === 'enough' && !this.checkpoints.isSlotWaiting;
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
      const owned = arrivedSlot(slot, clock.now(), 2 * requestTimeoutMs, this.arenas.next());
      if (this.checkpoints!.arrive(owned, slot.chunks)) served.push(owned);
    }
    if (served.length > 0) this.serve(served);
    this.sendDue();
  }

  // ---- shards that are lost

  /** Abandons a lost shard. Afterwards this worker completes no further moves of slots out of it. */
  async giveUp(): Promise<void> {
    this.loseTerm();
    await this.termLoop.tasks.idle('moves');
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
    this.termLoop.recordsWritten(slots, revision);
  }

  proceed(now: number): void {
    if (this.intake.isBehind) {
      if (this.attached.hasBacklog) this.catchUp(now);
      this.intake.decideWaiting(now);
      this.onDecided();
    }
    this.sendDue();
  }

  // ---- called by TermLoop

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
      if (cause.noSpace) this.termLoop.space.writeRejected();
    },
    resolved: (): void => this.roundTrips.endDoubt(),
    older: (how: string): void => this.termLoop.storeIsOlder(how),
    resigned: (cause: ShardError): void => this.report.commitAbandoned(cause),
  };

  begin(term: Term): void {
    // The next owner's audit records must not precede this worker's last ones.
    const nextLeaving = () => (this.trail?.isBehind ? undefined : this.freezer.next());
    const readsGroups = (): boolean => writableFormats(this.living.values()).groups > 0;
    this.checkpoints = new Checkpoints(term.id, this.termLoop.space, nextLeaving, readsGroups);
    this.roundTrips.begin(term, this.checkpoints);
    this.report.responded();
  }

  suspectsChanged(): void {
    this.termLoop.suspectsChanged();
  }

  receive(message: ShardMessage): void {
    this.termLoop.receive(message);
  }

  quotasChanged(): void {
    this.termLoop.tasks.runIfDue('usage_exchange');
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
    this.termLoop.slotsChanged();
    this.host.counters.setSlotsOwned(this.index, this.ownedSlots.size);
    this.host.slots.serve(this, ownedSlots);
    if (ownedSlots.some(({ slot }) => slot.hadLockDelay)) this.host.ttls.sawLockDelay();
    this.sendDue();
  }

  /** Ends the term, and drops all slots with their state in memory. */
  loseTerm(): void {
    const term = this.currentTerm;
    if (term === undefined) return;
    this.report.log('warn', 'term lost', undefined, { term: term.id, slots: this.ownedSlots.size });
    this.checkpoints = undefined;
    this.handovers.clear();
    this.moves.reset();
    // Always drop the lease: otherwise the term's key would remain, and no other term could take the slots.
    this.host.dependencies.keeper.drop(this.store.name, term.lease);
    this.roundTrips.end();
    this.attached.leave(this.ownedSlots.values(), this.intake.rejections, this.host.clock.now());
    this.intake.sendRejections();
    this.host.slots.dropTerm(this, term.id);
    this.ownedSlots.clear();
    this.arenas = new Arenas();
    this.host.counters.setSlotsOwned(this.index, 0);
    this.host.bounced.sendAll(this.undecided);
    this.termLoop.wake();
  }

  // ---- stop

  get isStopping(): boolean {
    return this.report.stopping;
  }

  setState(state: TermState): void {
    this.termLoop.setState(state);
  }

  get isHandedOver(): boolean {
    return this.termLoop.isHandedOver || this.isSilent;
  }

  /** Warns if the process stops with slots that another process could have taken. */
  reportKeptSlots(): void {
    const slots = this.ownedSlots.size;
    if (slots === 0 || this.termLoop.isHandedOver) return;
    const message = 'the handover timed out; other processes will load the remaining slots from the journal';
    this.report.log('warn', message, undefined, { slots });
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
  private get isSilent(): boolean {
    return this.roundTrips.inDoubtMs(this.host.clock.now()) > LIMITS.stopSilenceMs;
  }

  async stop(): Promise<void> {
    this.drain();
    this.follower?.stop();
    await this.termLoop.stop();
  }

  kill(): void {
    this.drain();
    this.currentTerm?.abandon();
    this.follower?.stop();
    this.termLoop.kill();
  }
}
