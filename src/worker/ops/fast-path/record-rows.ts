/**
 * Compares an op record with a row, and copies it into a new one. `record` is the op's offset in `view`,
 * and `at` is the row's position in `arena`. The op is not part of an atomic batch.
 */
import type { Arena } from '../../../lock/table/arena.ts';
import { beginStubKey } from '../../../lock/keys.ts';
import { StubSource } from '../../../lock/session-binding.ts';
import { MODE_UNIT, RowFlag } from '../../../lock/table/row-kinds.ts';
import { extraBytesOf, optionFlagsOf, setOptions, setStubs } from '../../../lock/table/row-options.ts';
import { addMetadata, initRow, setLengths } from '../../../lock/table/rows.ts';
import { bindRow, boundCount, findStub } from '../../../lock/table/stubs.ts';
import type { Usage } from '../../../lock/table/usage.ts';
import { copyWords, equalWords } from '../../../platform/byte-ranges.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { STUB_KEY } from '../../../platform/op.ts';
import { ContextField } from '../../../protocol/binary/optional-fields.ts';
import { OptionField, OPTIONS_BYTES_MAX } from '../../../protocol/binary/options.ts';
import { optionalFieldsAt, RecordField } from '../../channel/op-record.ts';

const { HASH, TTL, KEY_LENGTH, OWNER_LENGTH, METADATA_LENGTH, TOKEN_LENGTH, PRINCIPAL_LENGTH, KEY } =
  RecordField;
const { MODE, LIMIT, LOCK_DELAY } = OptionField;
const SESSION_LENGTH = OPTIONS_BYTES_MAX + ContextField.SESSION_LENGTH;

const stubSource = new StubSource();
const stubKey = stubSource.view;

/** See `usableStub`. */
export const NO_STUB = -1;

/** True if the lock is held, and the op has the claim's token and principal. */
export function isHolder(view: DataView, record: number, arena: Arena, at: number): boolean {
  return at !== 0 && hasToken(view, record, arena, at) && isOwnRow(view, record, arena, at);
}

/** The stub of the op's session, if a new claim of the op can be bound to it at `now`. NO_STUB if there is none, otherwise 0. */
export function usableStub(view: DataView, record: number, arena: Arena, table: number, now: number): number {
  const idAt = beginStubKey(view, record + KEY, view.getUint16(record + KEY_LENGTH, true), STUB_KEY, stubKey);
  const keyLength = copyWords(view, sessionAt(view, record), sessionLengthOf(view, record), stubKey, idAt);
  const stub = findStub(arena, table, stubKey, 0, keyLength);
  stubSource.keyLength = keyLength;
  if (stub === 0) return NO_STUB;
  if (boundCount(arena, stub) >= LIMITS.sessionLocksMax) return 0;
  const at = stub - arena.base;
  return arena.freeAt(at) > now && isOwnRow(view, record, arena, at) ? stub : 0;
}

/** The key and principal of the stub that `usableStub` has just searched for. */
export function stubSourceOf(view: DataView, record: number): StubSource {
  stubSource.principalAt = stubSource.keyLength;
  stubSource.principalLength = view.getUint8(record + PRINCIPAL_LENGTH);
  copyWords(view, principalAt(view, record), stubSource.principalLength, stubKey, stubSource.principalAt);
  return stubSource;
}

export function sessionLengthOf(view: DataView, record: number): number {
  const optional = optionalFieldsAt(view, record);
  return optional === 0 ? 0 : view.getUint8(optional + SESSION_LENGTH);
}

/** True if the row has the op's principal. */
function isOwnRow(view: DataView, record: number, arena: Arena, at: number): boolean {
  const length = view.getUint8(record + PRINCIPAL_LENGTH);
  if (length !== arena.principalLength(at)) return false;
  return length === 0 || hasPrincipal(view, record, arena, at, length);
}

export function hasToken(view: DataView, record: number, arena: Arena, at: number): boolean {
  const keyLength = view.getUint16(record + KEY_LENGTH, true);
  const length = view.getUint8(record + TOKEN_LENGTH);
  return (
    length === arena.tokenLength(at) &&
    equalWords(arena.view, arena.keyAt(at) + keyLength, view, record + KEY + keyLength, length)
  );
}

function hasPrincipal(view: DataView, record: number, arena: Arena, at: number, length: number): boolean {
  const inRow = arena.keyAt(at) + arena.keyLength(at) + arena.tokenLength(at) + arena.ownerLength(at);
  return equalWords(arena.view, inRow, view, principalAt(view, record), length);
}

/** Selects the op's namespace and principal. */
export function selectCaller(view: DataView, record: number, usage: Usage): void {
  const keyLength = view.getUint16(record + KEY_LENGTH, true);
  usage.select(
    view,
    record + KEY,
    keyLength,
    principalAt(view, record),
    view.getUint8(record + PRINCIPAL_LENGTH),
  );
}

/** The bytes of the op's strings that its row stores. */
export function textBytesOf(view: DataView, record: number): number {
  return sessionAt(view, record) + view.getUint8(record + PRINCIPAL_LENGTH) - record - KEY;
}

function principalAt(view: DataView, record: number): number {
  return sessionAt(view, record) + sessionLengthOf(view, record);
}

export function sessionAt(view: DataView, record: number): number {
  return (
    record +
    KEY +
    view.getUint16(record + KEY_LENGTH, true) +
    view.getUint8(record + TOKEN_LENGTH) +
    view.getUint16(record + OWNER_LENGTH, true) +
    view.getUint16(record + METADATA_LENGTH, true)
  );
}

/**
 * Adds the claim that the op acquires, still without its number. Returns its position in the arena.
 *
 * @param stub the row of its session's stub, 0 = none
 */
export function insertClaim(
  view: DataView,
  record: number,
  arena: Arena,
  table: number,
  stub: number,
): number {
  const hash = view.getInt32(record + HASH, true);
  const keyLength = view.getUint16(record + KEY_LENGTH, true);
  const tokenLength = view.getUint8(record + TOKEN_LENGTH);
  const ownerLength = view.getUint16(record + OWNER_LENGTH, true);
  const metadataLength = view.getUint16(record + METADATA_LENGTH, true);
  const principalLength = view.getUint8(record + PRINCIPAL_LENGTH);
  const options = optionalFieldsAt(view, record);
  const mode = options === 0 ? 0 : view.getUint8(options + MODE);
  const limit = options === 0 ? 0 : view.getUint16(options + LIMIT, true);
  const lockDelayMs = options === 0 ? 0 : view.getInt32(options + LOCK_DELAY, true);
  const flags =
    (mode * MODE_UNIT) |
    optionFlagsOf(limit, lockDelayMs) |
    (principalLength > 0 ? RowFlag.principal : 0) |
    (stub !== 0 ? RowFlag.bound : 0);
  const extraBytes = extraBytesOf(flags);
  // Key, token and owner are adjacent in both the record and the row.
  const length = keyLength + tokenLength + ownerLength;
  const at = arena.allocateRow(length + principalLength + extraBytes);
  initRow(arena, at, 0, hash, view.getUint32(record + TTL, true) || LIMITS.ttlMsDefault, flags);
  setLengths(arena, at, table, keyLength, tokenLength, ownerLength, principalLength);
  const end = copyWords(view, record + KEY, length, arena.view, arena.keyAt(at));
  const metadataAt = record + KEY + length;
  if (principalLength > 0) copyWords(view, principalAt(view, record), principalLength, arena.view, end);
  if (extraBytes > 0) setOptions(arena, at, limit, 0, lockDelayMs);
  if (stub !== 0) bindClaim(arena, at, stub);
  arena.indexRow(table, hash, arena.base + at);
  if (metadataLength > 0) addMetadata(arena, at, view, metadataAt, metadataLength);
  return at;
}

function bindClaim(arena: Arena, at: number, stub: number): void {
  arena.setTtlMs(at, arena.ttlMs(stub - arena.base));
  setStubs(arena, at, stub, 0);
  bindRow(arena, stub, arena.base + at);
}
