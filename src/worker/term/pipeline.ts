/**
 * The round trips of one term that are in flight. They end in the order in which they were sent.
 *
 *   sent early ──its predecessors have ended──► oldest ──the term knows its outcome──► ended
 *     ▲    │                                      ▲
 *     │    └─ the oldest has failed ─► stale      └─ sent while no other is in flight
 *     └────────── sent again, in order ──┘
 *
 * A commit that is sent early succeeds only directly after its predecessor, so the journal has no gap in
 * whatever order the shard handles them. If it overtakes its predecessor it fails, and so do those behind
 * it. Only the oldest round trip is retried and resolved (worker/term/term.ts), so there is no new way
 * to decide an outcome. spec/commits.qnt models this.
 */
import type { Clock, Timer } from '../../platform/clock.ts';
import type { CommitEnd, EarlyReply, EntryBytes, Term } from './term.ts';
import type { Pace } from './pace.ts';

export interface Trip {
  /** Undefined for a read of the term key. */
  readonly entry: EntryBytes | undefined;
  /** The seq of the entry. */
  readonly seq: number;
  /** A time just before the first attempt (monotonic ms). */
  readonly sentAt: number;
  /** False if nothing may be sent until this round trip has ended. */
  readonly allowsFollowers: boolean;
}

export interface PipelineOwner<T extends Trip> {
  /** The store no longer reads the bytes of the trip. Without an end, the term has thrown `error`. */
  ended(trip: T, end: CommitEnd | undefined, error?: unknown): void;
  /** An early attempt has failed. */
  resent(): void;
  /** The pipeline may be ready for the next round trip. */
  sendIfDue(): void;
}

interface Flight<T> {
  readonly trip: T;
  /** The latest early attempt, and its reply once that has come. */
  attempt: Promise<EarlyReply> | undefined;
  reply: EarlyReply | undefined;
  /** An earlier round trip has failed, so this one has probably failed too. */
  isStale: boolean;
}

export class Pipeline<T extends Trip> {
  private readonly term: Term;
  private readonly clock: Clock;
  private readonly pace: Pace;
  private readonly owner: PipelineOwner<T>;
  private readonly flights: Flight<T>[] = [];
  private lastSentAt = 0;
  private timer: Timer | undefined;

  constructor(term: Term, clock: Clock, pace: Pace, owner: PipelineOwner<T>) {
    this.term = term;
    this.clock = clock;
    this.pace = pace;
    this.owner = owner;
    pace.termBegun(term.roundTripMs);
  }

  get oldest(): T | undefined {
    return this.flights.length === 0 ? undefined : this.flights[0].trip;
  }

  /** The round trips in flight, oldest first. */
  get trips(): T[] {
    return this.flights.map(({ trip }) => trip);
  }

  /** Whether a round trip may be sent behind those in flight. If it is only too soon, the owner is told when. */
  mayFollow(): boolean {
    const { flights } = this;
    if (flights.length >= this.pace.depth || !flights[flights.length - 1].trip.allowsFollowers) return false;
    // Behind a stale commit, a new one would fail as well, and so would all later ones.
    return !flights.some((flight) => flight.isStale) && this.maySendNow();
  }

  send(trip: T): void {
    const flight: Flight<T> = { trip, attempt: undefined, reply: undefined, isStale: false };
    this.flights.push(flight);
    this.lastSentAt = trip.sentAt;
    if (this.flights.length === 1) void this.finish(flight);
    else this.sendEarly(flight);
  }

  /** Sends the stale round trips again that have failed, in order and with the usual spacing. */
  resendStale(): void {
    for (const flight of this.flights) {
      if (!flight.isStale) continue;
      if (flight.reply === undefined || flight === this.flights[0]) return;
      if (!flight.reply.succeeded) {
        if (!this.maySendNow()) return;
        this.owner.resent();
        this.lastSentAt = this.clock.now();
        this.sendEarly(flight);
      }
      flight.isStale = false;
    }
  }

  private maySendNow(): boolean {
    if (!this.term.canSendEarly) return false;
    const waitMs = this.lastSentAt + this.pace.spacingMs - this.clock.now();
    if (waitMs <= 0) return true;
    this.timer ??= this.clock.after(Math.ceil(waitMs), () => {
      this.timer = undefined;
      this.owner.sendIfDue();
    });
    return false;
  }

  private sendEarly(flight: Flight<T>): void {
    const { entry, seq, sentAt } = flight.trip;
    const attempt = entry ? this.term.commitEarly(entry, seq, sentAt) : this.term.confirmEarly(sentAt);
    flight.reply = undefined;
    flight.attempt = attempt.then((reply) => {
      flight.reply = reply;
      if (flight.isStale) this.owner.sendIfDue();
      return reply;
    });
  }

  /** Brings the oldest round trip to its end, and then goes on with the next one. */
  private async finish(flight: Flight<T>): Promise<void> {
    let end: CommitEnd | undefined;
    let error: unknown;
    try {
      end = await this.resolve(flight, flight.attempt && (await flight.attempt));
    } catch (thrown) {
      error = thrown;
    }
    this.flights.shift();
    const next = this.flights.at(0);
    this.owner.ended(flight.trip, end, error);
    if (next !== undefined) void this.finish(next);
  }

  private resolve(oldest: Flight<T>, early: EarlyReply | undefined): Promise<CommitEnd> {
    const { entry } = oldest.trip;
    const ending = entry ? this.term.commit(entry, early) : this.confirm(early);
    const hasFailed = early?.succeeded === false;
    if (hasFailed) for (const flight of this.flights) flight.isStale = true;
    oldest.isStale = false;
    if (hasFailed) {
      this.lastSentAt = this.clock.now();
      this.owner.resent();
      this.owner.sendIfDue();
    }
    return ending;
  }

  private async confirm(early: EarlyReply | undefined): Promise<CommitEnd> {
    return (await this.term.confirm(early)) ? 'committed' : 'lost';
  }
}
