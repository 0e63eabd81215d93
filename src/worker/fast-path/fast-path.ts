/**
 * Decides the most common ops of one shard straight from a batch's bytes, and writes their
 * effects and responses straight into the open round:
 *
 *              the lock is free             the lock has one bare claim that has not expired
 *   acquire    granted                      another token: lock_held
 *   renew      –                            the holder's token and principal: renewed
 *   release    –                            the holder's token and principal: released
 *   get        free                         the holder
 *   verify     not current                  current or not
 *
 * A bare claim is exclusive, the only row of its lock, and has no option except a principal.
 * Every other case is declined before anything has changed, and the general path
 * (worker/responses/decide.ts, lock/machine.ts) decides it. So no rule exists only here:
 * test/worker/fast-path.test.ts checks that both paths produce the same bytes.
 *
 * Features that are not in use cost nothing per op. `begin` checks the shard once per batch;
 * after that there is one test of the op's flags, one of the slot's, and one of the row's.
 */
import { copyWords, equalWords } from '../../platform/byte-ranges.ts';
import { CODES } from '../../platform/errors.ts';
import { LIMITS } from '../../platform/limits.ts';
import { Kind, Op, OpFlag } from '../../platform/op.ts';
import {
  PlainEvent,
  writeGranted,
  writeReleased,
  writeRenewed,
  writeTrailRecord,
} from '../../lock/journal/plain-effects.ts';
import { TrailKind } from '../../lock/journal/trail.ts';
import { sizeBytesBound } from '../../lock/slot.ts';
import type { Arena } from '../../lock/table/arena.ts';
import { RowFlag } from '../../lock/table/row-kinds.ts';
import { GRANTED_UNIT_MS, RowBits, RowField } from '../../lock/table/row-layout.ts';
import {
  addMetadata,
  disarm,
  findRow,
  initRow,
  removeRow,
  setLengths,
  setListener,
} from '../../lock/table/rows.ts';
import { SummaryField, SummaryFlag } from '../../lock/table/slot-summary.ts';
import {
  HOLDER_EXPIRES_AT,
  STATE_HOLDER_EXPIRES_AT,
  VERDICT_EXPIRES_AT,
} from '../../protocol/binary/response.ts';
import { BatchBytes, readRecord, RecordBits, RecordField } from '../channel/op-record.ts';
import type { NotificationWriter } from '../responses/notification-writer.ts';
import { ResponseFlag, type Round } from '../responses/round.ts';
import type { RoundTrips } from '../round-trips.ts';
import { writeClaim, writeLockHeld, writeNoContent, writeState, writeVerdict } from './plain-responses.ts';
import type { ServedSlots } from './served-slots.ts';

const { SIZE, KIND, FLAGS, ID, CONNECTION, HASH, RECEIVED_AT, FENCING_TOKEN, TTL, ORIGIN, SLOT } =
  RecordField;
const { KEY_LENGTH, OWNER_LENGTH, METADATA_LENGTH, TOKEN_LENGTH, PRINCIPAL_LENGTH, KEY } = RecordField;
const { HAS_ADDRESS, KIND_BITS } = RecordBits;
const { COUNTER, CHANGED_IN, SERVED_FROM, TEXT_BYTES, COUNT, HELD, TABLE, SUMMARY_BYTES } = SummaryField;
const { FLAGS: SLOT_FLAGS } = SummaryField;
const { EXTRAS, CLEAN } = SummaryFlag;
const { PROMISED, FREE, TTL: ROW_TTL, LENGTHS, MORE, GRANTED, HEAD_BYTES } = RowField;
const { TOKEN_LENGTH: ROW_TOKEN_LENGTH, PRINCIPAL_LENGTH: ROW_PRINCIPAL_LENGTH } = RowField;
const { NOT_BARE, OWNER_SHIFT } = RowBits;
const { acquire: ACQUIRE, renew: RENEW, release: RELEASE, get: GET, verify: VERIFY } = Kind;
const { events: EVENTS, forwarded: FORWARDED, madeToken: MADE_TOKEN } = OpFlag;
const { hasEffect: HAS_EFFECT, hasTimes: HAS_TIMES, hasToken: HAS_TOKEN } = ResponseFlag;

/** An op with any other flag takes the general path. */
const PLAIN_FLAGS = OpFlag.full | MADE_TOKEN | FORWARDED | EVENTS;
const CLAIM_RESPONSE = HAS_EFFECT | HAS_TIMES | ResponseFlag.promisesClaim | ResponseFlag.startsTtl;

/** What the fast path needs from the round trips of its shard. */
type Rounds = Pick<RoundTrips, 'openRoundNumber' | 'slotChanged'>;

/**
 * In the methods below, `record` is the op's offset in the batch, and `at` is the position
 * of the lock's row in `arena`; 0 = the lock is free.
 */
export class FastPath {
  private readonly served: ServedSlots;
  private readonly summaries: DataView;
  private readonly notifications: NotificationWriter;
  private readonly rounds: Rounds;
  private readonly requestTimeoutMs: number;
  private readonly op = new Op();
  private readonly event = new PlainEvent();

  // Set by `begin`.
  private isOpen = false;
  private batch = new BatchBytes(new ArrayBuffer(0));
  private view = this.batch.view;
  private round: Round;
  private roundNumber = 0;
  private now = 0;

  constructor(
    served: ServedSlots,
    notifications: NotificationWriter,
    rounds: Rounds,
    requestTimeoutMs: number,
  ) {
    this.served = served;
    this.summaries = served.summaries;
    this.notifications = notifications;
    this.rounds = rounds;
    this.requestTimeoutMs = requestTimeoutMs;
    this.round = notifications.round;
  }

  /**
   * Call before deciding ops of `batch`, and again whenever another round has been opened.
   *
   * @param isOpen false if the shard can't decide ops now, or must check each one
   */
  begin(batch: BatchBytes, now: number, isOpen: boolean): void {
    this.isOpen = isOpen;
    this.batch = batch;
    this.view = batch.view;
    this.round = this.notifications.round;
    this.roundNumber = this.rounds.openRoundNumber;
    this.now = now;
  }

  /** Declines all ops until the next `begin`. */
  close(): void {
    this.isOpen = false;
  }

  /**
   * Decides the op at `record`, whose slot this shard must serve. Returns false if the op
   * needs the general path; nothing has changed then.
   */
  decide(record: number): boolean {
    const { view, summaries } = this;
    // HAS_MORE stays in, which puts an op with options above VERIFY.
    const kind = view.getUint8(record + KIND) & ~HAS_ADDRESS;
    if (kind > VERIFY || (view.getUint8(record + FLAGS) & ~PLAIN_FLAGS) !== 0) return false;
    if (!this.isOpen || !this.round.hasCapacity()) return false;
    const slot = view.getUint16(record + SLOT, true);
    const summary = slot * SUMMARY_BYTES;
    if (summaries.getInt32(summary + SLOT_FLAGS, true) & EXTRAS && this.needsExtras(record, slot))
      return false;
    const arena = this.served.arenas[slot]!;
    const table = summaries.getInt32(summary + TABLE, true);
    const hash = view.getInt32(record + HASH, true);
    const row = findRow(arena, table, hash, view, record + KEY, view.getUint16(record + KEY_LENGTH, true));
    const at = row === 0 ? 0 : row - arena.base;
    if (at !== 0 && ((arena.u32[2 * at + MORE] & NOT_BARE) !== 0 || arena.f64[at + FREE] <= this.now))
      return false;
    if (kind === ACQUIRE) return this.acquire(record, slot, arena, table, at);
    if (kind === RELEASE) return this.release(record, slot, arena, table, at);
    if (kind === RENEW) return this.renew(record, slot, arena, at);
    if (kind === GET) return this.get(record, slot, arena, at);
    return kind === VERIFY && this.verify(record, slot, arena, at);
  }

  /** True if the key is watched, or the token belongs to an ended claim with an Idempotency-Key. */
  private needsExtras(record: number, number: number): boolean {
    const { view, batch } = this;
    const { slot } = this.served.owned[number]!;
    const keyLength = view.getUint16(record + KEY_LENGTH, true);
    if (slot.isWatchedKey(batch.bytes, record + KEY, keyLength)) return true;
    const { endedKeyed } = slot.extras;
    if (endedKeyed.count(0) === 0) return false;
    const hash = view.getInt32(record + HASH, true);
    return endedKeyed.has(
      0,
      hash,
      view,
      record + KEY + keyLength,
      view.getUint8(record + TOKEN_LENGTH),
      this.now,
    );
  }

  // ---- the rules

  private acquire(record: number, slot: number, arena: Arena, table: number, at: number): boolean {
    const { view, summaries, now } = this;
    const summary = slot * SUMMARY_BYTES;
    if (now - view.getFloat64(record + RECEIVED_AT, true) > this.requestTimeoutMs) return false;
    const hash = view.getInt32(record + HASH, true);
    const tokenAt = record + KEY + view.getUint16(record + KEY_LENGTH, true);
    if (arena.ended!.has(table, hash, view, tokenAt, view.getUint8(record + TOKEN_LENGTH), now)) return false;
    if (at !== 0) return !this.hasToken(record, arena, at) && this.rejectAsHeld(record, slot, arena, at);
    const rows = summaries.getInt32(summary + COUNT, true);
    if (sizeBytesBound(rows, summaries.getFloat64(summary + TEXT_BYTES, true)) >= LIMITS.slotBytesMax)
      return false;
    if (arena.isOutOfSpace) return false;
    const granted = this.insert(record, slot, arena, table);
    writeGranted(this.round.effects, slot, arena, granted);
    if (this.round.effects.trail !== undefined) this.audit(TrailKind.granted, record, slot, arena, granted);
    const weight = this.notifications.activity.sampleGrant();
    if (weight !== 0) this.notifications.activity.countGrants(this.opAt(record), weight);
    this.respondWithClaim(record, 201, arena, granted);
    return true;
  }

  private rejectAsHeld(record: number, slot: number, arena: Arena, at: number): true {
    const { activity, rejectedRequests } = this.notifications;
    const weight = activity.sampleWait();
    if (weight !== 0) activity.countWaits(this.opAt(record), weight);
    rejectedRequests?.see(this.opAt(record));
    const start = writeLockHeld(this.round.responses, this.view.getInt32(record + ID, true), arena, at);
    const i = this.addResponse(record, slot, CODES.lock_held.wire, HAS_TIMES, start);
    this.round.setRow(i, arena.base + at, arena.f64[at], start + HOLDER_EXPIRES_AT);
    return true;
  }

  private renew(record: number, slot: number, arena: Arena, at: number): boolean {
    const { view } = this;
    const { effects } = this.round;
    if (!this.isHolder(record, arena, at) || view.getUint16(record + METADATA_LENGTH, true) > 0) return false;
    const ttlMs = view.getUint32(record + TTL, true) || arena.u32[2 * at + ROW_TTL];
    if (ttlMs !== arena.u32[2 * at + ROW_TTL] || effects.hasAllRenewals) {
      arena.u32[2 * at + ROW_TTL] = ttlMs;
      writeRenewed(effects, slot, this.nextNumber(slot), arena, at);
      if (effects.trail !== undefined) this.audit(TrailKind.renewed, record, slot, arena, at);
    }
    this.respondWithClaim(record, 200, arena, at);
    return true;
  }

  private release(record: number, slot: number, arena: Arena, table: number, at: number): boolean {
    if (!this.isHolder(record, arena, at)) return false;
    const { view, now, round } = this;
    const grantedAt = arena.u32[2 * at + GRANTED] * GRANTED_UNIT_MS;
    this.notifications.counters.recordHold(grantedAt === 0 ? 0 : Math.max(0, now - grantedAt));
    writeReleased(round.effects, slot, this.nextNumber(slot), arena, at);
    if (round.effects.trail !== undefined) this.audit(TrailKind.released, record, slot, arena, at);
    const hash = view.getInt32(record + HASH, true);
    const tokenAt = record + KEY + view.getUint16(record + KEY_LENGTH, true);
    arena.ended!.add(table, hash, view, tokenAt, view.getUint8(record + TOKEN_LENGTH), now);
    this.countRows(slot, -1, -removeRow(arena, table, at, hash));
    this.addResponse(
      record,
      slot,
      0,
      HAS_EFFECT,
      writeNoContent(round.responses, view.getInt32(record + ID, true)),
    );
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
    if (at !== 0) this.round.setRow(i, arena.base + at, arena.f64[at], start + STATE_HOLDER_EXPIRES_AT);
    return true;
  }

  private verify(record: number, slot: number, arena: Arena, at: number): true {
    const { view, round } = this;
    const wanted = view.getFloat64(record + FENCING_TOKEN, true);
    const isCurrent = wanted > 0 ? at !== 0 && arena.f64[at] === wanted : this.isHolder(record, arena, at);
    const start = writeVerdict(
      round.responses,
      view.getInt32(record + ID, true),
      isCurrent ? arena.f64[at] : 0,
    );
    const i = this.addResponse(record, slot, 0, isCurrent ? HAS_TIMES : 0, start);
    if (isCurrent) round.setRow(i, arena.base + at, arena.f64[at], start + VERDICT_EXPIRES_AT);
    return true;
  }

  // ---- comparing a record with the row of its key

  /** True if the lock is held, and the op has the claim's token and principal. */
  private isHolder(record: number, arena: Arena, at: number): boolean {
    if (at === 0 || !this.hasToken(record, arena, at)) return false;
    const length = this.view.getUint8(record + PRINCIPAL_LENGTH);
    if (length !== arena.view.getUint8(8 * at + ROW_PRINCIPAL_LENGTH)) return false;
    return length === 0 || this.hasPrincipal(record, arena, at, length);
  }

  private hasToken(record: number, arena: Arena, at: number): boolean {
    const { view } = this;
    const keyLength = view.getUint16(record + KEY_LENGTH, true);
    const length = view.getUint8(record + TOKEN_LENGTH);
    return (
      length === arena.view.getUint8(8 * at + ROW_TOKEN_LENGTH) &&
      equalWords(arena.view, 8 * at + HEAD_BYTES + keyLength, view, record + KEY + keyLength, length)
    );
  }

  /** Call only if key and token are equal. */
  private hasPrincipal(record: number, arena: Arena, at: number, length: number): boolean {
    const { view } = this;
    const both = view.getUint16(record + KEY_LENGTH, true) + view.getUint8(record + TOKEN_LENGTH);
    const labels =
      view.getUint16(record + OWNER_LENGTH, true) + view.getUint16(record + METADATA_LENGTH, true);
    const inRow = 8 * at + HEAD_BYTES + both + (arena.u32[2 * at + LENGTHS] >>> OWNER_SHIFT);
    return equalWords(arena.view, inRow, view, record + KEY + both + labels, length);
  }

  // ---- changing the slot

  /** Adds the claim that the op acquires. Returns its position in the arena. */
  private insert(record: number, slot: number, arena: Arena, table: number): number {
    const { view } = this;
    const hash = view.getInt32(record + HASH, true);
    const keyLength = view.getUint16(record + KEY_LENGTH, true);
    const tokenLength = view.getUint8(record + TOKEN_LENGTH);
    const ownerLength = view.getUint16(record + OWNER_LENGTH, true);
    const metadataLength = view.getUint16(record + METADATA_LENGTH, true);
    const principalLength = view.getUint8(record + PRINCIPAL_LENGTH);
    const ttlMs = view.getUint32(record + TTL, true) || LIMITS.ttlMsDefault;
    // Key, token and owner are adjacent in both the record and the row.
    const length = keyLength + tokenLength + ownerLength;
    const at = arena.allocateBlock(HEAD_BYTES + length + principalLength, 0);
    initRow(arena, at, this.nextNumber(slot), hash, ttlMs, principalLength > 0 ? RowFlag.principal : 0);
    setLengths(arena, at, table, keyLength, tokenLength, ownerLength, principalLength);
    const end = copyWords(view, record + KEY, length, arena.view, 8 * at + HEAD_BYTES);
    const metadataAt = record + KEY + length;
    if (principalLength > 0) copyWords(view, metadataAt + metadataLength, principalLength, arena.view, end);
    if (metadataLength > 0) addMetadata(arena, at, view, metadataAt, metadataLength);
    arena.indexRow(table, hash, arena.base + at);
    this.countRows(slot, 1, length + principalLength + metadataLength);
    return at;
  }

  /** Returns the number of the slot's next effect, and records that the slot changes in this round. */
  private nextNumber(slot: number): number {
    const { summaries } = this;
    const summary = slot * SUMMARY_BYTES;
    const number = summaries.getFloat64(summary + COUNTER, true) + 1;
    summaries.setFloat64(summary + COUNTER, number, true);
    summaries.setFloat64(summary + CHANGED_IN, this.roundNumber, true);
    if (summaries.getInt32(summary + SLOT_FLAGS, true) & CLEAN)
      this.rounds.slotChanged(this.served.owned[slot]!);
    return number;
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

  /** Responds to a grant or renewal. The claim can't expire until delivery starts its TTL. */
  private respondWithClaim(record: number, status: number, arena: Arena, at: number): void {
    const { view, round } = this;
    const flags = view.getUint8(record + FLAGS);
    disarm(arena, at);
    if (flags & EVENTS) {
      const peer = flags & FORWARDED ? view.getUint32(record + CONNECTION, true) : 0;
      setListener(arena, at, peer, view.getUint32(record + ORIGIN, true));
    }
    const start = writeClaim(round.responses, view.getInt32(record + ID, true), status, flags, arena, at);
    const slot = view.getUint16(record + SLOT, true);
    const i = this.addResponse(record, slot, 0, CLAIM_RESPONSE | (flags & MADE_TOKEN ? HAS_TOKEN : 0), start);
    round.setClaim(i, arena.base + at, arena.f64[at], arena.u32[2 * at + ROW_TTL], arena.f64[at + PROMISED]);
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
