/**
 * The round trips of one worker to one shard. At most one is in flight:
 *
 *   open round ──send──► in flight ──succeeded──► its responses are sent
 *                            │                    (the next round is sent first)
 *                            └──the term is over──► its responses fail
 *
 * A round with effects is written as one commit. A round without effects needs only one read,
 * which proves that the term still existed after they were decided. While a commit has no reply
 * the shard is *in doubt*: nothing is decided until the term knows the outcome.
 */
import { CODES } from '../platform/errors.ts';
import { LIMITS, type TimeLimits } from '../platform/limits.ts';
import type { TrailWriter } from '../lock/journal/trail-writer.ts';
import { CommitTooLarge, type ShardError } from '../storage/store.ts';
import { trailKey } from '../storage/slots/records.ts';
import { Round } from './responses/round.ts';
import type { AttachedClients } from './attached-clients.ts';
import type { WorkerHost } from './worker-host.ts';
import type { Handovers } from './handover/handovers.ts';
import type { OwnedSlot } from './ownership/owned-slot.ts';
import type { ShardMoves } from './handover/shard-moves.ts';
import type { SlotFreezer } from './handover/slot-freezer.ts';
import { type CommitEnd, type Term, TermAbandoned } from './ownership/term.ts';
import type { ShardReport } from './shard-report.ts';
import type { Checkpoints } from './maintenance/checkpoints.ts';

/** What the round trips need from their ShardWorker. */
export interface RoundTripsShard {
  /** The shard's index in shards.yaml. */
  readonly index: number;
  readonly limits: TimeLimits;
  readonly handovers: Handovers;
  readonly moves: Pick<ShardMoves, 'isDue'>;
  readonly report: ShardReport;
  /** The commit at `revision` gave these slots to other terms. */
  gaveAway(slots: readonly OwnedSlot[], revision: number): void;
  /** A commit in flight creates the records of these slots, which arrived from other shards. */
  serve(slots: readonly OwnedSlot[]): void;
  /** Decides waiting ops and sends what is due. */
  proceed(now: number): void;
  /** The term is over: clean up after it in this worker. */
  loseTerm(): void;
}

export class RoundTrips {
  private readonly shard: RoundTripsShard;
  private readonly host: WorkerHost;
  private readonly attached: AttachedClients;
  private readonly freezer: SlotFreezer;
  private readonly trail: TrailWriter | undefined;
  private readonly stallMs: number;
  private readonly spare: Round[];
  private open: Round;
  private inFlight: Round | undefined;
  private inFlightSince = 0;
  /** Slots that the commit in flight gives to other terms. */
  private inFlightLeaving: OwnedSlot[] = [];
  /** Round trips that have not ended, including those of earlier terms. */
  private running = 0;
  private term: Term | undefined;
  private checkpoints: Checkpoints | undefined;
  /** The number of rounds sent, and the number of the last round that succeeded. */
  private sentRounds = 0;
  private succeededRounds = 0;
  /** Seq of the last journal entry that was sent. */
  private sentSeq = 0;
  /** When the shard came into doubt (monotonic ms); 0: it is not in doubt. */
  private doubtSince = 0;
  private doubtCause: ShardError | undefined;
  /** Lowered when the shard rejects a commit for its size. */
  private commitBytesMax: number = LIMITS.commitBytesMax;
  private termRecordChanged = false;
  private stopping = false;

  constructor(
    shard: RoundTripsShard,
    host: WorkerHost,
    attached: AttachedClients,
    freezer: SlotFreezer,
    trail: TrailWriter | undefined,
  ) {
    this.shard = shard;
    this.host = host;
    this.attached = attached;
    this.freezer = freezer;
    this.trail = trail;
    this.stallMs = shard.limits.stallMs;
    this.spare = [new Round(trail), new Round(trail)];
    this.open = attached.notifications.round;
  }

  // ---- the term

  get currentTerm(): Term | undefined {
    return this.term;
  }

  begin(term: Term, checkpoints: Checkpoints): void {
    this.term = term;
    this.checkpoints = checkpoints;
    this.sentSeq = 0;
    this.doubtSince = 0;
  }

  /**
   * Ends the term. The responses in flight fail with an unknown outcome, and those of the open
   * round are rejected. The round in flight is reused only after its round trip has ended, because
   * the store still reads its bytes.
   */
  end(): void {
    const { term, inFlight } = this;
    this.term = undefined;
    this.checkpoints = undefined;
    this.inFlightLeaving = [];
    this.termRecordChanged = false;
    this.inFlight = undefined;
    this.doubtSince = 0;
    term?.abandon();
    this.trail?.reset();
    const now = this.host.clock.now();
    if (inFlight !== undefined)
      this.host.delivery.fail(inFlight, CODES.shard_unavailable.wire, false, now, now);
    this.fail(this.open, true);
  }

  /** Makes the next commit due, since the term's record is written with each commit. */
  commitTermRecord(): void {
    this.termRecordChanged = this.term !== undefined;
  }

  /** From now on no commit is made for checkpoints alone. */
  drain(): void {
    this.stopping = true;
  }

  // ---- the open round

  /** Seq of the journal entry that the open round will become. */
  get nextSeq(): number {
    return this.sentSeq + 1;
  }

  /** Rounds are numbered from 1, in the order in which they are sent. */
  get openRoundNumber(): number {
    return this.sentRounds + 1;
  }

  /** Whether ops may be decided into the open round now. */
  acceptsOps(now: number): boolean {
    if (this.doubtSince !== 0 || !this.open.hasCapacity()) return false;
    return this.inFlight === undefined || now - this.inFlightSince < this.stallMs;
  }

  /** Call after effects of the slot were added to the open round. */
  readonly slotChanged = (owned: OwnedSlot): void => {
    owned.slot.changedIn = this.openRoundNumber;
    this.checkpoints?.markDirty(owned, this.sentSeq + 1);
    this.attached.slotChanged(owned);
  };

  /**
   * How long ago the slot's in-memory state was known to be current, in ms. Infinity while the
   * slot has uncommitted effects.
   */
  ageMs(owned: OwnedSlot, now: number): number {
    return this.term === undefined || owned.slot.changedIn > this.succeededRounds
      ? Infinity
      : now - this.term.sentAt;
  }

  // ---- doubt

  get isInDoubt(): boolean {
    return this.doubtSince !== 0;
  }

  /** How long the shard has been in doubt, in ms; 0 if it is not. */
  inDoubtMs(now: number): number {
    return this.doubtSince === 0 ? 0 : now - this.doubtSince;
  }

  beginDoubt(cause: ShardError): void {
    if (cause instanceof CommitTooLarge) {
      this.commitBytesMax = Math.min(this.commitBytesMax, cause.bytes / 2);
      this.shard.report.commitTooLarge(cause);
    }
    this.doubtCause = cause;
    if (this.doubtSince === 0) this.doubtSince = this.host.clock.now();
  }

  endDoubt(): void {
    this.doubtSince = 0;
  }

  // ---- round trips

  get isInFlight(): boolean {
    return this.inFlight !== undefined;
  }

  /** True when no round trip is running and no response waits for one. */
  get isQuiet(): boolean {
    return this.running === 0 && this.open.isEmpty();
  }

  /** Sends the open round when there is a reason to, and no other is in flight. */
  sendIfDue(): void {
    if (this.inFlight === undefined && this.term !== undefined && this.isDue()) this.send(this.term);
  }

  /** Fails responses that were due at or before `before`, if the round trip in flight has stalled. */
  failExpired(before: number, now: number): void {
    if (this.inFlight !== undefined && now - this.inFlightSince > this.stallMs) {
      this.host.delivery.fail(this.inFlight, CODES.shard_unavailable.wire, false, before, now);
      this.host.delivery.fail(this.open, CODES.shard_unavailable.wire, false, before, now);
    }
    if (this.inDoubtMs(now) > this.shard.limits.commitTimeoutMs)
      this.shard.report.commitFailed(this.doubtCause);
  }

  private isDue(): boolean {
    return (
      !this.open.isEmpty() ||
      this.attached.hasWatchStatesDue ||
      this.hasChanges() ||
      (!this.stopping && this.checkpoints!.isUrgent)
    );
  }

  /** A commit is due even without an effect. */
  private hasChanges(): boolean {
    const { handovers, moves } = this.shard;
    if (this.termRecordChanged || handovers.isDue || moves.isDue) return true;
    return (this.checkpoints?.isSlotWaiting ?? false) || (this.trail?.isBehind ?? false);
  }

  private send(term: Term): void {
    const round = this.open;
    this.sentRounds++;
    this.inFlightSince = this.host.clock.now();
    this.attached.writeWatchStates(round, this.inFlightSince);
    this.open = this.spare.pop() ?? new Round(this.trail);
    this.attached.notifications.round = this.open;
    this.inFlight = round;
    const { effects } = round;
    if (effects.count === 0 && !this.hasChanges() && !this.checkpoints!.isUrgent) {
      void this.run(round, async () => ((await term.confirm()) ? 'committed' : 'lost'));
      return;
    }
    const bytes = effects.at - effects.headroom;
    this.termRecordChanged = false;
    const seq = ++this.sentSeq;
    const trail = this.trail?.take(this.host.clock.wallMs(), this.inFlightSince);
    // Checkpoints advance by a chunk even if the limit is used up.
    const spareBytes = Math.max(1, this.commitBytesMax - bytes - (trail?.length ?? 0));
    const arrived: OwnedSlot[] = [];
    const changing = { left: this.inFlightLeaving, arrived };
    const changes = this.checkpoints!.plan(seq, bytes, spareBytes, this.inFlightSince, changing);
    if (trail !== undefined) changes.push({ put: trailKey(term.id, seq), value: trail, unwatched: true });
    this.freezer.announce(round, this.inFlightSince);
    void this.run(round, () =>
      term.commit({ buffer: effects.bytes, at: effects.headroom, end: effects.at, changes }),
    );
    // Any further effect on these slots goes into a later commit, which can succeed only if this one did.
    if (arrived.length > 0) this.shard.serve(arrived);
  }

  private async run(round: Round, trip: () => Promise<CommitEnd>): Promise<void> {
    const term = this.term!;
    this.running++;
    let end: CommitEnd = 'lostUnknown';
    try {
      end = await trip();
    } catch (error) {
      if (!(error instanceof TermAbandoned))
        this.shard.report.log('error', 'unexpected error during a commit', error);
    }
    this.running--;
    if (this.term === term && end === 'committed') {
      this.succeed(round, term);
      return;
    }
    if (this.term === term) {
      // Only this function knows whether the round certainly had no effect, so loseTerm must not fail it.
      this.inFlight = undefined;
      this.shard.loseTerm();
    }
    this.fail(round, end === 'lost');
    this.spare.push(round);
  }

  private succeed(round: Round, term: Term): void {
    const returnedAt = this.host.clock.now();
    const { sentAt } = term;
    this.succeededRounds = this.sentRounds;
    const left = this.inFlightLeaving;
    this.inFlightLeaving = [];
    if (left.length > 0) this.shard.gaveAway(left, term.keyRevision);
    this.host.counters.recordCommit(this.shard.index, returnedAt - this.inFlightSince, round.count);
    this.inFlight = undefined;
    this.shard.report.responded();
    // Move these slots first, because they are unavailable until then.
    const moving = left.flatMap((owned) => owned.moving ?? []);
    if (moving.length > 0) this.host.moveIn(moving);
    this.sendIfDue();
    this.host.delivery.succeed(round, { shard: this.shard.index, sentAt, returnedAt });
    for (const owned of left) this.host.forget(owned);
    round.reset();
    this.spare.push(round);
    this.shard.proceed(returnedAt);
  }

  /** Fails all responses of the round. `certain`: its entry is certainly not in the journal. */
  private fail(round: Round, certain: boolean): void {
    const now = this.host.clock.now();
    this.host.delivery.fail(round, CODES.shard_unavailable.wire, certain, now, now);
    round.reset();
  }
}
