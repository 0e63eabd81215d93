/**
 * Decides the most common ops of one shard straight from a batch's bytes, and writes their
 * effects and responses straight into the open round:
 *
 *              the lock is free             the lock has one simple claim that has not expired
 *   acquire    granted                      another token, both exclusive, no wait: lock_held
 *   renew      –                            the holder's token and principal: renewed
 *   release    –                            the holder's token and principal: released
 *   get        free                         the holder
 *   verify     not current                  current or not
 *
 * A simple claim is the only row of its lock, in any mode, and has no atomic batch, Idempotency-Key or
 * second permit. It may be bound to a session that has a stub in the slot or may create one, and is then not renewed.
 * Every other case is declined before anything has changed, and the general path
 * (worker/ops/responses/decide.ts, lock/machine.ts) decides it. So no rule exists only here:
 * test/worker/ops/fast-path.compute.full.test.ts checks that both paths produce the same bytes.
 */
import { mayEndEarly } from '../../../lock/early-release.ts';
import { heldSince } from '../../../lock/held-time.ts';
import {
  PlainEvent,
  writeGranted,
  writeReleased,
  writeRenewed,
  writeTrailRecord,
} from '../../../lock/journal/plain-effects.ts';
import { TrailKind } from '../../../lock/journal/trail.ts';
import { createLinkedStub } from '../../../lock/session-binding.ts';
import { sizeBytesBound } from '../../../lock/slot.ts';
import type { Arena } from '../../../lock/table/arena.ts';
import { RowFlag, RowKind } from '../../../lock/table/row-kinds.ts';
import { lockDelayAt, modeAt, stubAt } from '../../../lock/table/row-options.ts';
import { disarm, findRow, mustRememberToken, removeRow, setListener } from '../../../lock/table/rows.ts';
import { SummaryField, SummaryFlag } from '../../../lock/table/slot-summary.ts';
import { unbindRow } from '../../../lock/table/stubs.ts';
import type { Usage } from '../../../lock/table/usage.ts';
import { CODES } from '../../../platform/errors.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { type MaybeReason, NO_REASON, Reason } from '../../../platform/metrics/general-path.ts';
import { Kind, Mode, Op, OpFlag } from '../../../platform/op.ts';
import {
  HOLDER_EXPIRES_AT,
  STATE_HOLDER_EXPIRES_AT,
  VERDICT_EXPIRES_AT,
} from '../../../protocol/binary/response.ts';
import {
  BatchBytes,
  optionalFieldsAt,
  readRecord,
  RecordBits,
  RecordField,
} from '../../channel/op-record.ts';
import type { WorkerWith } from '../../shard/dependencies.ts';
import type { OwnedSlot } from '../../term/owned-slot.ts';
import type { EarlyResponses } from '../responses/early-responses.ts';
import type { NotificationWriter } from '../responses/notification-writer.ts';
import { ResponseFlag, type Round } from '../responses/round.ts';
import type { ServedSlots } from '../slots/served-slots.ts';
import { reasonOfOp, reasonOfRow } from './eligibility.ts';
import { writeClaim, writeLockHeld, writeNoContent, writeState, writeVerdict } from './plain-responses.ts';
import {
  hasToken,
  insertClaim,
  isHolder,
  NO_STUB,
  selectCaller,
  sessionLengthOf,
  stubSourceOf,
  textBytesOf,
  usableStub,
} from './record-rows.ts';

export interface FastPathHost extends WorkerWith<'requestTimeoutMs'> {
  readonly served: ServedSlots;
  readonly quotas: { readonly usage: Usage } | undefined;
  readonly ttls: { sawLockDelay(): void };
}

const { SIZE, KIND, FLAGS, ID, CONNECTION, HASH, RECEIVED_AT, ARGUMENT, TTL, ORIGIN, SLOT } = RecordField;
const { KEY_LENGTH, METADATA_LENGTH, TOKEN_LENGTH, KEY } = RecordField;
const { HAS_MORE, HAS_ADDRESS, KIND_BITS } = RecordBits;
const { COUNTER, CHANGED_IN, SERVED_FROM, TEXT_BYTES, COUNT, HELD, TABLE, UNCOUNTED_UP_TO, SUMMARY_BYTES } =
  SummaryField;
const { FLAGS: SLOT_FLAGS } = SummaryField;
const { EXTRAS, CLEAN, AWAITS_FLOOR } = SummaryFlag;
const { acquire: ACQUIRE, renew: RENEW, release: RELEASE, get: GET } = Kind;
const { events: EVENTS, forwarded: FORWARDED, madeToken: MADE_TOKEN } = OpFlag;
const {
  hasEffect: HAS_EFFECT,
  hasTimes: HAS_TIMES,
  hasToken: HAS_TOKEN,
  startsTtl: STARTS_TTL,
} = ResponseFlag;

const CLAIM_RESPONSE = HAS_EFFECT | HAS_TIMES | ResponseFlag.promisesClaim;

/** What the fast path needs from the round trips of its shard. */
interface Rounds {
  readonly openRoundNumber: number;
  slotChanged(owned: OwnedSlot): void;
}

/**
 * In the methods below, `record` is the op's offset in the batch, and `at` is the position
 * of the lock's row in `arena`; 0 = the lock is free.
 */
export class FastPath {
  /** Why the last op was declined. */
  reason: Reason = Reason.other_op;
  private readonly host: FastPathHost;
  private readonly served: ServedSlots;
  private readonly summaries: DataView;
  private readonly notifications: NotificationWriter;
  private readonly rounds: Rounds;
  private readonly early: EarlyResponses;
  private readonly requestTimeoutMs: number;
  private readonly op = new Op();
  private readonly event = new PlainEvent();

  // Set by `begin`.
  private closedFor: MaybeReason = Reason.stalled;
  private usage: Usage | undefined;
  private batch = new BatchBytes(new ArrayBuffer(0));
  private view = this.batch.view;
  private round: Round;
  private roundNumber = 0;
  private now = 0;

  constructor(host: FastPathHost, notifications: NotificationWriter, rounds: Rounds, early: EarlyResponses) {
    this.host = host;
    this.served = host.served;
    this.summaries = host.served.summaries;
    this.notifications = notifications;
    this.rounds = rounds;
    this.early = early;
    this.requestTimeoutMs = host.requestTimeoutMs;
    this.round = notifications.round;
  }

  /**
   * Call before deciding ops of `batch`, and again whenever another round has been opened.
   *
   * @param closedFor set if the shard can't decide ops now, or must check each one
   */
  begin(batch: BatchBytes, now: number, closedFor: MaybeReason): void {
    this.closedFor = closedFor;
    this.usage = this.host.quotas?.usage;
    this.batch = batch;
    this.view = batch.view;
    this.round = this.notifications.round;
    this.roundNumber = this.rounds.openRoundNumber;
    this.now = now;
  }

  /** Declines all ops until the next `begin`. */
  close(): void {
    this.closedFor = Reason.stalled;
  }

  /**
   * Decides the op at `record`, whose slot this shard must serve. Returns false if the op
   * needs the general path; nothing has changed then.
   */
  decide(record: number): boolean {
    const { view, summaries } = this;
    if (this.closedFor !== NO_REASON) return this.decline(this.closedFor);
    if (!this.round.hasCapacity()) return this.decline(Reason.stalled);
    const kind = view.getUint8(record + KIND) & KIND_BITS;
    let reason = reasonOfOp(view, record, kind);
    const slot = view.getUint16(record + SLOT, true);
    const summary = slot * SUMMARY_BYTES;
    if (summaries.getInt32(summary + SLOT_FLAGS, true) & EXTRAS) reason ||= this.reasonOfExtras(record, slot);
    if (reason !== NO_REASON) return this.decline(reason);
    const arena = this.served.arenas[slot]!;
    const table = summaries.getInt32(summary + TABLE, true);
    const hash = view.getInt32(record + HASH, true);
    const row = findRow(arena, table, hash, view, record + KEY, view.getUint16(record + KEY_LENGTH, true));
    const at = row === 0 ? 0 : row - arena.base;
    if (at !== 0) reason = reasonOfRow(arena, at, this.now);
    if (reason !== NO_REASON) return this.declineRow(reason, slot, row);
    if (kind === ACQUIRE) return this.acquire(record, slot, arena, table, at);
    if (kind === RELEASE) return this.release(record, slot, arena, table, at);
    if (kind === RENEW) return this.renew(record, slot, arena, at);
    if (kind === GET) return this.get(record, slot, arena, at);
    return this.verify(record, slot, arena, at);
  }

  private decline(reason: Reason): false {
    this.reason = reason;
    return false;
  }

  /** The flags of a row don't tell a firing's claim from one with an Idempotency-Key. */
  private declineRow(reason: Reason, number: number, row: number): false {
    if (reason !== Reason.idempotency_key) return this.decline(reason);
    const { slot } = this.served.owned[number]!;
    return this.decline(slot.jobs?.claimed.has(slot.fencingToken(row)) ? Reason.other_op : reason);
  }

  /** Checks whether the key is watched, or the token belongs to an ended claim with an Idempotency-Key. */
  private reasonOfExtras(record: number, number: number): MaybeReason {
    const { view, batch } = this;
    const { slot } = this.served.owned[number]!;
    if (!slot.refreshExtrasFlag()) return NO_REASON;
    const keyLength = view.getUint16(record + KEY_LENGTH, true);
    if (slot.isWatchedKey(batch.bytes, record + KEY, keyLength)) return Reason.watched;
    const hash = view.getInt32(record + HASH, true);
    const tokenLength = view.getUint8(record + TOKEN_LENGTH);
    const hasEnded = slot.extras.endedKeyed.has(
      0,
      hash,
      view,
      record + KEY + keyLength,
      tokenLength,
      this.now,
    );
    return hasEnded ? Reason.idempotency_key : NO_REASON;
  }

  // ---- the rules

  private acquire(record: number, slot: number, arena: Arena, table: number, at: number): boolean {
    const { view, summaries, now, usage } = this;
    const summary = slot * SUMMARY_BYTES;
    if (now - view.getFloat64(record + RECEIVED_AT, true) > this.requestTimeoutMs)
      return this.decline(Reason.stalled);
    if (usage !== undefined) {
      selectCaller(view, record, usage);
      if (usage.isAtLockLimit) return this.decline(Reason.quota);
    }
    const hash = view.getInt32(record + HASH, true);
    const tokenAt = record + KEY + view.getUint16(record + KEY_LENGTH, true);
    if (arena.ended!.has(table, hash, view, tokenAt, view.getUint8(record + TOKEN_LENGTH), now))
      return this.decline(Reason.retry);
    if (at !== 0) return this.acquireHeld(record, slot, arena, at);
    const rows = summaries.getInt32(summary + COUNT, true);
    const sizeBytes = sizeBytesBound(rows, summaries.getFloat64(summary + TEXT_BYTES, true));
    if (sizeBytes >= LIMITS.slotBytesMax || arena.isOutOfSpace) return this.decline(Reason.low_space);
    const hasOptional = (view.getUint8(record + KIND) & HAS_MORE) !== 0;
    const hasSession = hasOptional && sessionLengthOf(view, record) !== 0;
    const stub = hasSession ? this.stubFor(record, slot, arena, table) : 0;
    if (hasSession && stub === 0) return this.decline(Reason.session);
    const granted = insertClaim(view, record, arena, table, stub);
    if (hasSession) arena.setGrantedAt(granted, now);
    arena.setFencingToken(granted, this.nextNumber(slot));
    this.countRows(slot, 1, textBytesOf(view, record));
    usage?.add(RowKind.claim, 1);
    if (hasOptional && lockDelayAt(arena, granted) > 0) this.host.ttls.sawLockDelay();
    writeGranted(this.round.effects, slot, arena, granted);
    if (this.round.effects.trail !== undefined) this.audit(TrailKind.granted, record, slot, arena, granted);
    const weight = this.notifications.activity.sampleGrant();
    if (weight !== 0) this.notifications.activity.countGrants(this.opAt(record), weight);
    this.respondWithClaim(record, 201, arena, granted, hasSession ? stub - arena.base : granted);
    return true;
  }

  /** The stub of the op's session. A wide session's is created if necessary. 0: the op must be declined. */
  private stubFor(record: number, number: number, arena: Arena, table: number): number {
    const { view, now } = this;
    const found = usableStub(view, record, arena, table, now);
    if (found !== NO_STUB) return found;
    const { slot } = this.served.owned[number]!;
    const source = stubSourceOf(view, record);
    const deadline = arena.deadlines?.find(slot.shard, source);
    if (!deadline?.isOpen(slot, now) || arena.ended!.has(table, 0, source.view, 0, source.keyLength, now))
      return 0;
    return createLinkedStub(slot, source, this.nextNumber(number), deadline, this.round.effects);
  }

  private acquireHeld(record: number, slot: number, arena: Arena, at: number): boolean {
    if (hasToken(this.view, record, arena, at)) return this.decline(Reason.retry);
    if (optionalFieldsAt(this.view, record) !== 0 || modeAt(arena, at) !== Mode.exclusive)
      return this.decline(Reason.contended);
    const { activity, rejectedRequests } = this.notifications;
    const weight = activity.sampleWait();
    if (weight !== 0) activity.countWaits(this.opAt(record), weight);
    rejectedRequests?.see(this.opAt(record));
    const start = writeLockHeld(this.round.responses, this.view.getInt32(record + ID, true), arena, at);
    const i = this.addResponse(record, slot, CODES.lock_held.wire, HAS_TIMES, start);
    this.round.setRow(i, arena.base + at, arena.fencingToken(at), start + HOLDER_EXPIRES_AT);
    return true;
  }

  private renew(record: number, slot: number, arena: Arena, at: number): boolean {
    const { view } = this;
    const { effects } = this.round;
    if (!isHolder(view, record, arena, at)) return this.decline(Reason.not_held);
    if (stubAt(arena, at) !== 0) return this.decline(Reason.session);
    if (view.getUint16(record + METADATA_LENGTH, true) > 0) return this.decline(Reason.metadata);
    const ttlMs = view.getUint32(record + TTL, true) || arena.ttlMs(at);
    if (ttlMs !== arena.ttlMs(at) || effects.hasAllRenewals) {
      this.saveRow(slot, arena, at);
      arena.setTtlMs(at, ttlMs);
      writeRenewed(effects, slot, this.nextNumber(slot), arena, at);
      if (effects.trail !== undefined) this.audit(TrailKind.renewed, record, slot, arena, at);
    }
    this.respondWithClaim(record, 200, arena, at, at);
    return true;
  }

  private release(record: number, slot: number, arena: Arena, table: number, at: number): boolean {
    const { view, now, round, usage } = this;
    if (!isHolder(view, record, arena, at)) return this.decline(Reason.not_held);
    const isEarly = view.getFloat64(record + ARGUMENT, true) !== 0 && mayEndEarly(arena, at);
    this.notifications.counters.recordHold(heldSince(arena.grantedAt(at), now));
    this.saveRow(slot, arena, at);
    writeReleased(round.effects, slot, this.nextNumber(slot), arena, at);
    if (round.effects.trail !== undefined) this.audit(TrailKind.released, record, slot, arena, at);
    const hash = view.getInt32(record + HASH, true);
    const tokenAt = record + KEY + view.getUint16(record + KEY_LENGTH, true);
    const servedFrom = this.summaries.getFloat64(slot * SUMMARY_BYTES + SERVED_FROM, true);
    if (mustRememberToken(arena, at, view.getUint8(record + FLAGS), servedFrom))
      arena.ended!.add(table, hash, view, tokenAt, view.getUint8(record + TOKEN_LENGTH), now);
    if (
      usage !== undefined &&
      arena.fencingToken(at) > this.summaries.getFloat64(slot * SUMMARY_BYTES + UNCOUNTED_UP_TO, true)
    ) {
      selectCaller(view, record, usage);
      usage.add(RowKind.claim, -1);
    }
    if (arena.flags(at) & RowFlag.bound) unbindRow(arena, stubAt(arena, at), arena.base + at);
    this.countRows(slot, -1, -removeRow(arena, table, at, hash));
    const id = view.getInt32(record + ID, true);
    if (isEarly && this.early.areOn(now)) {
      const connection = view.getInt32(record + CONNECTION, true);
      this.early.add(round, connection, id, slot, view.getFloat64(record + RECEIVED_AT, true));
    } else this.addResponse(record, slot, 0, HAS_EFFECT, writeNoContent(round.responses, id));
    return true;
  }

  private get(record: number, slot: number, arena: Arena, at: number): true {
    const revision = this.summaries.getFloat64(slot * SUMMARY_BYTES + COUNTER, true);
    const start = writeState(
      this.round.responses,
      this.view.getInt32(record + ID, true),
      revision,
      arena,
      at,
    );
    const i = this.addResponse(record, slot, 0, at === 0 ? 0 : HAS_TIMES, start);
    if (at !== 0)
      this.round.setRow(i, arena.base + at, arena.fencingToken(at), start + STATE_HOLDER_EXPIRES_AT);
    return true;
  }

  private verify(record: number, slot: number, arena: Arena, at: number): boolean {
    const { view, round } = this;
    const wanted = view.getFloat64(record + ARGUMENT, true);
    const isCurrent =
      wanted > 0 ? at !== 0 && arena.fencingToken(at) === wanted : isHolder(view, record, arena, at);
    if (!isCurrent && wanted === 0 && at !== 0 && hasToken(view, record, arena, at))
      return this.decline(Reason.not_held);
    const start = writeVerdict(
      round.responses,
      view.getInt32(record + ID, true),
      isCurrent ? arena.fencingToken(at) : 0,
    );
    const i = this.addResponse(record, slot, 0, isCurrent ? HAS_TIMES : 0, start);
    if (isCurrent) round.setRow(i, arena.base + at, arena.fencingToken(at), start + VERDICT_EXPIRES_AT);
    return true;
  }

  // ---- changing the slot

  /** Returns the number of the slot's next effect, and records that the slot changes in this round. */
  private nextNumber(slot: number): number {
    const { summaries } = this;
    const summary = slot * SUMMARY_BYTES;
    const flags = summaries.getInt32(summary + SLOT_FLAGS, true);
    if (flags & AWAITS_FLOOR) this.served.owned[slot]!.slot.raiseToFloor(this.round.effects);
    const number = summaries.getFloat64(summary + COUNTER, true) + 1;
    summaries.setFloat64(summary + COUNTER, number, true);
    summaries.setFloat64(summary + CHANGED_IN, this.roundNumber, true);
    if (flags & CLEAN) this.rounds.slotChanged(this.served.owned[slot]!);
    return number;
  }

  /** See `EffectWriter.saveRow`. */
  private saveRow(slot: number, arena: Arena, at: number): void {
    const oldRows = this.round.effects.oldRowsFor(
      this.summaries.getInt32(slot * SUMMARY_BYTES + COUNT, true),
    );
    if (oldRows === undefined) return;
    oldRows.saveTime(arena.grantedAt(at));
    writeGranted(oldRows, slot, arena, at);
  }

  private countRows(slot: number, holders: number, textBytes: number): void {
    const { summaries } = this;
    const summary = slot * SUMMARY_BYTES;
    summaries.setInt32(summary + COUNT, summaries.getInt32(summary + COUNT, true) + holders, true);
    summaries.setInt32(summary + HELD, summaries.getInt32(summary + HELD, true) + holders, true);
    summaries.setFloat64(
      summary + TEXT_BYTES,
      summaries.getFloat64(summary + TEXT_BYTES, true) + textBytes,
      true,
    );
  }

  /** Writes the audit record of the slot's latest effect. */
  private audit(kind: PlainEvent['kind'], record: number, slot: number, arena: Arena, at: number): void {
    const { view, event, summaries } = this;
    const last = record + view.getUint16(record + SIZE, true) - 1;
    event.kind = kind;
    event.slot = slot;
    event.number = summaries.getFloat64(slot * SUMMARY_BYTES + COUNTER, true);
    event.servedFrom = summaries.getFloat64(slot * SUMMARY_BYTES + SERVED_FROM, true);
    event.addressLength = view.getUint8(record + KIND) & HAS_ADDRESS ? view.getUint8(last) : 0;
    event.addressAt = last - event.addressLength;
    writeTrailRecord(this.round.effects.trail!, event, view, arena, at);
  }

  // ---- responding

  /**
   * Responds to a grant or renewal. A claim with its own TTL can't expire until delivery starts it.
   *
   * @param times the position of the row with the claim's times: `at`, or its stub
   */
  private respondWithClaim(record: number, status: number, arena: Arena, at: number, times: number): void {
    const { view, round } = this;
    const flags = view.getUint8(record + FLAGS);
    if (times === at) disarm(arena, at);
    if (flags & EVENTS) {
      const peer = flags & FORWARDED ? view.getUint32(record + CONNECTION, true) : 0;
      setListener(arena, at, peer, view.getUint32(record + ORIGIN, true));
    }
    const start = writeClaim(round.responses, view.getInt32(record + ID, true), status, flags, arena, at);
    const slot = view.getUint16(record + SLOT, true);
    const state = CLAIM_RESPONSE | (times === at ? STARTS_TTL : 0) | (flags & MADE_TOKEN ? HAS_TOKEN : 0);
    const i = this.addResponse(record, slot, 0, state, start);
    round.setClaim(i, arena.base + at, arena.fencingToken(at), arena.ttlMs(at), arena.promisedUntil(times));
  }

  private addResponse(record: number, slot: number, code: number, flags: number, start: number): number {
    const { view, round } = this;
    const kind = view.getUint8(record + KIND) & KIND_BITS;
    const i = round.push(view.getInt32(record + CONNECTION, true), kind, slot, code, flags, start);
    const receivedAt = view.getFloat64(record + RECEIVED_AT, true);
    round.setTimes(i, receivedAt, receivedAt);
    return i;
  }

  /** Decodes the whole record, for the statistics that need an Op. */
  private opAt(record: number): Op {
    readRecord(this.batch, record, this.op);
    return this.op;
  }
}
