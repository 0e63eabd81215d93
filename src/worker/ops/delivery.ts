/**
 * Sends the responses of a round after its round trip, in two passes over the round's
 * tickets. The first starts TTLs and fills in times. The second counts the responses
 * and groups them by connection.
 *
 * Every response is sent in one of three forms:
 *   as decided        the round trip succeeded
 *   an error code     the op has no effect and never will
 *   outcome_unknown   the op may have taken effect; includes the token if the server generated it
 *
 * Events and interim responses (ResponseFlag.isEvent) are sent as decided or not at all.
 *
 * No response leaves as decided before its round has succeeded. The one exception is the interim response to an early
 * release (responses/early-responses.ts), which travels with the rejections.
 */
import { CODES, codeOfWire } from '../../platform/errors.ts';
import { LIMITS, ttlPadMs } from '../../platform/limits.ts';
import type { Arena } from '../../lock/table/arena.ts';
import { timesAt } from '../../lock/table/row-options.ts';
import { arm, hasNumber, hasOwnTime } from '../../lock/table/rows.ts';
import type { WorkerCounters } from '../../platform/metrics/counters.ts';
import { TimeoutTally } from '../../platform/metrics/timeout-tally.ts';
import {
  OpResponse,
  ResponseBytes,
  CLAIM_EXPIRES_AT,
  CLAIM_WAITED_AT,
  readResponse,
  RESPONSE_ID_AT,
  Section,
  writeResponse,
} from '../../protocol/binary/response.ts';
import { ResponseRuns, NO_RUN } from '../../protocol/binary/response-runs.ts';
import { GROUP_HEAD_BYTES } from '../channel/messages.ts';
import { ContractViolation } from '../shard/contract.ts';
import { prefetchTickets } from './fast-path/prefetch.ts';
import type { ResponseMessages } from './responses/response-messages.ts';
import { ResponseFlag, type Round, TicketField } from './responses/round.ts';
import type { Expiry } from './slots/expiry.ts';
import type { SlotRegistry } from './slots/slot-registry.ts';

/** The index of a round trip's shard, and when it was sent and returned (monotonic ms). */
export interface RoundTimes {
  readonly shard: number;
  readonly sentAt: number;
  readonly returnedAt: number;
}

/** What is known about the effects of a round that has failed. */
export type Effects = 'not committed' | 'maybe committed';

const { CONNECTION, START, END, STATE, SLOT, ROW, TTL, EXPIRES_AT, TICKET_WORDS } = TicketField;
const { RECEIVED_AT, SINCE, FENCING_TOKEN, PROMISED, TICKET_DOUBLES } = TicketField;
const { startsTtl: STARTS_TTL, promisesClaim: PROMISES_CLAIM, hasTimes: HAS_TIMES } = ResponseFlag;
const { sent: SENT, isEvent: IS_EVENT, replaced: IS_REPLACED, hasWaitedMs: HAS_WAITED_MS } = ResponseFlag;

/** A run must fit into a pooled buffer, unless it is a single larger response. */
const RUN_BYTES_MAX = LIMITS.batchSealBytes - GROUP_HEAD_BYTES;
/** The source of a run that is in `replaced` instead of the round's responses. */
const REPLACED = 1;
/** Rejections don't refer to the state of a slot. */
const NO_SHARD = -2;

export class Delivery {
  /** Of the rounds that have succeeded since the last report. */
  readonly timeouts = new TimeoutTally();
  private readonly slots: SlotRegistry;
  private readonly expiry: Expiry;
  private readonly counters: WorkerCounters;
  private readonly messages: ResponseMessages;
  /** Errors that are sent in place of decided responses. */
  private readonly replaced = new ResponseBytes();
  private readonly response = new OpResponse();
  private readonly runs = new ResponseRuns(RUN_BYTES_MAX);

  constructor(slots: SlotRegistry, expiry: Expiry, counters: WorkerCounters, messages: ResponseMessages) {
    this.slots = slots;
    this.expiry = expiry;
    this.counters = counters;
    this.messages = messages;
  }

  /** Sends all responses of the round as decided. */
  succeed(round: Round, times: RoundTimes): void {
    if (round.isConfirmed) this.deliver(round, times);
    else
      this.slots.loseTerm(times.shard, new ContractViolation('responses leave before their round has ended'));
  }

  private deliver(round: Round, times: RoundTimes): void {
    for (const { slot, row, fencingToken, ttlMs } of round.ttlStarts) {
      const claims = this.slots.slotOf(slot, times.shard);
      this.counters.sawTtl(ttlMs);
      if (claims?.hasNumber(row, fencingToken)) this.startTtl(claims.arena, row, ttlMs, times);
    }
    for (const deadline of round.renewedDeadlines) {
      this.counters.sawTtl(deadline.ttlMs);
      this.slots.sessions.arm(deadline, times.sentAt, times.returnedAt);
    }
    for (const [session, at] of round.lostSessions) this.slots.sessions.deadlines.losses.record(session, at);
    if (!round.timeouts.isEmpty) this.timeouts.add(round.timeouts.all);
    const { words, count } = round;
    const { hasFrozenSlots } = this.slots;
    for (let i = 0, prefetched = 0; i < count; i++) {
      if (i === prefetched) prefetched = prefetchTickets(this.slots.served, round, i);
      if (words[i * TICKET_WORDS + STATE] & (STARTS_TTL | HAS_TIMES))
        this.settle(round, i, times, hasFrozenSlots);
    }
    this.fillHolderTimes(round, times);
    this.send(round, Infinity, times.returnedAt);
  }

  /** Sends rejections that need no round trip, and empties the round. */
  reject(rejections: Round, now: number): void {
    this.deliver(rejections, { shard: NO_SHARD, sentAt: now, returnedAt: now });
    rejections.reset();
  }

  /**
   * Sends an error for each response that has been awaited since `before` or earlier.
   * @param code for the ops that certainly had no effect; the others get outcome_unknown
   */
  fail(round: Round, code: number, effects: Effects, before: number, now: number): void {
    if (round.waiting === 0) return;
    for (let i = 0; i < round.count; i++) {
      const state = round.words[i * TICKET_WORDS + STATE];
      if (state & SENT || round.doubles[i * TICKET_DOUBLES + SINCE] > before) continue;
      const unknown = effects === 'maybe committed' && (state & ResponseFlag.hasEffect) !== 0;
      this.replace(round, i, unknown ? CODES.outcome_unknown.wire : code);
    }
    this.send(round, before, now);
  }

  /** Starts the TTL of the claim that response `i` refers to, and fills in the response's times. */
  private settle(round: Round, i: number, times: RoundTimes, hasFrozenSlots: boolean): void {
    const { slots } = this;
    const { words } = round;
    const state = words[i * TICKET_WORDS + STATE];
    const slot = words[i * TICKET_WORDS + SLOT];
    const row = words[i * TICKET_WORDS + ROW];
    const ttlMs = words[i * TICKET_WORDS + TTL];
    let arena = slots.served.arenas[slot];
    let table: number;
    if (!hasFrozenSlots && slots.served.shardOf(slot) === times.shard) table = slots.served.tableOf(slot);
    else {
      const claims = slots.slotOf(slot, times.shard);
      arena = claims?.arena;
      table = claims?.tableIndex ?? 0;
    }
    if (state & STARTS_TTL) this.counters.sawTtl(ttlMs);
    let until = 0;
    if (
      arena !== undefined &&
      hasNumber(arena, table, row, round.doubles[i * TICKET_DOUBLES + FENCING_TOKEN])
    ) {
      if (state & STARTS_TTL) this.startTtl(arena, row, ttlMs, times);
      const at = row - arena.base;
      until = arena.promisedUntil(hasOwnTime(arena, at) ? at : timesAt(arena, at));
    } else if (state & PROMISES_CLAIM) until = promiseOf(round, i, times);
    if ((state & SENT) === 0)
      this.fillTimes(round, i, Math.floor(Math.max(0, until - times.returnedAt)), times);
  }

  /**
   * Sets both deadlines of a claim. The client's TTL counts from before the round trip
   * was sent; the owner frees the claim one TTL plus a margin after the reply. So the
   * client's deadline always comes first.
   */
  private startTtl(arena: Arena, row: number, ttlMs: number, times: RoundTimes): void {
    const freeAt = times.returnedAt + ttlMs + ttlPadMs(ttlMs);
    if (arm(arena, row - arena.base, times.sentAt + ttlMs, freeAt)) this.expiry.schedule(arena, row, freeAt);
  }

  private fillTimes(round: Round, i: number, leftMs: number, { returnedAt }: RoundTimes): void {
    const { words } = round;
    const { view } = round.responses;
    const state = words[i * TICKET_WORDS + STATE];
    const start = words[i * TICKET_WORDS + START];
    if ((state & PROMISES_CLAIM) === 0) view.setUint32(words[i * TICKET_WORDS + EXPIRES_AT], leftMs, true);
    else if (leftMs > 0) view.setUint32(start + CLAIM_EXPIRES_AT, leftMs, true);
    else return this.replace(round, i, CODES.outcome_unknown.wire);
    if ((state & (PROMISES_CLAIM | HAS_WAITED_MS)) === 0) return;
    const waitedMs = returnedAt - round.doubles[i * TICKET_DOUBLES + RECEIVED_AT];
    view.setUint32(start + CLAIM_WAITED_AT, waitedMs > 0 ? waitedMs : 0, true);
  }

  private fillHolderTimes(round: Round, { shard, returnedAt: now }: RoundTimes): void {
    const { view } = round.responses;
    for (const { at, slot, row, fencingToken } of round.holderTimes) {
      const claims = this.slots.slotOf(slot, shard)?.claims;
      if (claims === undefined || !claims.hasNumber(row, fencingToken)) continue;
      view.setUint32(at, Math.max(0, Math.floor(claims.promisedUntil(row) - now)), true);
    }
  }

  /** Writes an error with `code`, to be sent in place of response `i`. */
  private replace({ words, responses }: Round, i: number, code: number): void {
    const { response } = this;
    const ticket = i * TICKET_WORDS;
    const definition = CODES[codeOfWire(code) ?? 'internal'];
    let sections = 0;
    if (code === CODES.outcome_unknown.wire && words[ticket + STATE] & ResponseFlag.hasToken) {
      readResponse(responses, words[ticket + START], response);
      sections = Section.token;
    }
    if (code !== CODES.outcome_unknown.wire && definition.retryable) {
      sections |= Section.queue;
      response.queueLength = 0;
      response.retryAfterMs = LIMITS.retryAfterMs;
    }
    response.id = responses.view.getUint32(words[ticket + START] + RESPONSE_ID_AT, true);
    response.status = definition.status;
    response.code = code;
    response.sections = sections;
    words[ticket + STATE] = (words[ticket + STATE] & 0xff_ffff) | IS_REPLACED | (code << 24);
    words[ticket + START] = writeResponse(this.replaced, response);
    words[ticket + END] = this.replaced.length;
  }

  /** Sends the unsent responses that have been awaited since `before` or earlier. */
  private send(round: Round, before: number, now: number): void {
    const { runs } = this;
    for (let i = 0; i < round.count;) {
      const isDue = round.doubles[i * TICKET_DOUBLES + SINCE] <= before;
      i = isDue && (round.words[i * TICKET_WORDS + STATE] & SENT) === 0 ? this.addRun(round, i, now) : i + 1;
    }
    for (const [connection, first] of runs.firstOf) {
      for (let run = first; run !== NO_RUN; run = runs.next[run]) {
        const from = runs.source[run] === REPLACED ? this.replaced : round.responses;
        this.messages.add(connection, from, runs.start[run], runs.end[run]);
      }
    }
    runs.clear();
    this.replaced.reset();
    this.messages.flush();
  }

  /**
   * Counts response `first` and queues it for its connection, together with the following
   * responses that are alike, which is usually a whole frame. Returns the index after the last.
   */
  private addRun(round: Round, first: number, now: number): number {
    const { words, doubles, count } = round;
    const state = words[first * TICKET_WORDS + STATE];
    const connection = words[first * TICKET_WORDS + CONNECTION];
    const start = words[first * TICKET_WORDS + START];
    const receivedAt = doubles[first * TICKET_DOUBLES + RECEIVED_AT];
    const since = doubles[first * TICKET_DOUBLES + SINCE];
    let end = start;
    let i = first;
    do {
      words[i * TICKET_WORDS + STATE] = state | SENT;
      end = words[i++ * TICKET_WORDS + END];
    } while (
      i < count &&
      words[i * TICKET_WORDS + STATE] === state &&
      words[i * TICKET_WORDS + CONNECTION] === connection &&
      words[i * TICKET_WORDS + START] === end &&
      words[i * TICKET_WORDS + END] - start <= RUN_BYTES_MAX &&
      doubles[i * TICKET_DOUBLES + RECEIVED_AT] === receivedAt &&
      doubles[i * TICKET_DOUBLES + SINCE] === since
    );
    round.waiting -= i - first;
    if ((state & IS_EVENT) === 0) {
      const kind = (state >> 16) & 0xff;
      this.counters.countOp(kind, state >>> 24, i - first);
      this.counters.recordDuration(kind, now - receivedAt, i - first);
    }
    this.runs.add(connection >>> 0, start, end, state & IS_REPLACED ? REPLACED : 0);
    return i;
  }
}

/**
 * Until when a response may promise a claim that has ended since the op was decided. If
 * this round starts the TTL, the claim can't have expired: it was released with its token
 * after this op. If the grant was still in flight when the op was decided, the claim may
 * have expired, but it was kept for at least one TTL from that moment.
 */
function promiseOf({ words, doubles }: Round, i: number, times: RoundTimes): number {
  const before = doubles[i * TICKET_DOUBLES + PROMISED];
  const ttlMs = words[i * TICKET_WORDS + TTL];
  if (words[i * TICKET_WORDS + STATE] & STARTS_TTL) return times.sentAt + ttlMs;
  return before === 0 ? doubles[i * TICKET_DOUBLES + RECEIVED_AT] + ttlMs : before;
}
