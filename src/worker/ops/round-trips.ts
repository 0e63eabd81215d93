/**
 * The rounds of one worker on one shard.
 *
 *   open round ──send──► in flight ──succeeded──► its responses are sent
 *                            │                    (the next round is sent first)
 *                            └──the term is over──► its responses fail
 *
 * A round with effects is written as one commit. A round without effects needs only one read,
 * which proves that the term still existed after they were decided. While a commit has no reply
 * the shard is *in doubt*: nothing is decided until the term knows the outcome.
 *
 * A round is sent when somebody waits for it. One with only early releases lingers for a few ms, so that the next
 * acquire shares its commit instead of waiting for it to end.
 *
 * One round is in flight to a nearby shard, and several to a distant one (term/). They end in order. A
 * commit that hands slots over or changes the term's state travels alone: the worker needs its exact
 * revision, and no read may prolong a claim in a slot that has left.
 */
import type { TrailWriter } from '../../lock/journal/trail-writer.ts';
import { type DecidedEntry, copyDecided } from '../../lock/journal/undo.ts';
import { CODES } from '../../platform/errors.ts';
import { LIMITS, type TimeLimits } from '../../platform/limits.ts';
import { WorkState } from '../channel/work-state.ts';
import { trailKey } from '../../storage/slots/records.ts';
import { type Change, CommitTooLarge, type ShardError } from '../../storage/store.ts';
import type { BackgroundBudget } from '../shard/background-budget.ts';
import { ContractViolation } from '../shard/contract.ts';
import type { WorkerWith } from '../shard/dependencies.ts';
import type { Changing, Checkpoints } from '../term/checkpoints/checkpoints.ts';
import type { OwnedSlot } from '../term/owned-slot.ts';
import { Pace } from '../term/pace.ts';
import { Pipeline, type PipelineOwner, type Trip } from '../term/pipeline.ts';
import type { ShardWith } from '../term/shard-with.ts';
import { type CommitEnd, type EntryBytes, type Term, TermAbandoned } from '../term/term.ts';
import type { AttachedClients } from './attached-clients.ts';
import type { Delivery, Effects } from './delivery.ts';
import { Round } from './responses/round.ts';
import { RoundSpacing } from './round-spacing.ts';
import type { SlotRegistry } from './slots/slot-registry.ts';

interface Shard extends ShardWith<'index' | 'report' | 'serve' | 'loseTerm'> {
  readonly limits: TimeLimits;
  readonly attached: AttachedClients;
  readonly space: { readonly commitSpacingMs: number };
  readonly trail: TrailWriter | undefined;
  /** The commit at `revision` gave these slots to other terms. */
  gaveAway(slots: readonly OwnedSlot[], revision: number): void;
  /** Decides waiting ops and sends what is due. */
  proceed(now: number): void;
}

interface Host extends WorkerWith<'clock' | 'counters' | 'workers'> {
  readonly delivery: Delivery;
  readonly budget: Pick<BackgroundBudget, 'spend'>;
  readonly slots: Pick<SlotRegistry, 'forget'>;
}

/** Takes slots out of service while a commit is planned. */
interface Freezer {
  readonly isDue: boolean;
  announce(round: Round, now: number): void;
}

/** The last entry that is known to be committed, and the later ones, whose effects are in memory too. */
export interface JournalEnd {
  readonly confirmedSeq: number;
  readonly decided: readonly DecidedEntry[];
}

interface SentRound extends Trip {
  readonly term: Term;
  readonly round: Round;
  readonly number: number;
  /** Slots that its commit gives to other terms. */
  readonly left: readonly OwnedSlot[];
}

/** Rounds can be sent. */
interface InTerm {
  readonly name: 'in term';
  readonly term: Term;
  readonly pipeline: Pipeline<SentRound>;
  readonly checkpoints: Checkpoints;
}

/** The weight of the latest round in `usualResponses`. */
const LATEST_WEIGHT = 1 / 16;

/** Nothing is sent, but the round trips of the last term may still be running. */
const BETWEEN_TERMS = { name: 'between terms' } as const;

/** A commit has failed, and its outcome is not known yet. */
interface Doubt {
  /** Monotonic ms. */
  readonly since: number;
  /** The latest failure. */
  readonly cause: ShardError;
}

export class RoundTrips implements PipelineOwner<SentRound> {
  private readonly shard: Shard;
  private readonly host: Host;
  private readonly attached: AttachedClients;
  private readonly freezer: Freezer;
  private readonly trail: TrailWriter | undefined;
  private readonly stallMs: number;
  private readonly spare: Round[];
  private open: Round;
  /** The rounds of this term that were sent and have not succeeded, and the seq of the last entry before them. */
  private unconfirmed: Round[] = [];
  private confirmedSeq = 0;
  private readonly pace = new Pace();
  private readonly spacing: RoundSpacing;
  /** It counts from when the round with the number `lingeringRound` began to linger. */
  private readonly linger: RoundSpacing;
  private lingeringRound = 0;
  /** A moving average of the responses per round that was sent. */
  private usualResponses = 0;
  private readonly crowdedAbove: number;
  private phase: InTerm | typeof BETWEEN_TERMS = BETWEEN_TERMS;
  /** Round trips that have not ended, including those of earlier terms. */
  private running = 0;
  /** The number of rounds sent, and the number of the last round that succeeded. */
  private sentRounds = 0;
  private succeededRounds = 0;
  /** Seq of the last journal entry that was sent. */
  private sentSeq = 0;
  private doubt: Doubt | undefined;
  /** Both are lowered when the shard rejects a commit for its size. */
  private commitBytesMax: number = LIMITS.commitBytesMax;
  private entryBytesMax: number = LIMITS.entryBytesMax;
  private termRecordChanged = false;
  private stopping = false;

  constructor(shard: Shard, host: Host, freezer: Freezer) {
    const { attached, trail } = shard;
    this.shard = shard;
    this.host = host;
    this.attached = attached;
    this.freezer = freezer;
    this.trail = trail;
    this.stallMs = shard.limits.stallMs;
    this.spacing = new RoundSpacing(host.clock, () => this.sendIfDue());
    this.linger = new RoundSpacing(host.clock, () => this.sendIfDue());
    this.crowdedAbove = LIMITS.earlyRoundResponsesMax / host.workers;
    this.spare = [new Round(trail), new Round(trail)];
    this.open = attached.notifications.round;
  }

  // ---- the term

  get currentTerm(): Term | undefined {
    return this.phase.name === 'in term' ? this.phase.term : undefined;
  }

  begin(term: Term, checkpoints: Checkpoints): void {
    const pipeline = new Pipeline<SentRound>(term, this.host.clock, this.pace, this);
    this.phase = { name: 'in term', term, pipeline, checkpoints };
    this.sentSeq = 0;
    this.unconfirmed = [];
    this.confirmedSeq = 0;
    this.doubt = undefined;
  }

  /** Call this before `end`. */
  journalEnd(): JournalEnd {
    const decided = [...this.unconfirmed, this.open].map(({ effects }) => copyDecided(effects));
    return { confirmedSeq: this.confirmedSeq, decided };
  }

  /**
   * Ends the term. The responses in flight fail with an unknown outcome, and those of the open
   * round are rejected. A round in flight is reused only after its round trip has ended, because
   * the store still reads its bytes.
   */
  end(): void {
    const { term, pipeline } = this.phase.name === 'in term' ? this.phase : {};
    this.phase = BETWEEN_TERMS;
    this.termRecordChanged = false;
    this.doubt = undefined;
    term?.abandon();
    this.trail?.reset();
    const now = this.host.clock.now();
    for (const { round } of pipeline?.trips ?? [])
      this.host.delivery.fail(round, CODES.shard_unavailable.wire, 'maybe committed', now, now);
    this.fail(this.open, 'not committed');
  }

  /** Makes the next commit due, since the term's record is written with each commit. */
  commitTermRecord(): void {
    this.termRecordChanged = this.phase.name === 'in term';
  }

  /** From now on no commit is made for checkpoints alone, and no round lingers. */
  drain(): void {
    this.stopping = true;
    if (this.open.earlyReleases > 0) this.sendIfDue();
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
    if (this.isInDoubt || !this.open.hasCapacity()) return false;
    return this.inFlightMs(now) < this.stallMs;
  }

  /**
   * Whether the shard's last read or commit has failed, or a read is overdue. An idle worker has no round in flight, so
   * `acceptsOps` can't see its outage.
   */
  isShardInTrouble(now: number): boolean {
    const { report } = this.shard;
    return report.isFailing || report.readingMs(now) >= this.stallMs;
  }

  /** Whether so many ops share a round that the process is short of CPU time, rather than waiting for the store. */
  get isCrowded(): boolean {
    return this.usualResponses > this.crowdedAbove || this.open.count > 2 * this.crowdedAbove;
  }

  /** Call after effects of the slot were added to the open round. */
  readonly slotChanged = (owned: OwnedSlot): void => {
    owned.slot.changedIn = this.openRoundNumber;
    if (this.phase.name === 'in term') this.phase.checkpoints.markDirty(owned, this.sentSeq + 1);
    this.attached.slotChanged(owned);
  };

  /**
   * How long ago the slot's in-memory state was known to be current, in ms. Infinity while the
   * slot has uncommitted effects.
   */
  ageMs(owned: OwnedSlot, now: number): number {
    const term = this.currentTerm;
    return term === undefined || owned.slot.changedIn > this.succeededRounds ? Infinity : now - term.sentAt;
  }

  // ---- doubt

  get isInDoubt(): boolean {
    return this.doubt !== undefined;
  }

  /** How long the shard has been in doubt, in ms; 0 if it is not. */
  inDoubtMs(now: number): number {
    return this.doubt === undefined ? 0 : now - this.doubt.since;
  }

  beginDoubt(cause: ShardError): void {
    if (cause instanceof CommitTooLarge) {
      this.commitBytesMax = Math.min(this.commitBytesMax, cause.bytes >> 1);
      this.entryBytesMax = Math.max(LIMITS.commitPartBytesMin, this.commitBytesMax >> 1);
      this.open.limitEntry(this.entryBytesMax);
    }
    this.doubt = { since: this.doubt?.since ?? this.host.clock.now(), cause };
  }

  endDoubt(): void {
    this.doubt = undefined;
  }

  // ---- round trips

  get isInFlight(): boolean {
    return this.oldestInFlight !== undefined;
  }

  private get oldestInFlight(): SentRound | undefined {
    return this.phase.name === 'in term' ? this.phase.pipeline.oldest : undefined;
  }

  /** For how long the oldest round has been in flight; 0 if there is none. */
  inFlightMs(now: number): number {
    const oldest = this.oldestInFlight;
    return oldest === undefined ? 0 : now - oldest.sentAt;
  }

  workState(now: number): number {
    const silentMs = Math.max(this.inFlightMs(now), this.inDoubtMs(now));
    if (silentMs >= LIMITS.outageAfterMs) return WorkState.down;
    return silentMs >= this.stallMs ? WorkState.stalled : WorkState.working;
  }

  /** True when no round trip is running and no response waits for one. */
  get isQuiet(): boolean {
    return this.running === 0 && this.open.isEmpty();
  }

  /** Sends the open round when there is a reason to, and the pipeline has room for it. */
  sendIfDue(): void {
    const { phase } = this;
    if (phase.name === 'between terms') return;
    const { pipeline, checkpoints } = phase;
    const { violation } = checkpoints.contract;
    if (violation !== undefined) this.shard.loseTerm(violation);
    else if (pipeline.oldest === undefined) {
      if (this.isDue(checkpoints)) this.sendIfSpaced(phase);
    } else if (!this.isInDoubt) {
      pipeline.resendStale();
      if (this.isOpenRoundDue() && pipeline.mayFollow() && !this.hasChanges(checkpoints))
        this.sendIfSpaced(phase);
    }
  }

  /** Fails responses that were due at or before `before`, if the oldest round trip has stalled. */
  failExpired(before: number, now: number): void {
    // Not the longer limit of a shard over several regions: the front and the peers don't wait that long.
    if (this.phase.name === 'in term' && this.inFlightMs(now) > LIMITS.stallMs) {
      for (const { round } of this.phase.pipeline.trips)
        this.host.delivery.fail(round, CODES.shard_unavailable.wire, 'maybe committed', before, now);
      this.host.delivery.fail(this.open, CODES.shard_unavailable.wire, 'maybe committed', before, now);
    }
    if (this.inDoubtMs(now) > this.shard.limits.commitTimeoutMs)
      this.shard.report.commitFailed(this.doubt?.cause);
  }

  private isDue(checkpoints: Checkpoints): boolean {
    return (
      this.isOpenRoundDue() ||
      this.attached.hasWatchStatesDue ||
      this.hasChanges(checkpoints) ||
      (!this.stopping && checkpoints.isUrgent(this.host.clock.now()))
    );
  }

  /** If the round only lingers, a timer calls `sendIfDue` again. */
  private isOpenRoundDue(): boolean {
    const { open, linger } = this;
    if (open.earlyReleases === 0) return !open.isEmpty();
    const isAwaited = open.count > open.earlyReleases || this.attached.hasWatchStatesDue;
    if (isAwaited || this.stopping || !open.hasCapacity()) return true;
    if (this.lingeringRound !== this.openRoundNumber) {
      this.lingeringRound = this.openRoundNumber;
      linger.since = this.host.clock.now();
    }
    return linger.isOver(LIMITS.earlyLingerMs);
  }

  /** A commit is due even without an effect. */
  private hasChanges(checkpoints: Checkpoints): boolean {
    if (this.termRecordChanged || this.freezer.isDue) return true;
    return checkpoints.isSlotWaiting || (this.trail?.isBehind ?? false);
  }

  private sendIfSpaced(phase: InTerm): void {
    if (this.stopping || this.spacing.isOver(this.shard.space.commitSpacingMs)) this.send(phase);
  }

  private send(phase: InTerm): void {
    const { term, pipeline, checkpoints } = phase;
    const round = this.open;
    const number = ++this.sentRounds;
    const sentAt = this.host.clock.now();
    this.spacing.since = sentAt;
    this.usualResponses += (round.count - this.usualResponses) * LATEST_WEIGHT;
    this.attached.writeWatchStates(round, sentAt);
    this.open = this.spare.pop() ?? new Round(this.trail);
    this.open.limitEntry(this.entryBytesMax);
    this.attached.notifications.round = this.open;
    const hasChanges = this.hasChanges(checkpoints);
    const allowsFollowers = !hasChanges && this.pace.depth > 1 && term.canSendEarly;
    const left: OwnedSlot[] = [];
    const changing: Changing = { left, arrived: [] };
    const isRead = round.effects.count === 0 && !hasChanges && !checkpoints.isUrgent(sentAt);
    const entry = isRead ? undefined : this.planCommit(phase, round, sentAt, changing, allowsFollowers);
    const sent = { term, round, number, left, entry, seq: this.sentSeq, sentAt, allowsFollowers };
    const { violation } = checkpoints.contract;
    this.running++;
    this.unconfirmed.push(round);
    if (violation !== undefined) return this.ended(sent, 'lost', violation);
    pipeline.send(sent);
    // Any further effect on these slots goes into a later commit, which can succeed only if this one did.
    if (changing.arrived.length > 0) this.shard.serve(changing.arrived);
  }

  private planCommit(
    { term, checkpoints }: InTerm,
    round: Round,
    now: number,
    changing: Changing,
    allowsFollowers: boolean,
  ): EntryBytes {
    const { effects } = round;
    if (effects.count > 0) effects.stamp(this.host.clock.wallMs());
    const bytes = effects.at - effects.start;
    this.termRecordChanged = false;
    const seq = ++this.sentSeq;
    const taken = this.trail?.take(this.host.clock.wallMs(), now);
    // The trail writer reuses these bytes once the next commit has been sent.
    const trail = taken !== undefined && allowsFollowers ? new Uint8Array(taken) : taken;
    // Checkpoints advance by a chunk even if the limit is used up.
    const spareBytes = Math.max(1, this.commitBytesMax - bytes - (trail?.length ?? 0));
    const plan = (): Change[] => {
      const planned = checkpoints.plan(seq, bytes, spareBytes, now, changing);
      this.freezer.announce(round, now);
      return planned;
    };
    const changes = this.freezer.isDue ? this.host.budget.spend(plan) : plan();
    if (trail !== undefined) changes.push({ put: trailKey(term.id, seq), value: trail, unwatched: true });
    return { buffer: effects.bytes, at: effects.start, end: effects.at, changes };
  }

  resent(): void {
    this.host.counters.countResent(this.shard.index);
  }

  ended(sent: SentRound, end: CommitEnd | undefined, error?: unknown): void {
    const violation = end === 'committed' && this.currentTerm === sent.term ? this.checkOrder(sent) : error;
    if (violation instanceof ContractViolation && this.currentTerm === sent.term)
      this.shard.loseTerm(violation);
    else if (end === undefined && !(error instanceof TermAbandoned))
      this.shard.report.log('error', 'unexpected error during a commit', error);
    this.running--;
    if (this.currentTerm === sent.term && end === 'committed') {
      this.succeed(sent);
      return;
    }
    // The round has left the pipeline, so it fails only below, where it may be certain that it had no effect.
    if (this.currentTerm === sent.term) this.shard.loseTerm();
    this.fail(sent.round, end === 'lost' ? 'not committed' : 'maybe committed');
    this.spare.push(sent.round);
  }

  /** A round ends after its predecessor, and its entry is the next in the journal. */
  private checkOrder({ term, round, entry, seq }: SentRound): ContractViolation | undefined {
    const isNext = round === this.unconfirmed[0] && seq === this.confirmedSeq + (entry === undefined ? 0 : 1);
    if (isNext && seq === term.seq) return undefined;
    return new ContractViolation(
      `a round does not follow its predecessor: it ends with entry ${seq} after entry ${this.confirmedSeq}, ` +
        `and the journal of term ${term.id} ends with entry ${term.seq}`,
    );
  }

  private succeed(sent: SentRound): void {
    const { term, round, left } = sent;
    const returnedAt = this.host.clock.now();
    const { sentAt } = term;
    this.succeededRounds = sent.number;
    round.isConfirmed = true;
    this.unconfirmed.shift();
    this.confirmedSeq = sent.seq;
    this.host.counters.recordCommit(this.shard.index, returnedAt - sent.sentAt, round.count);
    this.pace.record(returnedAt - sent.sentAt, returnedAt);
    this.shard.report.responded();
    // This comes first, because slots that move to another shard are unavailable until then.
    if (left.length > 0) this.host.budget.spend(() => this.shard.gaveAway(left, term.keyRevision));
    this.sendIfDue();
    this.host.delivery.succeed(round, { shard: this.shard.index, sentAt, returnedAt });
    for (const owned of left) this.host.budget.spend(() => this.host.slots.forget(owned));
    round.reset();
    this.spare.push(round);
    this.shard.proceed(returnedAt);
  }

  /** Fails all responses of the round. */
  private fail(round: Round, effects: Effects): void {
    const now = this.host.clock.now();
    this.host.delivery.fail(round, CODES.shard_unavailable.wire, effects, now, now);
    round.reset();
  }
}
