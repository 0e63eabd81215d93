/**
 * Writes the effects of simple claims (worker/ops/fast-path/fast-path.ts), and their audit records,
 * straight from a row. The bytes are the same as EffectWriter and TrailWriter produce, but no
 * Slot object is needed.
 *
 * `at` is the row's position in the arena (lock/table/rows.ts), and `number` is the effect's number.
 * The caller ensures that the entry has space for EFFECT_BYTES_MAX.
 */
import { copyWords } from '../../platform/byte-ranges.ts';
import type { Arena } from '../table/arena.ts';
import { EndReason, RowFlag } from '../table/row-kinds.ts';
import { limitAt, lockDelayAt, modeAt, stubAt } from '../table/row-options.ts';
import { sessionIdAt, sessionIdLength } from '../table/stubs.ts';
import { putVarint } from './codec.ts';
import { EffectKind, type EffectWriter } from './effects.ts';
import { ClaimFlag, MoreFlag, UUID_BYTES } from './records.ts';
import type { TrailWriter } from './trail-writer.ts';
import { GRANT_UNKNOWN, JUST_GRANTED, TrailFlag, TrailKind, TrailMore } from './trail.ts';

const GRANTED_HEAD = EffectKind.granted;
const RELEASED_HEAD = EffectKind.ended | (EndReason.released << 4);
const { uuid: HAS_UUID, metadata: HAS_METADATA, more: HAS_MORE } = ClaimFlag;
/** Testing these before a call keeps rare fields out of V8's budget for inlining. */
const { options: HAS_LIMIT, lockDelay: HAS_LOCK_DELAY, bound: BOUND } = RowFlag;

export function writeGranted(effects: EffectWriter, slot: number, arena: Arena, at: number): void {
  const { view } = arena;
  const out = effects.view;
  effects.putCommon(arena, at);
  const keyLength = arena.keyLength(at);
  const metadataLength = arena.metadataLength(at);
  const tokenLength = arena.tokenLength(at);
  const isUuid = tokenLength === UUID_BYTES;
  const rowFlags = arena.flags(at);
  const limit = rowFlags & HAS_LIMIT ? limitAt(arena, at) : 0;
  const lockDelayMs = rowFlags & HAS_LOCK_DELAY ? lockDelayAt(arena, at) : 0;
  const stub = rowFlags & BOUND ? stubAt(arena, at) : 0;
  const more =
    modeAt(arena, at) | (stub !== 0 ? MoreFlag.stub : 0) | (lockDelayMs > 0 ? MoreFlag.lockDelay : 0);
  const flags =
    (isUuid ? HAS_UUID : 0) | (metadataLength > 0 ? HAS_METADATA : 0) | (more !== 0 ? HAS_MORE : 0);
  let to = effects.putHead(GRANTED_HEAD | flags, slot, arena.fencingToken(at));
  if (more !== 0) out.setUint8(to++, more);
  out.setInt32(to, arena.hash(at), true);
  to = putVarint(out, to + 4, keyLength);
  if (!isUuid) out.setUint8(to++, tokenLength);
  if (metadataLength > 0) to = putVarint(out, to, metadataLength);
  if (limit > 0) to = putVarint(out, to, limit);
  if (lockDelayMs > 0) to = putVarint(out, to, lockDelayMs);
  if (stub !== 0) to = putVarint(out, to, arena.fencingToken(at) - arena.fencingToken(stub - arena.base));
  to = copyWords(view, arena.keyAt(at), keyLength + tokenLength, out, to);
  if (metadataLength > 0) to = copyWords(view, arena.metadataAt(at), metadataLength, out, to);
  effects.at = to;
}

/** Writes a renewal that leaves the metadata as it is. */
export function writeRenewed(
  effects: EffectWriter,
  slot: number,
  number: number,
  arena: Arena,
  at: number,
): void {
  writeReference(effects, EffectKind.renewed, slot, number, arena, at);
  effects.varint(arena.ttlMs(at));
}

export function writeReleased(
  effects: EffectWriter,
  slot: number,
  number: number,
  arena: Arena,
  at: number,
): void {
  writeReference(effects, RELEASED_HEAD, slot, number, arena, at);
}

/** Begins an effect that refers to an existing claim. */
function writeReference(
  effects: EffectWriter,
  head: number,
  slot: number,
  number: number,
  arena: Arena,
  at: number,
): void {
  const out = effects.view;
  const to = effects.putHead(head, slot, number);
  out.setInt32(to, arena.hash(at), true);
  effects.at = putVarint(out, to + 4, number - arena.fencingToken(at));
}

/** What an audit record needs besides the row. One object is reused. */
export class PlainEvent {
  kind: typeof TrailKind.granted | typeof TrailKind.renewed | typeof TrailKind.released = TrailKind.granted;
  slot = 0;
  number = 0;
  /** See `Slot.servedFrom`. */
  servedFrom = 0;
  /** The client's address in the request's bytes; length 0 = it is not recorded. */
  addressAt = 0;
  addressLength = 0;
}

/** @param request the bytes that hold the client's address */
export function writeTrailRecord(
  trail: TrailWriter,
  event: PlainEvent,
  request: DataView,
  arena: Arena,
  at: number,
): void {
  const { view } = arena;
  const { kind, number, addressLength } = event;
  const writer = trail.open;
  const out = writer.view;
  const keyLength = arena.keyLength(at);
  const ownerLength = arena.ownerLength(at);
  const principalLength = arena.principalLength(at);
  const flags = (ownerLength > 0 ? TrailFlag.owner : 0) | (principalLength > 0 ? TrailFlag.principal : 0);
  const stub = stubAt(arena, at);
  const sessionLength = sessionIdLength(arena, stub);
  let value = arena.ttlMs(at);
  // A row stores its grant time in the trail's unit.
  if (kind === TrailKind.released)
    value =
      arena.fencingToken(at) <= event.servedFrom ? GRANT_UNKNOWN : arena.grantedUnits(at) || JUST_GRANTED;
  out.setUint8(writer.at, kind | flags);
  let to = putVarint(out, putVarint(out, writer.at + 1, event.slot), number);
  out.setUint8(
    to,
    modeAt(arena, at) | (addressLength > 0 ? TrailMore.address : 0) | (stub !== 0 ? TrailMore.session : 0),
  );
  to = putVarint(
    out,
    putVarint(out, putVarint(out, to + 1, number - arena.fencingToken(at)), value),
    keyLength,
  );
  if (ownerLength > 0) to = putVarint(out, to, ownerLength);
  if (principalLength > 0) out.setUint8(to++, principalLength);
  const limit = limitAt(arena, at);
  if (limit > 0) to = putVarint(out, to, limit);
  if (stub !== 0) out.setUint8(to++, sessionLength);
  if (addressLength > 0) out.setUint8(to++, addressLength);
  to = copyWords(view, arena.keyAt(at), keyLength, out, to);
  if (flags !== 0) {
    const ownerAt = arena.keyAt(at) + keyLength + arena.tokenLength(at);
    to = copyWords(view, ownerAt, ownerLength + principalLength, out, to);
  }
  if (stub !== 0) to = copyWords(view, sessionIdAt(arena, stub), sessionLength, out, to);
  writer.at = addressLength > 0 ? copyWords(request, event.addressAt, addressLength, out, to) : to;
  trail.sealIfFull();
}
