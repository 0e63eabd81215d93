/**
 * State changes of a slot, one function for each kind of effect. The machine calls
 * them after a decision, and replay calls them for each effect that it reads. So a
 * replayed slot has the same state as the original. Only the machine sets times.
 */
import { BATCH_KEY, Mode, SESSION_KEY, STUB_KEY } from '../platform/op.ts';
import { latin1 } from './latin1.ts';
import { ClaimSource } from './table/row-fields.ts';
import { ContendedLock } from './table/contended-lock.ts';
import { addStub, bindRow, boundCount, boundRows, removeStub, unbindRow } from './table/stubs.ts';
import { SessionLosses } from './session-state/session-losses.ts';
import { sessionFingerprint } from './table/ended-tokens.ts';
import { type SessionSlot, SessionSlots } from './session-state/session-slots.ts';
import { EndReason, MODE_UNIT, RowFlag, RowKind } from './table/row-kinds.ts';
import type { Slot } from './slot.ts';

/** The data of a new claim or waiter: an `Op`, or a record from the journal. */
export interface RowSource extends ClaimSource {
  readonly mode: number;
}

/** The permits that a new claim or waiter takes. */
export function permitsOf({ permits }: RowSource): number {
  return permits === 0 ? 1 : permits;
}

/**
 * Adds a claim or waiter to the lock with this key, as the last of its holders or waiters.
 *
 * @param first the row that the key finds, 0 = none
 */
export function addRow(
  slot: Slot,
  from: RowSource,
  row: { kind: typeof RowKind.claim | typeof RowKind.waiter; number: number; ttlMs: number },
  more: { keyed: boolean; stub: number; batch: number },
  first = slot.claims.find(from.bytes, from.keyAt, from.keyLength, from.hash | 0),
): number {
  const { claims } = slot;
  const { stub, batch } = more;
  const flags =
    row.kind |
    (from.mode * MODE_UNIT) |
    (more.keyed ? RowFlag.keyed : 0) |
    (first === 0 ? 0 : RowFlag.byNumber) |
    (stub === 0 ? 0 : RowFlag.bound) |
    (batch === 0 ? 0 : RowFlag.pending);
  const contendedLock = first === 0 ? undefined : contendedLockFor(slot, first);
  const added = claims.insert(from, row.number, row.ttlMs, flags, stub, batch);
  if (contendedLock !== undefined) addToContended(slot, contendedLock, added);
  else if (row.kind === RowKind.waiter) addToContended(slot, new ContendedLock(added), added);
  if (from.lockDelayMs > 0) slot.hadLockDelay = true;
  if (stub !== 0) bindRow(slot.arena, stub, added);
  if (batch !== 0) bindRow(slot.arena, batch, added);
  if (row.kind === RowKind.waiter) claims.waiting++;
  else if (batch === 0) claims.held++;
  return added;
}

/** The holder or waiter of the lock with this token, 0 = none. `row` is any row of the lock. */
export function findToken(slot: Slot, row: number, bytes: Uint8Array, at: number, length: number): number {
  const { claims } = slot;
  const contendedLock = slot.contendedLockOf(row);
  if (contendedLock === undefined) return row !== 0 && claims.hasToken(row, bytes, at, length) ? row : 0;
  return contendedLock.find(claims, bytes, at, length);
}

/** Turns a waiter into a holder. */
export function promote(slot: Slot, row: number, fencingToken: number): void {
  const { claims } = slot;
  const contendedLock = slot.extras.contendedLocks.get(row)!;
  claims.becomeHolder(row, fencingToken);
  contendedLock.promote(claims, row);
  claims.waiting--;
  claims.held++;
  dropIfUncontended(slot, contendedLock);
}

/** Turns an exclusive claim into a shared one. It keeps its fencing token and its times. */
export function makeShared({ claims }: Slot, row: number): void {
  claims.setFlags(row, claims.flags(row) | (Mode.shared * MODE_UNIT));
}

/**
 * Gives a claim that has no stub another token, and ends the old one. The lengths of token and owner are part of the
 * row's layout, so the claim gets a new row, which is returned. It has no listener, and the caller must arm it.
 *
 * `adopter` replaces an owner that is empty or names a process, even if it is empty itself. Otherwise a forced release
 * of the earlier process's locks would end this one.
 */
export function replaceToken(
  slot: Slot,
  row: number,
  token: Uint8Array,
  adopter: Uint8Array,
  now: number,
): number {
  const { claims, arena } = slot;
  const source = copyWithToken(slot, row, token, adopter);
  const [grantedAt, promisedUntil] = [claims.grantedAt(row), claims.promisedUntil(row)];
  const armings = arena.armings(row - arena.base);
  slot.rememberToken(row, now);
  const added = replaceRow(slot, row, source);
  claims.setGrantedAt(added, grantedAt);
  arena.setPromisedUntil(added - arena.base, promisedUntil);
  // The renewals in flight will arm the old row, if it still has this fencing token.
  if (added === row) for (let i = 0; i < armings; i++) claims.disarm(added);
  return added;
}

const KEPT_FLAGS = RowFlag.kind | RowFlag.mode | RowFlag.keyed | RowFlag.byNumber | RowFlag.contendedLock;

/** Stores a claim in a new row, which has the position of the old one in its lock. */
function replaceRow(slot: Slot, row: number, source: RowSource): number {
  const { claims } = slot;
  const [number, ttlMs, flags] = [claims.fencingToken(row), claims.ttlMs(row), claims.flags(row)];
  const replace = (): number => {
    forgetExtras(slot, row);
    claims.remove(row);
    return claims.insert(source, number, ttlMs, flags & KEPT_FLAGS);
  };
  const contendedLock = slot.contendedLockOf(row);
  if (contendedLock === undefined) return replace();
  const added = contendedLock.replaceHolder(claims, row, replace);
  slot.extras.contendedLocks.delete(row);
  slot.extras.contendedLocks.set(added, contendedLock);
  return added;
}

/** The form of the clients' default owner: program@host:pid. */
const PROCESS_OWNER = /^[^@ ]+@[^@: ]+:\d+$/;

function copyWithToken({ claims }: Slot, row: number, token: Uint8Array, adopter: Uint8Array): RowSource {
  const part = (at: number, length: number): Uint8Array => claims.bytes.subarray(at, at + length);
  const key = part(claims.keyAt(row), claims.keyLength(row));
  const earlier = part(claims.ownerAt(row), claims.ownerLength(row));
  const owner =
    earlier.length === 0 || PROCESS_OWNER.test(latin1(earlier, 0, earlier.length)) ? adopter : earlier;
  const principal = part(claims.principalAt(row), claims.principalLength(row));
  const metadata = part(claims.metadataAt(row), claims.metadataLength(row));
  const ownerAt = key.length + token.length;
  return Object.assign(
    new ClaimSource(Uint8Array.of(...key, ...token, ...owner, ...principal, ...metadata)),
    {
      hash: claims.hash(row),
      keyLength: key.length,
      tokenAt: key.length,
      tokenLength: token.length,
      ownerAt,
      ownerLength: owner.length,
      principalAt: ownerAt + owner.length,
      principalLength: principal.length,
      metadataAt: ownerAt + owner.length + principal.length,
      metadataLength: metadata.length,
      mode: claims.mode(row),
      limit: claims.limit(row),
      permits: claims.permits(row) === 1 ? 0 : claims.permits(row),
      lockDelayMs: claims.lockDelayMs(row),
    },
  );
}

/**
 * Removes a waiter from the queue. Its token is remembered only if it was released;
 * otherwise the client may use the token again.
 */
export function withdraw(slot: Slot, row: number, released: boolean, now: number): void {
  if (released) slot.rememberToken(row, now);
  removeRow(slot, row);
}

/**
 * Ends a claim. If it has a lock delay and was not released, a delay of the lock
 * remains. If there are several delays, the longest applies.
 *
 * @param mustRemember false if no copy of the claim's acquire can arrive later
 * @returns the row of the delay, which reuses the claim's row; 0 = no delay
 */
export function endClaim(
  slot: Slot,
  row: number,
  reason: EndReason,
  now: number,
  mustRemember = true,
): number {
  const isPending = slot.claims.isPending(row);
  if (!isPending && mustRemember) slot.rememberToken(row, now);
  const delayMs = isPending || reason === EndReason.released ? 0 : slot.claims.lockDelayMs(row);
  if (delayMs === 0) removeRow(slot, row);
  else turnIntoDelay(slot, row, delayMs);
  return delayMs === 0 ? 0 : row;
}

/** Adds a delay from a checkpoint. Returns false if the lock already has one. */
export function addDelay(slot: Slot, from: RowSource, number: number, ttlMs: number): boolean {
  const { claims } = slot;
  const first = claims.find(from.bytes, from.keyAt, from.keyLength, from.hash | 0);
  const contendedLock = first === 0 ? undefined : contendedLockFor(slot, first);
  if (contendedLock !== undefined && contendedLock.delay !== 0) return false;
  const flags = RowKind.delay | (from.mode * MODE_UNIT) | (first === 0 ? 0 : RowFlag.byNumber);
  const row = claims.insert(from, number, ttlMs, flags);
  addToContended(slot, contendedLock ?? new ContendedLock(row), row);
  return true;
}

export function endDelay(slot: Slot, row: number): void {
  removeRow(slot, row);
}

// ---- sessions and stubs

export type StubKind = typeof RowKind.session | typeof RowKind.stub | typeof RowKind.batch;

/**
 * Which kind of session or stub a key belongs to, undefined for the key of a lock.
 * The first byte after the namespace determines it.
 */
export function stubKindOf(bytes: Uint8Array, at: number, length: number): StubKind | undefined {
  const end = at + length;
  let mark = at;
  // Namespaces have no bytes as low as these marks, and end with a zero byte.
  while (mark < end && bytes[mark] > BATCH_KEY) mark++;
  if (mark > at && (mark === end || bytes[mark++] !== 0)) return undefined;
  if (mark === end) return undefined;
  if (bytes[mark] === SESSION_KEY) return RowKind.session;
  if (bytes[mark] === STUB_KEY) return RowKind.stub;
  return bytes[mark] === BATCH_KEY ? RowKind.batch : undefined;
}

/** Opens a session, or creates the stub of a session or atomic batch. */
export function openStub(
  slot: Slot,
  from: ClaimSource,
  kind: StubKind,
  number: number,
  ttlMs: number,
): number {
  const { claims } = slot;
  if (kind === RowKind.session) {
    const session = claims.insert(from, number, ttlMs, kind);
    slot.extras.sessionSlots.set(session, new SessionSlots());
    return session;
  }
  const row = claims.insert(from, number, ttlMs, kind | RowFlag.byNumber);
  addStub(slot.arena, slot.tableIndex, row);
  return row;
}

/** The rows that are bound to a stub, ordered by their numbers. */
export function boundRowsOf(slot: Slot, stub: number): number[] {
  return slot.sortByNumber(boundRows(slot.arena, stub));
}

/**
 * Removes a session or stub. Calls `endRow` for each row that is bound to a stub.
 * The key is remembered, so that a late request can't open it again. The exception is a session's stub that
 * expires empty: nothing was lost, and the session may need it again at once.
 */
export function closeStub(
  slot: Slot,
  stub: number,
  reason: EndReason,
  now: number,
  endRow: (row: number) => void,
): void {
  const { claims } = slot;
  if (
    reason === EndReason.expired &&
    claims.kind(stub) === RowKind.stub &&
    boundCount(slot.arena, stub) === 0
  )
    return dropStub(slot, stub);
  if (claims.kind(stub) !== RowKind.session) for (const row of boundRowsOf(slot, stub)) endRow(row);
  slot.rememberStub(stub, now);
  dropStub(slot, stub);
}

/** Ends a claim or waiter whose stub has ended. */
export function endBoundRow(slot: Slot, row: number, now: number): number {
  if (slot.claims.kind(row) !== RowKind.waiter) return endClaim(slot, row, EndReason.sessionEnded, now);
  withdraw(slot, row, false, now);
  return 0;
}

/**
 * Turns the pending claims of an atomic batch into normal claims. Calls `confirmed`
 * for each, in the order of their numbers.
 */
export function confirmBatch(slot: Slot, stub: number, confirmed: (row: number) => void): void {
  const { claims } = slot;
  for (const row of boundRowsOf(slot, stub)) {
    claims.setFlags(row, claims.flags(row) & ~RowFlag.pending);
    claims.held++;
    confirmed(row);
  }
  dropStub(slot, stub);
}

export function setSessionSlot(slot: Slot, session: number, of: number, state: SessionSlot): void {
  slot.extras.sessionSlots.get(session)!.set(of, state);
}

/** Call before a session's stub expires with claims. */
export function recordExpiry(slot: Slot, stub: number): void {
  const fingerprint = sessionFingerprint(slot.bytes, slot.keyAt(stub), slot.keyLength(stub));
  (slot.losses ??= new SessionLosses()).addExpired(fingerprint);
}

/** Call before a claim of this stub is forced out. */
export function recordForced(slot: Slot, stub: number, fencingToken: number, now: number): void {
  (slot.losses ??= new SessionLosses()).addForced(stub, fencingToken, slot.ttlMs(stub), now);
  slot.arena.deadlineOf(stub - slot.arena.base)?.forcedIn.add(slot.number);
}

/** Calls `recordForced` for those of the claims that belong to a session. */
export function recordAllForced(slot: Slot, rows: readonly number[], now: number): void {
  for (const row of rows)
    if (slot.stub(row) !== 0) recordForced(slot, slot.stub(row), slot.fencingToken(row), now);
}

export function dropStub(slot: Slot, stub: number): void {
  const { claims } = slot;
  slot.losses?.forced.delete(stub);
  if (claims.kind(stub) === RowKind.session) slot.extras.sessionSlots.delete(stub);
  else removeStub(slot.arena, slot.tableIndex, stub);
  claims.remove(stub);
}

// ---- rows of one lock

/**
 * Whether this mode may use the lock of `row` at all, now or after a wait.
 * Exclusive and shared claims can use the same lock; semaphore claims must all have the same limit.
 */
export function matchesMode(slot: Slot, row: number, mode: number, limit: number): boolean {
  if (slot.claims.mode(row) !== Mode.semaphore) return mode !== Mode.semaphore;
  return mode === Mode.semaphore && slot.claims.limit(row) === limit;
}

function contendedLockFor(slot: Slot, row: number): ContendedLock {
  const known = slot.contendedLockOf(row);
  if (known !== undefined) return known;
  const contendedLock = new ContendedLock(row);
  addToContended(slot, contendedLock, row);
  return contendedLock;
}

function addToContended(slot: Slot, contendedLock: ContendedLock, row: number): void {
  const { claims } = slot;
  claims.setFlags(row, claims.flags(row) | RowFlag.contendedLock);
  slot.extras.contendedLocks.set(row, contendedLock);
  contendedLock.add(claims, row);
}

function removeFromContended(slot: Slot, row: number): void {
  const { claims } = slot;
  const contendedLock = slot.extras.contendedLocks.get(row)!;
  slot.extras.contendedLocks.delete(row);
  contendedLock.remove(claims, row);
  if (contendedLock.size === 0) {
    slot.extras.backlog.delete(contendedLock);
    return;
  }
  if (contendedLock.first === row) {
    contendedLock.first = contendedLock.oldestRow();
    claims.becomeFirst(contendedLock.first);
  }
  dropIfUncontended(slot, contendedLock);
}

/** Removes the ContendedLock of a lock that has only one holder left. */
function dropIfUncontended(slot: Slot, contendedLock: ContendedLock): void {
  if (contendedLock.size !== 1 || contendedLock.holders.size !== 1) return;
  const { claims } = slot;
  slot.extras.contendedLocks.delete(contendedLock.first);
  slot.extras.backlog.delete(contendedLock);
  claims.setFlags(contendedLock.first, claims.flags(contendedLock.first) & ~RowFlag.contendedLock);
}

function turnIntoDelay(slot: Slot, row: number, delayMs: number): void {
  const { claims } = slot;
  const contendedLock = contendedLockFor(slot, row);
  const before = contendedLock.delay;
  forgetExtras(slot, row);
  claims.dropListener(row);
  unbindFromStubs(slot, row);
  claims.held--;
  claims.uncount(row);
  contendedLock.remove(claims, row);
  const kept =
    claims.flags(row) &
    (RowFlag.mode | RowFlag.options | RowFlag.principal | RowFlag.byNumber | RowFlag.contendedLock);
  claims.setFlags(row, kept | RowKind.delay);
  claims.setFreeAt(row, Infinity);
  claims.setTtlMs(row, before === 0 ? delayMs : Math.max(delayMs, claims.ttlMs(before)));
  contendedLock.delay = row;
  if (before !== 0) removeRow(slot, before);
}

export function removeRow(slot: Slot, row: number): void {
  const { claims } = slot;
  const kind = claims.kind(row);
  if (kind === RowKind.waiter) claims.waiting--;
  else if (kind === RowKind.claim && !claims.isPending(row)) claims.held--;
  forgetExtras(slot, row);
  unbindFromStubs(slot, row);
  if (claims.isContended(row)) removeFromContended(slot, row);
  claims.remove(row);
}

function forgetExtras(slot: Slot, row: number): void {
  if ((slot.claims.flags(row) & RowFlag.extras) === 0) return;
  slot.extras.attached.delete(row);
  slot.extras.silent.delete(row);
}

function unbindFromStubs(slot: Slot, row: number): void {
  const { claims } = slot;
  if (claims.hasOwnTime(row)) return;
  const [stub, batch] = [claims.stub(row), claims.batch(row)];
  if (stub !== 0) unbindRow(slot.arena, stub, row);
  if (batch !== 0) unbindRow(slot.arena, batch, row);
}
