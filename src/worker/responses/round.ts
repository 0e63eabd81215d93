/**
 * A round: the effects and answers that leave with one round trip to the shard.
 * While one round is in flight, the worker fills the next one.
 *
 * An answer is encoded when it is decided, in the binary form of
 * `protocol/binary/response.ts`. Its times are filled in when it leaves (`delivery.ts`).
 * What delivery needs for that is kept in one typed array per field, so that no
 * object is made for an answer.
 */
import { LIMITS } from '../../platform/limits.ts';
import { EFFECT_BYTES_MAX, EffectWriter } from '../../lock/journal/effects.ts';
import type { TrailWriter } from '../../lock/journal/trail-writer.ts';
import type { Kind, Op } from '../../platform/op.ts';
import { ResponseBytes } from '../../protocol/binary/response.ts';
import { widen } from '../../protocol/bytes.ts';
import { COMMIT_HEADROOM } from '../../storage/store.ts';

/** What delivery has to know about an answer. */
export const ResponseFlag = {
  /** A grant or renewal: the TTL of the claim starts when this round has succeeded. */
  startsTtl: 1,
  /** The answer promises a claim, so it is not sent after that promise has ended. */
  promisesClaim: 2,
  /** The answer says how long a claim lasts. The time is filled in from the claim's row. */
  hasTimes: 4,
  /** The op may have taken effect: if the round trip fails, the outcome is unknown. */
  hasEffect: 8,
  /** The answer has been sent already, because its timeout had passed. */
  sent: 16,
  /** The server made the token, and the answer has it in its token section. */
  hasToken: 32,
  /**
   * An event or interim answer: sent only if the round succeeds, and not counted.
   * If the round fails it is dropped, since the request gets a final answer.
   */
  isEvent: 64,
  /** The answer has a claim section without promising a claim: `waitedMs` is filled in as well. */
  hasWaitedMs: 128,
} as const;

/** Who gets an answer that belongs to no op of this round: a waiter, a watcher or a listener. */
export interface Recipient {
  readonly connection: number;
  readonly id: number;
  readonly kind: Kind;
  readonly slot: number;
  /** When its request was received, and since when it has waited for this answer (monotonic ms). */
  readonly receivedAt: number;
  readonly since: number;
}

/** The `expiresInMs` of one of several holders of a lock, to be filled in. */
export interface HolderTime {
  /** Its offset in `answers`. */
  readonly at: number;
  readonly slot: number;
  readonly row: number;
  readonly fencingToken: number;
}

/** A row whose TTL starts with this round although no answer is about it, such as a session's stub. */
export interface TtlStart {
  readonly slot: number;
  readonly row: number;
  readonly fencingToken: number;
  readonly ttlMs: number;
}

const FIRST_CAPACITY = 1_024;

export class Round {
  readonly effects: EffectWriter;
  readonly responses = new ResponseBytes();
  count = 0;
  /** Number of answers that have not been sent. */
  waiting = 0;

  connection = new Uint32Array(FIRST_CAPACITY);
  id = new Uint32Array(FIRST_CAPACITY);
  /** Offsets in `answers` where each answer begins and ends. */
  start = new Uint32Array(FIRST_CAPACITY);
  end = new Uint32Array(FIRST_CAPACITY);
  kind = new Uint8Array(FIRST_CAPACITY);
  code = new Uint8Array(FIRST_CAPACITY);
  flags = new Uint8Array(FIRST_CAPACITY);
  receivedAt = new Float64Array(FIRST_CAPACITY);
  /** When the request timeout begins to count; later than receivedAt if the answer was decided long after. Infinity: never. */
  since = new Float64Array(FIRST_CAPACITY);
  slot = new Uint16Array(FIRST_CAPACITY);
  row = new Uint32Array(FIRST_CAPACITY);
  fencingToken = new Float64Array(FIRST_CAPACITY);
  ttlMs = new Uint32Array(FIRST_CAPACITY);
  /** Until when the claim was promised when the answer was decided; 0: it was not yet. */
  promisedUntil = new Float64Array(FIRST_CAPACITY);
  /** Offset in `answers` of the `expiresInMs` of the row. */
  expiresAt = new Uint32Array(FIRST_CAPACITY);
  /** More times to fill in, of locks with several holders. */
  readonly holderTimes: HolderTime[] = [];
  readonly ttlStarts: TtlStart[] = [];

  /** @param trail gets the effects as well; undefined: there is no audit trail */
  constructor(trail?: TrailWriter) {
    this.effects = new EffectWriter(COMMIT_HEADROOM + LIMITS.entryBytesMax, COMMIT_HEADROOM, trail);
  }

  /** True when the round can take whatever one more op may add. */
  hasCapacity(): boolean {
    return (
      this.effects.room() >= EFFECT_BYTES_MAX &&
      this.count < LIMITS.roundResponsesMax &&
      this.responses.length < LIMITS.roundResponseBytesMax
    );
  }

  /** True when less than `share` of the round is used, and one more op fits. For work that must leave room for requests. */
  isBelow(share: number): boolean {
    const { effects } = this;
    return (
      this.hasCapacity() &&
      effects.at - effects.headroom < share * LIMITS.entryBytesMax &&
      this.count < share * LIMITS.roundResponsesMax &&
      this.responses.length < share * LIMITS.roundResponseBytesMax
    );
  }

  isEmpty(): boolean {
    return this.waiting === 0 && this.effects.count === 0;
  }

  /** Adds the answer to `op` that was just written to `answers` at `start`. Returns its index. */
  add(op: Op, code: number, flags: number, start: number): number {
    const i = this.count++;
    if (i === this.connection.length) this.grow();
    this.waiting++;
    this.connection[i] = op.connection;
    this.id[i] = op.id;
    this.start[i] = start;
    this.end[i] = this.responses.length;
    this.kind[i] = op.kind;
    this.code[i] = code;
    this.flags[i] = flags;
    this.receivedAt[i] = op.receivedAt;
    this.since[i] = op.receivedAt;
    this.slot[i] = op.slot;
    return i;
  }

  /** The same as `add`, for an answer that belongs to no op of this round. */
  addFor(to: Recipient, code: number, flags: number, start: number): number {
    const i = this.count++;
    if (i === this.connection.length) this.grow();
    this.waiting++;
    this.connection[i] = to.connection;
    this.id[i] = to.id;
    this.start[i] = start;
    this.end[i] = this.responses.length;
    this.kind[i] = to.kind;
    this.code[i] = code;
    this.flags[i] = flags;
    this.receivedAt[i] = to.receivedAt;
    this.since[i] = to.since;
    this.slot[i] = to.slot;
    return i;
  }

  reset(): void {
    this.holderTimes.length = 0;
    this.ttlStarts.length = 0;
    this.effects.reset();
    this.responses.reset();
    this.count = 0;
    this.waiting = 0;
  }

  private grow(): void {
    const size = this.connection.length * 2;
    this.connection = widen(this.connection, new Uint32Array(size));
    this.id = widen(this.id, new Uint32Array(size));
    this.start = widen(this.start, new Uint32Array(size));
    this.end = widen(this.end, new Uint32Array(size));
    this.kind = widen(this.kind, new Uint8Array(size));
    this.code = widen(this.code, new Uint8Array(size));
    this.flags = widen(this.flags, new Uint8Array(size));
    this.receivedAt = widen(this.receivedAt, new Float64Array(size));
    this.since = widen(this.since, new Float64Array(size));
    this.slot = widen(this.slot, new Uint16Array(size));
    this.row = widen(this.row, new Uint32Array(size));
    this.fencingToken = widen(this.fencingToken, new Float64Array(size));
    this.ttlMs = widen(this.ttlMs, new Uint32Array(size));
    this.promisedUntil = widen(this.promisedUntil, new Float64Array(size));
    this.expiresAt = widen(this.expiresAt, new Uint32Array(size));
  }
}
