/**
 * Sends the answers of a round after its round trip: fills in their times, counts
 * them, and groups them by connection.
 *
 * Every answer leaves in one of three forms:
 *   as decided        the round trip succeeded
 *   an error code     the op has no effect and never will
 *   outcome_unknown   the op may have taken effect; with the token if the server made it
 *
 * Events and interim answers (ResponseFlag.isEvent) leave as decided or not at all.
 */
import { CODES, codeOfWire } from '../../platform/errors.ts';
import { LIMITS, ttlPadMs } from '../../platform/limits.ts';
import type { Slot } from '../../lock/slot.ts';
import type { WorkerCounters } from '../../platform/metrics/counters.ts';
import {
  OpResponse,
  ResponseBytes,
  CLAIM_EXPIRES_AT,
  CLAIM_WAITED_AT,
  readResponse,
  Section,
  writeResponse,
} from '../../protocol/binary/response.ts';
import { ResponseRuns, NO_RUN } from '../../protocol/binary/response-runs.ts';
import type { Buffers } from '../channel/buffers.ts';
import { GROUP_HEAD_BYTES, type WorkerMessage } from '../channel/messages.ts';
import { ResponseMessages } from './response-messages.ts';
import { ResponseFlag, type Round } from './round.ts';

/** When the round trip was sent and when its reply came (monotonic ms), and the number of its shard. */
export interface RoundTimes {
  readonly shard: number;
  readonly sentAt: number;
  readonly returnedAt: number;
}

/** What delivery needs of its worker. */
export interface DeliveryHost {
  /** The state of the slot that answers from this shard are about. undefined: the worker has none any more. */
  slotOf(slot: number, shard: number): Slot | undefined;
  /** The worker is to call `expire` for the row at `at`. */
  scheduleExpiry(slot: Slot, row: number, at: number): void;
  emit(message: WorkerMessage): void;
  readonly counters: WorkerCounters;
  readonly buffers: Buffers;
}

/** So that a run fits into a buffer of the pool, unless it is one larger answer. */
const RUN_BYTES_MAX = LIMITS.batchSealBytes - GROUP_HEAD_BYTES;
/** The source of a run that is in `replaced`, not in the round's answers. */
const REPLACED = 1;
/** Rejections are not about the state of a slot. */
const NO_SHARD = -1;

export class Delivery {
  private readonly host: DeliveryHost;
  private readonly messages: ResponseMessages;
  /** Answers that are sent in place of the decided ones. */
  private readonly replaced = new ResponseBytes();
  private readonly response = new OpResponse();
  /** By answer: the offset of its replacement in `replaced`; -1: it leaves as decided. */
  private replacementStart = new Int32Array(1_024);
  private replacementEnd = new Int32Array(1_024);
  private readonly runs = new ResponseRuns(RUN_BYTES_MAX);

  constructor(host: DeliveryHost) {
    this.host = host;
    this.messages = new ResponseMessages(host);
  }

  /** Sends all answers of the round as decided. */
  succeed(round: Round, times: RoundTimes): void {
    this.begin(round.count);
    for (const { slot, row, fencingToken, ttlMs } of round.ttlStarts)
      this.startTtl(slot, row, fencingToken, ttlMs, times);
    for (let i = 0; i < round.count; i++) {
      const flags = round.flags[i];
      if (flags & ResponseFlag.startsTtl)
        this.startTtl(round.slot[i], round.row[i], round.fencingToken[i], round.ttlMs[i], times);
      if (flags & ResponseFlag.sent) continue;
      if (flags & ResponseFlag.hasTimes) this.fillTimes(round, i, times);
      this.append(round, i, times.returnedAt);
    }
    this.fillHolderTimes(round, times);
    this.send(round);
  }

  /** Sends rejections that need no round trip, and empties the round. */
  reject(rejections: Round, now: number): void {
    this.succeed(rejections, { shard: NO_SHARD, sentAt: now, returnedAt: now });
    rejections.reset();
  }

  /**
   * Sends a failure for each answer that has been awaited since `before` or earlier.
   * @param code for ops without an effect, and for all if `certain`; the others get outcome_unknown
   * @param certain whether the effects of the round are certainly not in the journal
   */
  fail(round: Round, code: number, certain: boolean, before: number, now: number): void {
    if (round.waiting === 0) return;
    this.begin(round.count);
    for (let i = 0; i < round.count; i++) {
      if (round.flags[i] & ResponseFlag.sent || round.since[i] > before) continue;
      const unknown = !certain && (round.flags[i] & ResponseFlag.hasEffect) !== 0;
      this.replace(round, i, unknown ? CODES.outcome_unknown.wire : code);
      this.append(round, i, now);
    }
    this.send(round);
  }

  private begin(count: number): void {
    this.replaced.reset();
    if (this.replacementStart.length < count) {
      this.replacementStart = new Int32Array(count * 2);
      this.replacementEnd = new Int32Array(count * 2);
    }
    this.replacementStart.fill(-1, 0, count);
  }

  /**
   * Sets the two ends of a claim. The client's TTL counts from before the round trip
   * was sent; the owner frees the claim a TTL and some padding after the reply. So
   * the client always stops first.
   */
  private startTtl(
    number: number,
    row: number,
    fencingToken: number,
    ttlMs: number,
    times: RoundTimes,
  ): void {
    this.host.counters.sawTtl(ttlMs);
    const slot = this.host.slotOf(number, times.shard);
    if (slot === undefined) return;
    const freeAt = times.returnedAt + ttlMs + ttlPadMs(ttlMs);
    if (slot.claims.arm(row, fencingToken, times.sentAt + ttlMs, freeAt))
      this.host.scheduleExpiry(slot, row, freeAt);
  }

  private fillHolderTimes(round: Round, { shard, returnedAt: now }: RoundTimes): void {
    const { view } = round.responses;
    for (const { at, slot, row, fencingToken } of round.holderTimes) {
      const claims = this.host.slotOf(slot, shard)?.claims;
      if (claims === undefined || !claims.hasNumber(row, fencingToken)) continue;
      view.setUint32(at, Math.max(0, Math.floor(claims.promisedUntil(row) - now)), true);
    }
  }

  private fillTimes(round: Round, i: number, times: RoundTimes): void {
    const { returnedAt } = times;
    const claims = this.host.slotOf(round.slot[i], times.shard)?.claims;
    const row = round.row[i];
    const isHeld = claims !== undefined && claims.hasNumber(row, round.fencingToken[i]);
    const { view } = round.responses;
    if ((round.flags[i] & ResponseFlag.promisesClaim) === 0) {
      const left = isHeld ? Math.max(0, Math.floor(claims.promisedUntil(row) - returnedAt)) : 0;
      view.setUint32(round.expiresAt[i], left, true);
      if (round.flags[i] & ResponseFlag.hasWaitedMs) fillWaited(round, i, returnedAt);
      return;
    }
    const left = Math.floor((isHeld ? claims.promisedUntil(row) : promiseOf(round, i, times)) - returnedAt);
    if (left <= 0) {
      this.replace(round, i, CODES.outcome_unknown.wire);
      return;
    }
    fillWaited(round, i, returnedAt);
    view.setUint32(round.start[i] + CLAIM_EXPIRES_AT, left, true);
  }

  /** Writes an answer with `code` that is sent in place of the decided one. */
  private replace(round: Round, i: number, code: number): void {
    const response = this.response;
    const definition = CODES[codeOfWire(code) ?? 'internal'];
    let sections = 0;
    if (code === CODES.outcome_unknown.wire && round.flags[i] & ResponseFlag.hasToken) {
      readResponse(round.responses, round.start[i], response);
      sections = Section.token;
    }
    if (code !== CODES.outcome_unknown.wire && definition.retryable) {
      sections |= Section.queue;
      response.queueLength = 0;
      response.retryAfterMs = LIMITS.retryAfterMs;
    }
    response.id = round.id[i];
    response.status = definition.status;
    response.code = code;
    response.sections = sections;
    round.code[i] = code;
    this.replacementStart[i] = writeResponse(this.replaced, response);
    this.replacementEnd[i] = this.replaced.length;
  }

  /** Counts the answer and appends its bytes to the runs of its connection. */
  private append(round: Round, i: number, now: number): void {
    round.flags[i] |= ResponseFlag.sent;
    round.waiting--;
    if ((round.flags[i] & ResponseFlag.isEvent) === 0) {
      this.host.counters.countOp(round.kind[i], round.code[i]);
      this.host.counters.recordDuration(round.kind[i], now - round.receivedAt[i]);
    }
    const start = this.replacementStart[i];
    if (start < 0) this.runs.add(round.connection[i], round.start[i], round.end[i]);
    else this.runs.add(round.connection[i], start, this.replacementEnd[i], REPLACED);
  }

  private send(round: Round): void {
    const { runs } = this;
    for (const [connection, first] of runs.firstOf) {
      for (let run = first; run !== NO_RUN; run = runs.next[run]) {
        const from = runs.source[run] === REPLACED ? this.replaced.bytes : round.responses.bytes;
        this.messages.add(connection, from.subarray(runs.start[run], runs.end[run]));
      }
    }
    runs.clear();
    this.messages.flush();
  }
}

function fillWaited(round: Round, i: number, now: number): void {
  const waitedMs = Math.max(0, Math.floor(now - round.receivedAt[i]));
  round.responses.view.setUint32(round.start[i] + CLAIM_WAITED_AT, waitedMs, true);
}

/**
 * Until when an answer may promise a claim that has ended meanwhile. If this round
 * starts the TTL, the claim can't have expired: it was released with its token,
 * after this op. If the grant was still in flight when the answer was decided, the claim may
 * have expired, but it was kept for at least one TTL from then on.
 */
function promiseOf(round: Round, i: number, times: RoundTimes): number {
  const before = round.promisedUntil[i];
  if (round.flags[i] & ResponseFlag.startsTtl) return times.sentAt + round.ttlMs[i];
  return before === 0 ? round.receivedAt[i] + round.ttlMs[i] : before;
}
