/**
 * Rebuilds a slot's state from journal entries. The effects of a slot are numbered
 * without gaps, and a jump is an effect too. So each is applied exactly once, even if entries are replayed several
 * times or from an older position.
 */
import { LIMITS, ttlPadMs } from '../../platform/limits.ts';
import { Mode } from '../../platform/op.ts';
import { restoreAge } from './claim-ages.ts';
import { JournalError } from './codec.ts';
import { ClearedFlag, type Effect, EffectKind, readEffects } from './effects.ts';
import { applyJobChange } from './job-records.ts';
import { holdersOf } from '../lock-view.ts';
import type { ClaimRecord } from './records.ts';
import { withRepairedLabels } from './session-labels.ts';
import { EndReason, RowKind, WithdrawReason } from '../table/row-kinds.ts';
import type { Slot } from '../slot.ts';
import {
  addRow,
  closeStub,
  confirmBatch,
  endClaim,
  endDelay,
  endBoundRow,
  makeShared,
  matchesMode,
  openStub,
  permitsOf,
  promote,
  recordAllForced,
  recordExpiry,
  replaceToken,
  setSessionSlot,
  type StubKind,
  stubKindOf,
  withdraw,
} from '../transitions.ts';

export interface ReplayResult {
  /** Number of effects that changed a slot. */
  readonly applied: number;
  /**
   * Number of effects that were skipped because earlier ones are missing. Replay the
   * missing entries, then this one again.
   */
  readonly early: number;
}

export type SlotOf = (slot: number) => Slot | undefined;

interface Shortcut {
  /** Is offered each new effect first. Returns true if the replay must not apply it. */
  takes(slot: Slot, effect: Effect, now: number): boolean;
}

/**
 * Applies the new effects of the entry in bytes[at, end) to the slots that `slotOf`
 * knows. Rows stay unarmed (see `rearm`). The age of ended tokens counts from `now`.
 *
 * @param wallMs the wall clock at `now`
 * @throws JournalError for malformed bytes, or for effects that contradict the state;
 *   the slots must not be used then
 */
export function replayEntry(
  bytes: Uint8Array,
  at: number,
  end: number,
  slotOf: SlotOf,
  now: number,
  wallMs = now,
  shortcut?: Shortcut,
): ReplayResult {
  let applied = 0;
  let early = 0;
  readEffects(bytes, at, end, (effect) => {
    const slot = slotOf(effect.slot);
    if (slot === undefined || effect.number <= slot.counter) return;
    if (effect.number > slot.counter + 1) {
      early++;
      return;
    }
    const contradiction = shortcut?.takes(slot, effect, now) ? '' : applyEffect(slot, effect, now, wallMs);
    if (contradiction !== '') {
      throw new JournalError(`effect ${effect.number} of slot ${effect.slot} ${contradiction}`, at);
    }
    slot.counter = effect.counter;
    applied++;
  });
  return { applied, early };
}

/**
 * Starts the full TTL of every unarmed claim, session and stub, and every lock
 * delay, at `now` (monotonic ms). The TTL starts again because the former owner may
 * have confirmed a renewal that is not in the journal. Rows of a slot that was
 * handed over keep the time that they had left. Waiters have LIMITS.reattachMs to
 * come back. `visit` schedules each row that has its own time.
 */
export function rearm(
  slot: Slot,
  now: number,
  visit: (row: number) => void,
  rows: readonly number[] = slot.rows(),
): void {
  const { claims } = slot;
  for (const row of rows) {
    if (!claims.hasOwnTime(row) && claims.kind(row) !== RowKind.waiter) continue;
    startTime(slot, row, now);
    visit(row);
  }
}

function startTime({ claims }: Slot, row: number, now: number): void {
  const ttlMs = claims.ttlMs(row);
  if (claims.kind(row) === RowKind.waiter) claims.setFreeAt(row, now + LIMITS.reattachMs);
  else if (claims.freeAt(row) !== Infinity) return;
  else if (claims.kind(row) === RowKind.delay) claims.setFreeAt(row, now + ttlMs);
  else claims.arm(row, claims.fencingToken(row), now + ttlMs, now + ttlMs + ttlPadMs(ttlMs));
}

/** Applies an effect. Returns the contradiction, '' = none. */
function applyEffect(slot: Slot, effect: Effect, now: number, wallMs: number): string {
  switch (effect.kind) {
    case EffectKind.raised:
      slot.losses?.forgetExpired(effect.forgotten);
      return '';
    case EffectKind.granted:
    case EffectKind.queued: {
      const row = loadRow(slot, effect, effect.kind === EffectKind.granted ? RowKind.claim : RowKind.waiter);
      if (typeof row === 'string') return row;
      restoreAge(slot, row, effect.timeMs, now, wallMs);
      return '';
    }
    case EffectKind.jobs:
      slot.jobTable().clockMs = effect.jobChange.clockMs;
      return applyJobChange(slot.jobTable(), effect.jobChange) ? '' : 'drops a firing that has no record';
    case EffectKind.opened:
      return loadStub(slot, effect) === 0 ? 'opens a session or batch that is already open' : '';
  }
  const row = slot.claims.findFenced(effect.hash | 0, effect.fencingToken);
  if (row === 0) return `refers to claim ${effect.fencingToken}, which does not exist`;
  if (!applyToRow(slot, row, effect, now))
    return `refers to ${effect.fencingToken}, which has kind ${slot.claims.kind(row)}`;
  if (effect.kind === EffectKind.promoted) restoreAge(slot, row, effect.timeMs, now, wallMs);
  return '';
}

/** Returns false if the effect can't apply to this row. */
function applyToRow(slot: Slot, row: number, effect: Effect, now: number): boolean {
  const { claims } = slot;
  const kind = claims.kind(row);
  const isStub = kind === RowKind.session || kind === RowKind.stub || kind === RowKind.batch;
  switch (effect.kind) {
    case EffectKind.renewed:
      if (kind === RowKind.waiter || kind === RowKind.delay) return false;
      claims.setTtlMs(row, effect.ttlMs);
      if (effect.metadataLength > 0)
        claims.setMetadata(row, effect.bytes, effect.metadataAt, effect.metadataLength);
      return true;
    case EffectKind.downgraded:
      if (kind !== RowKind.claim || claims.mode(row) !== Mode.exclusive) return false;
      makeShared(slot, row);
      return true;
    case EffectKind.adopted: {
      if (kind !== RowKind.claim || !claims.hasOwnTime(row)) return false;
      const token = effect.bytes.subarray(effect.tokenAt, effect.tokenAt + effect.tokenLength);
      const owner = effect.bytes.subarray(effect.ownerAt, effect.ownerAt + effect.ownerLength);
      claims.setTtlMs(replaceToken(slot, row, token, owner, now), effect.ttlMs);
      return true;
    }
    case EffectKind.ended:
      if (kind === RowKind.delay) endDelay(slot, row);
      else if (kind === RowKind.claim) endClaim(slot, row, effect.reason as EndReason, now);
      else return false;
      return true;
    case EffectKind.promoted:
      if (kind !== RowKind.waiter || conflicts(slot, row, claims.mode(row), claims.permits(row)))
        return false;
      promote(slot, row, effect.number);
      return true;
    case EffectKind.withdrawn:
      if (kind !== RowKind.waiter) return false;
      withdraw(slot, row, effect.reason === WithdrawReason.released, now);
      return true;
    case EffectKind.cleared: {
      if (kind !== RowKind.claim) return false;
      const holders = effect.cleared & ClearedFlag.one ? [row] : [...holdersOf(slot, row)];
      if (effect.isRecorded) recordAllForced(slot, holders, now);
      for (const holder of holders) endClaim(slot, holder, EndReason.forced, now);
      return true;
    }
    case EffectKind.closed:
      if (effect.isRecorded) recordExpiry(slot, row);
      if (kind === RowKind.stub) slot.replaysStubEnd(row, effect.reason === EndReason.released);
      if (isStub)
        closeStub(slot, row, effect.reason as EndReason, now, (onStub) => endBoundRow(slot, onStub, now));
      return isStub;
    case EffectKind.confirmed:
      if (kind === RowKind.batch) confirmBatch(slot, row, () => {});
      return kind === RowKind.batch;
    default:
      if (kind === RowKind.session) setSessionSlot(slot, row, effect.joinedSlot, effect.joinedState);
      return kind === RowKind.session;
  }
}

/** Adds a claim or waiter from a record. Returns its row, or the contradiction. */
export function loadRow(
  slot: Slot,
  record: ClaimRecord,
  kind: typeof RowKind.claim | typeof RowKind.waiter,
): number | string {
  const { claims } = slot;
  const { fencingToken: number, ttlMs, keyed } = record;
  const other = claims.find(record.bytes, record.keyAt, record.keyLength, record.hash | 0);
  if (other !== 0) {
    if (kind === RowKind.claim && conflicts(slot, other, record.mode, permitsOf(record)))
      return `grants a lock that claim ${claims.fencingToken(other)} holds`;
    const isUsed = slot.contendedLockOf(other)?.isUsed ?? true;
    if (
      isUsed &&
      !matchesMode(slot, slot.contendedLockOf(other)?.oldestRow() ?? other, record.mode, record.limit)
    )
      return `has another mode than claim ${claims.fencingToken(other)}`;
  }
  const stub = stubWithNumber(slot, record.stub, RowKind.stub);
  const batch = stubWithNumber(slot, record.batch, RowKind.batch);
  if (stub < 0 || batch < 0) return 'is bound to a session or batch that does not exist';
  return addRow(slot, record, { kind, number, ttlMs }, { keyed, stub, batch }, other);
}

/** Adds a session or stub from a record. Returns its row, 0 = it exists already. */
export function loadStub(slot: Slot, record: ClaimRecord): number {
  const { bytes, keyAt, keyLength, fencingToken, ttlMs } = record;
  const kind: StubKind = stubKindOf(bytes, keyAt, keyLength)!;
  if (slot.findStub(bytes, keyAt, keyLength) !== 0) return 0;
  if (kind === RowKind.session && slot.claims.find(bytes, keyAt, keyLength, record.hash | 0) !== 0) return 0;
  return openStub(
    slot,
    kind === RowKind.session ? withRepairedLabels(record) : record,
    kind,
    fencingToken,
    ttlMs,
  );
}

/** Returns the row of the stub with this number. 0 if the number is 0, −1 if there is no such stub. */
function stubWithNumber({ claims }: Slot, number: number, kind: StubKind): number {
  if (number === 0) return 0;
  const row = claims.findFenced(number | 0, number);
  return row !== 0 && claims.kind(row) === kind ? row : -1;
}

/** Whether a claim with this mode and these permits conflicts with the holders of the lock of `row`. */
function conflicts(slot: Slot, row: number, mode: number, permits: number): boolean {
  const contendedLock = slot.contendedLockOf(row);
  const held = contendedLock?.heldPermits ?? slot.claims.permits(row);
  if (held === 0) return false;
  if (mode === Mode.exclusive) return true;
  const oldest = contendedLock === undefined ? row : contendedLock.oldestRow();
  if (mode === Mode.shared) return slot.claims.mode(oldest) !== Mode.shared;
  return slot.claims.mode(oldest) === Mode.semaphore && held + permits > slot.claims.limit(oldest);
}
