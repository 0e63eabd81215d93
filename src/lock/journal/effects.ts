/**
 * Writes the machine's decisions as bytes: the entries of the journal. docs/internals/journal.md
 * has the full grammar. In short:
 *
 *   entry     := version:u8 (time | base | common | effect)*      the first three: shared-values.ts
 *   effect    := head:u8 slot:varint number:varint body     head = kind | flags
 *   granted   := claim                                      its fencing token is `number`
 *   renewed   := meant ttlMs:varint [metadataLength:varint metadata]
 *   ended     := meant                                      flags = reason
 *   queued    := claim                                      a waiter
 *   promoted  := meant                                      the waiter's fencing token is `number`
 *   withdrawn := meant                                      flags = reason
 *   cleared   := meant [reasonLength:varint] [principalLength:varint] reason principal
 *   opened    := stub                                       a session, or the stub of one or of a batch
 *   closed    := meant                                      flags = reason
 *   confirmed := meant                                      a batch
 *   joined    := meant slot:varint                          a slot of a session
 *   downgraded := meant                                     an exclusive claim becomes shared
 *   adopted   := meant ttlMs:varint tokenLength:u8 token [ownerLength:varint owner]    a claim gets another token
 *   raised    := to:varint                                  the next effect has the number to + 1
 *   jobs      := change                                     the records of firings: job-records.ts
 *   forgotten := fingerprint:varint                         kind `raised` with a flag: a session's expiry
 *   meant     := hash:u32 back:varint
 *
 * An effect states the result of a decision, not the request. So a replay needs none of
 * the rules of locks. `back` is the effect's number minus the number of the row that it
 * changes. For the many short claims it takes only one or two bytes.
 */
import { LIMITS } from '../../platform/limits.ts';
import type { Op } from '../../platform/op.ts';
import { ByteReader, ByteWriter, JournalError, putVarint } from './codec.ts';
import {
  JOB_CHANGE_BYTES_MAX,
  type JobChange,
  JobChangeKind,
  readJobChange,
  type StoredJobChange,
  writeJobChange,
} from './job-records.ts';
import type { SessionSlot } from '../session-state/session-slots.ts';
import {
  CLAIM_BYTES_MAX,
  ClaimFlag,
  claimFlags,
  ClaimRecord,
  readClaim,
  readMetadataLength,
  readPrincipalLength,
  readStub,
  readTtl,
  STUB_BYTES_MAX,
  stubFlags,
  writeClaim,
  writeStub,
} from './records.ts';
import {
  BASE_BYTES_MAX,
  BASE_HEAD,
  Common,
  putBase,
  putTime,
  TIME_BYTES,
  TIME_HEAD,
} from './shared-values.ts';
import type { Arena } from '../table/arena.ts';
import { EndReason, WithdrawReason, RowKind } from '../table/row-kinds.ts';
import type { Slot } from '../slot.ts';
import type { FiringEvent } from './trail.ts';
import type { TrailWriter } from './trail-writer.ts';

/** Each effect is complete by itself. Releases before 0.13.0 wrote it. */
export const ENTRY_VERSION = 1;
/** The effects share a base and common fields. */
export const COMPACT_VERSION = 2;

/**
 * Counters begin at the clock's microseconds (worker/ops/slots/token-floor.ts), so those of slots that were first used
 * within a second of each other differ by less than this. A base this far below one of them gives each three bytes.
 */
const BASE_MARGIN = 2 ** 20;
/** A number further above the base would save at most a byte, so it gets a new base. */
const ABOVE_BASE_MAX = 2 ** 42 - 1;

export const EffectKind = {
  granted: 1,
  renewed: 2,
  ended: 3,
  queued: 4,
  promoted: 5,
  withdrawn: 6,
  cleared: 7,
  opened: 8,
  closed: 9,
  confirmed: 10,
  joined: 11,
  /** Readers of format 1 of claims reject this kind. */
  downgraded: 12,
  adopted: 13,
  raised: 14,
  jobs: 15,
} as const;

export const ClearedFlag = {
  /** Ends only the given claim, not all holders of its lock. */
  one: 0x10,
  reason: 0x20,
  principal: 0x40,
} as const;

/** Flag of `cleared` and `closed`: the slot records the loss for the keep-alives of sessions. */
const RECORDED = 0x80;
/** Flag of the kind `raised`, which makes it the effect `forgotten`. */
const FORGOTTEN = 0x10;

/** Flag of `adopted`. */
const WITH_OWNER = 0x10;

/** Flag of `joined`: the slot has locks of the session. */
const JOINED_ACTIVE = 0x10;

export const SLOT_MAX = 0xffff;
const KIND_BITS = 0x0f;
/** With a new base, after which the number has three bytes. */
const HEAD_BYTES_MAX = BASE_BYTES_MAX + 1 + 3 + 3;
const RAISED_BYTES_MAX = HEAD_BYTES_MAX + 8;
/** Common fields take one more byte than the same fields in a claim. */
const EFFECT_ONE_MAX = HEAD_BYTES_MAX + CLAIM_BYTES_MAX + 1;

/** The maximum size of the effect for a waiter that is granted or leaves, or for a claim that expires. */
export const SHORT_EFFECT_BYTES_MAX = HEAD_BYTES_MAX + 4 + 8;
export const JOB_EFFECT_BYTES_MAX = HEAD_BYTES_MAX + JOB_CHANGE_BYTES_MAX;
export const JOINED_BYTES_MAX = SHORT_EFFECT_BYTES_MAX + 3;

/** The most bytes that one op appends itself: a jump, and a claim with the stubs of a session and a batch, or its firing. */
export const OWN_BYTES_MAX =
  RAISED_BYTES_MAX + EFFECT_ONE_MAX + Math.max(2 * (HEAD_BYTES_MAX + STUB_BYTES_MAX), JOB_EFFECT_BYTES_MAX);

/**
 * The space that one op needs: its own effects, and the ends of an expired claim and its firing,
 * session, batch and delay. There may be thousands of other expired claims and
 * waiting clients. They are handled while there is space, and the rest later.
 */
export const EFFECT_BYTES_MAX = OWN_BYTES_MAX + 4 * SHORT_EFFECT_BYTES_MAX + JOB_EFFECT_BYTES_MAX;

/** The entry that is being filled. One object is reused: `reset` begins the next entry in the same bytes. */
export class EffectWriter extends ByteWriter {
  /** Bytes reserved before the entry for the header of a storage engine. */
  readonly headroom: number;
  /** Where the entry begins: at `headroom`, until it is stamped. */
  start = 0;
  /** Number of effects in the entry. */
  count = 0;
  /** Also receives every effect; undefined: there is no audit trail. */
  readonly trail: TrailWriter | undefined;
  /** Whether renewals of claims that change nothing are effects too. */
  readonly hasAllRenewals: boolean;
  /** The rows that the effects changed or removed, as `granted` or `queued` would add them again (undo.ts). */
  oldRows: EffectWriter | undefined = undefined;
  private base = 0;
  private readonly common = new Common();

  /** @param capacity bytes in total, headroom included */
  constructor(capacity: number, headroom: number, trail?: TrailWriter) {
    super(new Uint8Array(capacity), headroom);
    this.headroom = headroom;
    this.trail = trail;
    this.hasAllRenewals = trail?.hasAllRenewals ?? false;
    this.reset();
  }

  reset(): void {
    this.at = this.start = this.headroom;
    this.count = this.base = this.common.at = 0;
    this.u8(COMPACT_VERSION);
    this.oldRows?.reset();
  }

  /** Puts the wall clock's time in front of the effects, so that no op pays for it. Takes TIME_BYTES of the headroom. */
  stamp(wallMs: number): void {
    this.start = this.headroom - TIME_BYTES;
    this.bytes[this.start] = COMPACT_VERSION;
    putTime(this.view, this.start + 1, wallMs);
  }

  /** In `oldRows`, each row follows its `grantedAt`. */
  saveTime(grantedAt: number): void {
    this.at = putTime(this.view, this.at, grantedAt);
  }

  /** Returns `oldRows`, unless it is full, or a slot with this many rows is cheap to load instead. */
  oldRowsFor(rows: number): EffectWriter | undefined {
    if (rows < LIMITS.undoRowsMin) return undefined;
    this.oldRows ??= new EffectWriter(LIMITS.undoBytesPerEntryByte * this.bytes.length, 0);
    return this.oldRows.bytesLeft() < TIME_BYTES + EFFECT_ONE_MAX ? undefined : this.oldRows;
  }

  /** Call this before a row is changed. The effects that remove or promote a row do so themselves. */
  saveRow(slot: Slot, row: number): void {
    const oldRows = this.oldRowsFor(slot.count);
    oldRows?.saveTime(slot.grantedAt(row));
    if (slot.kind(row) === RowKind.claim) oldRows?.granted(slot, row);
    else if (slot.kind(row) === RowKind.waiter) oldRows?.queued(slot, row);
  }

  /**
   * Bytes that may still be appended. The caller decides an op only if at least
   * EFFECT_BYTES_MAX are left.
   */
  bytesLeft(): number {
    return this.bytes.length - this.at;
  }

  /** Sets the op that causes the next effects; undefined: no request causes them. */
  begins(op: Op | undefined): void {
    if (this.trail !== undefined) this.trail.op = op;
  }

  /** The number of the effect is the claim's fencing token. */
  granted(slot: Slot, row: number): void {
    this.trail?.granted(slot, row);
    this.claim(EffectKind.granted, slot, row);
  }

  /**
   * The number of the effect becomes the number of the waiter.
   *
   * @param hasEvent false hides the effect from the audit trail
   */
  queued(slot: Slot, row: number, hasEvent = true): void {
    if (hasEvent) this.trail?.queued(slot, row);
    else this.trail?.none(slot);
    this.claim(EffectKind.queued, slot, row);
  }

  // The effects below take the slot's counter as their number.

  /** The counter jumps to `to`. */
  raised(slot: Slot, to: number): void {
    this.trail?.raised(slot, to);
    this.begin(EffectKind.raised, slot, slot.counter, RAISED_BYTES_MAX);
    this.varint(to);
  }

  /** Writes the row's TTL, and its metadata if that was replaced. */
  renewed(slot: Slot, row: number, withMetadata: boolean): void {
    this.trail?.renewed(slot, row);
    const { claims } = slot;
    this.meant(
      EffectKind.renewed | (withMetadata ? ClaimFlag.metadata : 0),
      slot,
      row,
      7 + LIMITS.metadataBytesMax,
    );
    this.varint(claims.ttlMs(row));
    if (!withMetadata) return;
    const length = claims.metadataLength(row);
    this.varint(length);
    this.copyWords(claims.arena.view, claims.metadataAt(row), length);
  }

  /** Call this after the row has become shared. */
  downgraded(slot: Slot, row: number): void {
    this.trail?.downgraded(slot, row);
    this.meant(EffectKind.downgraded, slot, row);
  }

  /** Call this after the row has got its new token, TTL and owner. The audit trail shows a renewal. */
  adopted(slot: Slot, row: number, withOwner = false): void {
    const { claims } = slot;
    this.trail?.renewed(slot, row);
    const head = EffectKind.adopted | (withOwner ? WITH_OWNER : 0);
    this.meant(head, slot, row, 8 + LIMITS.tokenBytesMax + LIMITS.ownerBytesMax);
    this.varint(claims.ttlMs(row));
    this.u8(claims.tokenLength(row));
    this.copyWords(claims.arena.view, claims.tokenAt(row), claims.tokenLength(row));
    if (!withOwner) return;
    this.varint(claims.ownerLength(row));
    this.copyWords(claims.arena.view, claims.ownerAt(row), claims.ownerLength(row));
  }

  ended(slot: Slot, row: number, reason: EndReason): void {
    this.trail?.ended(slot, row, reason);
    this.saveRow(slot, row);
    this.meant(EffectKind.ended | (reason << 4), slot, row);
  }

  /** Call this before the row gets its fencing token. */
  promoted(slot: Slot, row: number): void {
    this.trail?.promoted(slot, row);
    this.saveRow(slot, row);
    this.meant(EffectKind.promoted, slot, row);
  }

  /** `hasEvent` is as in `queued`. */
  withdrawn(slot: Slot, row: number, reason: WithdrawReason, hasEvent = true, adminOp?: Op): void {
    if (hasEvent) this.trail?.withdrawn(slot, row, reason, adminOp);
    else this.trail?.none(slot);
    this.saveRow(slot, row);
    this.meant(EffectKind.withdrawn | (reason << 4), slot, row);
  }

  /** `op` says who cleared the lock and why. */
  cleared(slot: Slot, row: number, onlyThis: boolean, op: Op, isRecorded = false): void {
    this.trail?.cleared(slot, row, onlyThis, op);
    const flags =
      (onlyThis ? ClearedFlag.one : 0) |
      (isRecorded ? RECORDED : 0) |
      (op.metadataLength > 0 ? ClearedFlag.reason : 0) |
      (op.principalLength > 0 ? ClearedFlag.principal : 0);
    this.meant(EffectKind.cleared | flags, slot, row, 3 + LIMITS.reasonBytesMax + LIMITS.principalBytesMax);
    if (op.metadataLength > 0) this.varint(op.metadataLength);
    if (op.principalLength > 0) this.varint(op.principalLength);
    this.copy(op.bytes, op.metadataAt, op.metadataLength);
    this.copy(op.bytes, op.principalAt, op.principalLength);
  }

  opened(slot: Slot, row: number): void {
    this.trail?.opened(slot, row);
    this.begin(EffectKind.opened | stubFlags(slot, row), slot, slot.counter, HEAD_BYTES_MAX + STUB_BYTES_MAX);
    writeStub(this, slot, row);
  }

  closed(slot: Slot, row: number, reason: EndReason, isRecorded = false): void {
    this.trail?.closed(slot, row, reason);
    this.meant(EffectKind.closed | (reason << 4) | (isRecorded ? RECORDED : 0), slot, row);
  }

  /** The slot forgets that a session with this fingerprint has lost claims. */
  forgotten(slot: Slot, fingerprint: number): void {
    this.trail?.none(slot);
    this.begin(EffectKind.raised | FORGOTTEN, slot, slot.counter, RAISED_BYTES_MAX);
    this.varint(fingerprint);
  }

  confirmed(slot: Slot, row: number): void {
    this.trail?.confirmed(slot, row);
    this.meant(EffectKind.confirmed, slot, row);
  }

  joined(slot: Slot, row: number, of: number, state: SessionSlot): void {
    this.trail?.none(slot);
    this.meant(EffectKind.joined | (state === 0 ? 0 : JOINED_ACTIVE), slot, row, 3);
    this.varint(of);
  }

  /** Like `joined` with the state `pending` for each of `slots`, but several times faster. Advances the slot's counter. */
  joinedPending(slot: Slot, row: number, slots: readonly number[]): void {
    this.reserve(slots.length * JOINED_BYTES_MAX);
    const { view, trail } = this;
    const [hash, session] = [slot.claims.hash(row), slot.claims.fencingToken(row)];
    for (const of of slots) {
      const number = ++slot.counter;
      trail?.none(slot);
      const at = this.putHead(EffectKind.joined, slot.number, number);
      view.setInt32(at, hash, true);
      this.at = putVarint(view, putVarint(view, at + 4, number - session), of);
    }
  }

  /** Call this before the change is applied. Without an `event`, the audit trail doesn't show it. */
  jobsChanged(slot: Slot, change: JobChange, event: FiringEvent | undefined): void {
    if (event === undefined || change.kind === 'clock') this.trail?.none(slot);
    else this.trail?.firing(slot, change, event);
    this.begin(EffectKind.jobs | JobChangeKind[change.kind], slot, slot.counter, JOB_EFFECT_BYTES_MAX);
    writeJobChange(this, change, slot.jobTable().clockMs);
  }

  /** Begins an effect without checking for space. Returns the offset of its body; the caller must advance `at`. */
  putHead(head: number, slot: number, number: number): number {
    let aboveBase = number - this.base;
    if (aboveBase < 0 || aboveBase > ABOVE_BASE_MAX) {
      aboveBase = Math.min(number, BASE_MARGIN);
      this.putBase(number - aboveBase);
    }
    const { view, at } = this;
    this.count++;
    view.setUint8(at, head);
    return putVarint(view, putVarint(view, at + 1, slot), aboveBase);
  }

  /** Call this before the head of a claim. `at` is the row's position in the arena. */
  putCommon(arena: Arena, at: number): void {
    const ownerAt = arena.keyAt(at) + arena.keyLength(at) + arena.tokenLength(at);
    this.common.write(
      this,
      arena.ttlMs(at),
      arena.view,
      ownerAt,
      arena.ownerLength(at),
      arena.principalLength(at),
    );
  }

  private putBase(base: number): void {
    this.base = base;
    this.at = putBase(this.view, this.at, base);
  }

  private meant(head: number, slot: Slot, row: number, more = 0): void {
    const { claims } = slot;
    this.begin(head, slot, slot.counter, SHORT_EFFECT_BYTES_MAX + more);
    this.u32(claims.hash(row));
    this.varint(slot.counter - claims.fencingToken(row));
  }

  private claim(kind: number, slot: Slot, row: number): void {
    this.reserve(EFFECT_ONE_MAX);
    this.putCommon(slot.arena, row - slot.arena.base);
    this.at = this.putHead(kind | claimFlags(slot, row, true), slot.number, slot.fencingToken(row));
    writeClaim(this, slot, row, true);
  }

  private begin(head: number, slot: Slot, number: number, bytes: number): void {
    this.reserve(bytes);
    this.at = this.putHead(head, slot.number, number);
  }

  private reserve(bytes: number): void {
    // A typed array silently ignores writes past its end.
    if (this.bytesLeft() < bytes) throw new RangeError('the entry has no space for an effect');
  }
}

/** One effect that was read. One object is reused as a cursor over an entry. */
export class Effect extends ClaimRecord {
  /** The range of the whole effect in `bytes`. */
  at = 0;
  end = 0;
  /** What that range must be read with: the entry's version, and the values that it shares. */
  version = 0;
  base = 0;
  readonly common = new Common();
  kind = 0;
  slot = 0;
  /** The number of the effect in its slot: one more than the counter before it. */
  number = 0;
  /** The slot's counter after the effect: `number`, except after `raised`. */
  counter = 0;
  /** For `ended`, `withdrawn` and `closed`, else 0. */
  reason = 0;
  /** For `cleared`: ClearedFlag. The text of the reason is in `metadata`. */
  cleared = 0;
  /** For `cleared` and `closed`: see `SessionLosses`. */
  isRecorded = false;
  /** For the kind `raised`: the fingerprint if the effect is `forgotten`, else −1. */
  forgotten = -1;
  /** For `joined`. */
  joinedSlot = 0;
  joinedState: SessionSlot = 0;
  /** For `jobs`. */
  jobChange: StoredJobChange = { kind: 'clock', clockMs: 0 };
}

const effect = new Effect();
const reader = new ByteReader(effect.bytes, 0, 0);

/**
 * Calls `visit` with each effect of the entry in bytes[at, end). The effect is valid
 * only during the call, and `visit` must not call readEffects.
 *
 * @throws JournalError after `visit` got all effects before the malformed one
 */
export function readEffects(
  bytes: Uint8Array,
  at: number,
  end: number,
  visit: (effect: Effect) => void,
): void {
  effect.bytes = bytes;
  reader.bytes = bytes;
  reader.at = at;
  reader.end = end;
  const version = reader.u8();
  if (version !== ENTRY_VERSION && version !== COMPACT_VERSION)
    throw new JournalError(`entry version ${version} is not supported, only up to ${COMPACT_VERSION}`, at);
  effect.version = version;
  effect.timeMs = effect.base = effect.common.at = 0;
  while (!reader.done) {
    const head = bytes[reader.at];
    if ((head & KIND_BITS) === 0 && (head === TIME_HEAD || version === COMPACT_VERSION)) {
      readShared(head);
      continue;
    }
    effect.at = reader.at;
    readEffect();
    effect.end = reader.at;
    visit(effect);
  }
}

function readShared(head: number): void {
  if (head !== TIME_HEAD && head !== BASE_HEAD) return effect.common.read(reader);
  reader.at++;
  if (head === BASE_HEAD) effect.base = reader.varint('base', 0, Number.MAX_SAFE_INTEGER);
  else effect.timeMs = reader.u32() + (reader.u8() + 256 * reader.u8()) * 2 ** 32;
}

function readEffect(): void {
  const headAt = reader.at;
  const head = reader.u8();
  const flags = head & ~KIND_BITS;
  effect.kind = head & KIND_BITS;
  effect.slot = reader.varint('slot', 0, SLOT_MAX);
  const numberAt = reader.at;
  const number = effect.base + reader.varint('number', 0, Number.MAX_SAFE_INTEGER);
  if (number < 1 || number > Number.MAX_SAFE_INTEGER) reader.fail('number is 0 or above 2^53 - 1', numberAt);
  effect.counter = effect.number = number;
  effect.reason = 0;
  switch (effect.kind) {
    case EffectKind.raised:
      return readRaised(flags, headAt);
    case EffectKind.granted:
    case EffectKind.queued:
      effect.fencingToken = effect.number;
      if (effect.version === ENTRY_VERSION) return readClaim(reader, flags, effect);
      if (effect.common.at === 0) reader.fail('a claim comes before its common fields', headAt);
      return readClaim(reader, flags, effect, effect.common);
    case EffectKind.renewed:
      rejectFlags(flags & ~ClaimFlag.metadata, headAt);
      readMeant();
      effect.ttlMs = readTtl(reader);
      effect.metadataLength = flags === 0 ? 0 : readMetadataLength(reader);
      effect.metadataAt = reader.skip(effect.metadataLength);
      return;
    case EffectKind.ended:
      return readReason(flags, EndReason.sessionEnded, headAt);
    case EffectKind.withdrawn:
      return readReason(flags, WithdrawReason.lost, headAt);
    case EffectKind.closed:
      effect.isRecorded = (flags & RECORDED) !== 0;
      return readReason(flags & ~RECORDED, EndReason.expired, headAt);
    case EffectKind.promoted:
    case EffectKind.confirmed:
    case EffectKind.downgraded:
      rejectFlags(flags, headAt);
      return readMeant();
    case EffectKind.adopted:
      return readAdopted(flags, headAt);
    case EffectKind.cleared:
      effect.isRecorded = (flags & RECORDED) !== 0;
      return readCleared(flags & ~RECORDED, headAt);
    case EffectKind.opened:
      effect.fencingToken = effect.number;
      return readStub(reader, flags, effect);
    case EffectKind.joined:
      rejectFlags(flags & ~JOINED_ACTIVE, headAt);
      readMeant();
      effect.joinedSlot = reader.varint('slot', 0, SLOT_MAX);
      effect.joinedState = flags === 0 ? 0 : 1;
      return;
    case EffectKind.jobs:
      effect.jobChange = readJobChange(reader, flags, effect.number);
      return;
    default:
      reader.fail(`unknown effect kind ${effect.kind}`, headAt);
  }
}

function readRaised(flags: number, headAt: number): void {
  rejectFlags(flags & ~FORGOTTEN, headAt);
  effect.forgotten = flags === 0 ? -1 : reader.varint('fingerprint', 0, Number.MAX_SAFE_INTEGER);
  if (flags === 0) effect.counter = reader.varint('to', effect.number + 1, LIMITS.tokenFloorMax);
}

function readReason(flags: number, max: number, headAt: number): void {
  effect.reason = flags >>> 4;
  if (effect.reason < 1 || effect.reason > max) reader.fail(`unknown end reason ${effect.reason}`, headAt);
  readMeant();
}

function readAdopted(flags: number, headAt: number): void {
  rejectFlags(flags & ~WITH_OWNER, headAt);
  readMeant();
  effect.ttlMs = readTtl(reader);
  effect.tokenLength = reader.varint('tokenLength', 1, LIMITS.tokenBytesMax);
  effect.tokenAt = reader.skip(effect.tokenLength);
  effect.ownerLength = flags & WITH_OWNER ? reader.varint('ownerLength', 1, LIMITS.ownerBytesMax) : 0;
  effect.ownerAt = reader.skip(effect.ownerLength);
}

function readCleared(flags: number, headAt: number): void {
  rejectFlags(flags & ~(ClearedFlag.one | ClearedFlag.reason | ClearedFlag.principal), headAt);
  readMeant();
  effect.cleared = flags;
  effect.metadataLength =
    flags & ClearedFlag.reason ? reader.varint('reasonLength', 1, LIMITS.reasonBytesMax) : 0;
  effect.principalLength = flags & ClearedFlag.principal ? readPrincipalLength(reader) : 0;
  effect.metadataAt = reader.skip(effect.metadataLength);
  effect.principalAt = reader.skip(effect.principalLength);
}

/** Rejects flags that this version does not know. */
function rejectFlags(flags: number, headAt: number): void {
  if (flags !== 0) reader.fail('the effect has flags of a later version', headAt);
}

/** Reads which claim, waiter, session or stub the effect changes. */
function readMeant(): void {
  effect.keyLength = 0;
  effect.tokenLength = 0;
  effect.ownerLength = 0;
  effect.metadataLength = 0;
  effect.principalLength = 0;
  effect.hash = reader.u32();
  // The bound is checked here, because V8 would allocate a number of this size to pass it.
  const backAt = reader.at;
  effect.fencingToken = effect.number - reader.varint('back', 1, Number.MAX_SAFE_INTEGER);
  if (effect.fencingToken < 1) reader.fail('back is not below the number of the effect', backAt);
}
