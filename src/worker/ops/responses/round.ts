/**
 * A round: the effects and responses that share one round trip to the shard. While
 * rounds are in flight, the worker fills the next.
 *
 * A response is encoded when its op is decided, in the format of
 * protocol/binary/response.ts. Its times are filled in when it is sent (delivery.ts). What
 * delivery needs for that is in a flat list with one 64-byte ticket per response, so no
 * object is allocated per response.
 */
import { LIMITS } from '../../../platform/limits.ts';
import { TimeoutTally } from '../../../platform/metrics/timeout-tally.ts';
import { EFFECT_BYTES_MAX, EffectWriter } from '../../../lock/journal/effects.ts';
import { TIME_BYTES } from '../../../lock/journal/shared-values.ts';
import type { TrailWriter } from '../../../lock/journal/trail-writer.ts';
import type { SessionDeadline } from '../../../lock/session-state/session-deadlines.ts';
import type { Kind, Op } from '../../../platform/op.ts';
import { ResponseBytes } from '../../../protocol/binary/response.ts';
import { widen } from '../../../protocol/bytes.ts';
import { COMMIT_HEADROOM } from '../../../storage/store.ts';

/** What delivery needs to know about a response. */
export const ResponseFlag = {
  /** A grant or renewal: the TTL of the claim starts when this round has succeeded. */
  startsTtl: 1,
  /** The response promises a claim, so it is not sent after that promise has ended. */
  promisesClaim: 2,
  /** The response says how long a claim lasts. The time is filled in from the claim's row. */
  hasTimes: 4,
  /** The op may have taken effect: if the round trip fails, the outcome is unknown. */
  hasEffect: 8,
  /** The response has been sent already, because its timeout had passed. */
  sent: 16,
  /** The server made the token, and the response has it in its token section. */
  hasToken: 32,
  /**
   * An event or interim response: sent only if the round succeeds, and not counted.
   * If the round fails it is dropped, since the request gets a final response.
   */
  isEvent: 64,
  /** The response has a claim section without promising a claim: `waitedMs` is filled in as well. */
  hasWaitedMs: 128,
  /** Delivery has written an error in place of the response; START and END refer to that error. */
  replaced: 256,
} as const;

/** The recipient of a response that belongs to no op of this round: a waiter, a watcher or a listener. */
export interface Recipient {
  readonly connection: number;
  readonly id: number;
  readonly kind: Kind;
  readonly slot: number;
  /** When its request was received, and since when it has waited for this response (monotonic ms). */
  readonly receivedAt: number;
  readonly since: number;
}

/** The `expiresInMs` of one of several holders of a lock, to be filled in. */
export interface HolderTime {
  /** Its offset in `responses`. */
  readonly at: number;
  readonly slot: number;
  readonly row: number;
  readonly fencingToken: number;
}

/** A row whose TTL starts with this round although no response is about it, such as a session's stub. */
export interface TtlStart {
  readonly slot: number;
  readonly row: number;
  readonly fencingToken: number;
  readonly ttlMs: number;
}

/** Indexes of a ticket's fields, relative to the ticket, in `Round.words` and `Round.doubles`. */
export const TicketField = {
  // words
  CONNECTION: 0,
  /** The offsets in `responses` where the response begins and ends. */
  START: 1,
  END: 2,
  /** ResponseFlag in the low half, then the op's kind and the error code, one byte each. */
  STATE: 3,
  SLOT: 4,
  ROW: 5,
  TTL: 6,
  /** The offset in `responses` of the row's `expiresInMs`. */
  EXPIRES_AT: 7,
  TICKET_WORDS: 16,
  // doubles
  RECEIVED_AT: 4,
  /** When the request timeout starts. Later than RECEIVED_AT for the end of a wait; Infinity: never. */
  SINCE: 5,
  FENCING_TOKEN: 6,
  /** The claim's `promisedUntil` when the op was decided; 0: it had none yet. */
  PROMISED: 7,
  TICKET_DOUBLES: 8,
} as const;

const { CONNECTION, START, END, STATE, SLOT, ROW, TTL, EXPIRES_AT, TICKET_WORDS } = TicketField;
const { RECEIVED_AT, SINCE, FENCING_TOKEN, PROMISED, TICKET_DOUBLES } = TicketField;
/** Space for the store's header, and for `EffectWriter.stamp`. */
const HEADROOM = COMMIT_HEADROOM + TIME_BYTES;
const FIRST_CAPACITY = 1_024;

export class Round {
  readonly effects: EffectWriter;
  readonly responses = new ResponseBytes();
  count = 0;
  /** Number of responses that have not been sent. */
  waiting = 0;
  /** How many of the `count` responses confirm an early release. Nobody waits for those. */
  earlyReleases = 0;
  /** Its round trip has succeeded, so its responses may be sent as decided. */
  isConfirmed = false;

  /** Two views of the tickets. */
  words = new Int32Array(TICKET_WORDS * FIRST_CAPACITY);
  doubles = new Float64Array(this.words.buffer);
  /** More times to fill in, of locks with several holders. */
  readonly holderTimes: HolderTime[] = [];
  readonly ttlStarts: TtlStart[] = [];
  readonly renewedDeadlines: SessionDeadline[] = [];
  /** When each of these sessions lost claims. If the round fails, the next term restarts their TTLs instead. */
  readonly lostSessions = new Map<string, number>();
  /** They count only if the round succeeds. */
  readonly timeouts = new TimeoutTally();
  private entryBytesMax: number;

  /** @param trail also receives the effects; undefined: there is no audit trail */
  constructor(trail?: TrailWriter) {
    this.entryBytesMax = Math.min(LIMITS.entryBytesMax, trail ? LIMITS.auditedEntryBytesMax : Infinity);
    this.effects = new EffectWriter(HEADROOM + this.entryBytesMax, HEADROOM, trail);
  }

  /** From now on the round accepts no op that could make its entry larger than this. */
  limitEntry(bytes: number): void {
    this.entryBytesMax = Math.min(this.entryBytesMax, bytes);
  }

  /** True when the round can take whatever one more op may add. */
  hasCapacity(): boolean {
    return (
      this.effects.at + EFFECT_BYTES_MAX <= HEADROOM + this.entryBytesMax &&
      this.count < LIMITS.roundResponsesMax &&
      this.responses.length < LIMITS.roundResponseBytesMax &&
      (this.effects.trail === undefined || this.effects.trail.hasCapacity)
    );
  }

  /**
   * True when less than `share` of the round is used, and one more op fits. For work that must
   * leave space for requests.
   */
  isBelow(share: number): boolean {
    const { effects } = this;
    return (
      effects.bytesLeft() >= EFFECT_BYTES_MAX &&
      effects.at - effects.headroom < share * Math.min(this.entryBytesMax, LIMITS.backgroundEntryBytes) &&
      this.count < share * LIMITS.roundResponsesMax &&
      this.responses.length < share * LIMITS.roundResponseBytesMax
    );
  }

  /** A round whose responses have all timed out is not empty: its round trip starts the TTLs of its renewals. */
  isEmpty(): boolean {
    return this.count === 0 && this.effects.count === 0;
  }

  /** Adds a ticket for the response to `op`, which was just written at `start`. Returns its index. */
  add(op: Op, code: number, flags: number, start: number): number {
    const i = this.push(op.connection, op.kind, op.slot, code, flags, start);
    this.setTimes(i, op.receivedAt, flags & ResponseFlag.isEvent ? Infinity : op.receivedAt);
    return i;
  }

  /** Like `add`, for a response that belongs to no op of this round. */
  addFor(to: Recipient, code: number, flags: number, start: number): number {
    const i = this.push(to.connection, to.kind, to.slot, code, flags, start);
    this.setTimes(i, to.receivedAt, to.since);
    return i;
  }

  /** Like `add`, from single values. The caller must also call `setTimes`. */
  push(connection: number, kind: number, slot: number, code: number, flags: number, start: number): number {
    const i = this.count++;
    const at = i * TICKET_WORDS;
    if (at === this.words.length) this.grow();
    const { words } = this;
    this.waiting++;
    words[at + CONNECTION] = connection;
    words[at + START] = start;
    words[at + END] = this.responses.length;
    words[at + STATE] = flags | (kind << 16) | (code << 24);
    words[at + SLOT] = slot;
    return i;
  }

  setTimes(i: number, receivedAt: number, since: number): void {
    this.doubles[i * TICKET_DOUBLES + RECEIVED_AT] = receivedAt;
    this.doubles[i * TICKET_DOUBLES + SINCE] = since;
  }

  /** Response `i` reports the time left of this row, at the offset `expiresAt`. */
  setRow(i: number, row: number, fencingToken: number, expiresAt: number): void {
    this.words[i * TICKET_WORDS + ROW] = row;
    this.words[i * TICKET_WORDS + EXPIRES_AT] = expiresAt;
    this.doubles[i * TICKET_DOUBLES + FENCING_TOKEN] = fencingToken;
  }

  /** Response `i` promises this claim to its holder. */
  setClaim(i: number, row: number, fencingToken: number, ttlMs: number, promisedUntil: number): void {
    this.words[i * TICKET_WORDS + ROW] = row;
    this.words[i * TICKET_WORDS + TTL] = ttlMs;
    this.doubles[i * TICKET_DOUBLES + FENCING_TOKEN] = fencingToken;
    this.doubles[i * TICKET_DOUBLES + PROMISED] = promisedUntil;
  }

  reset(): void {
    this.holderTimes.length = 0;
    this.ttlStarts.length = 0;
    this.renewedDeadlines.length = 0;
    if (this.lostSessions.size > 0) this.lostSessions.clear();
    this.timeouts.clear();
    this.effects.reset();
    this.responses.reset();
    this.count = 0;
    this.waiting = 0;
    this.earlyReleases = 0;
    this.isConfirmed = false;
  }

  private grow(): void {
    this.words = widen(this.words, new Int32Array(2 * this.words.length));
    this.doubles = new Float64Array(this.words.buffer);
  }
}
