/**
 * Writes the effects of simple claims (worker/fast-path/fast-path.ts), and their audit records,
 * straight from a row. The bytes are the same as EffectWriter and TrailWriter produce, but no
 * Slot object is needed.
 *
 * `at` is the row's position in the arena (lock/table/rows.ts), and `number` is the effect's number.
 * The caller ensures that the entry has space for EFFECT_BYTES_MAX.
 */
import { copyWords } from '../../platform/byte-ranges.ts';
import type { Arena } from '../table/arena.ts';
import { EndReason } from '../table/row-kinds.ts';
import { RowBits, RowField } from '../table/row-layout.ts';
import { limitAt, lockDelayAt, modeAt } from '../table/row-options.ts';
import { putVarint } from './codec.ts';
import { EffectKind, type EffectWriter } from './effects.ts';
import { ClaimFlag, MoreFlag, UUID_BYTES } from './records.ts';
import type { TrailWriter } from './trail-writer.ts';
import { GRANT_UNKNOWN, JUST_GRANTED, TrailFlag, TrailKind, TrailMore } from './trail.ts';

const { HASH, TTL, METADATA, LENGTHS, MORE, GRANTED, TOKEN_LENGTH, PRINCIPAL_LENGTH, HEAD_BYTES } = RowField;
const { KEY_LENGTH_MASK, OWNER_SHIFT } = RowBits;
const GRANTED_HEAD = EffectKind.granted;
const RELEASED_HEAD = EffectKind.ended | (EndReason.released << 4);
const { uuid: HAS_UUID, owner: HAS_OWNER, metadata: HAS_METADATA, more: HAS_MORE } = ClaimFlag;

export function writeGranted(effects: EffectWriter, slot: number, arena: Arena, at: number): void {
  const { u32, f64, view } = arena;
  const out = effects.view;
  const keyLength = u32[2 * at + LENGTHS] & KEY_LENGTH_MASK;
  const ownerLength = u32[2 * at + LENGTHS] >>> OWNER_SHIFT;
  const metadataLength = u32[2 * at + MORE] & 0xffff;
  const tokenLength = view.getUint8(8 * at + TOKEN_LENGTH);
  const principalLength = view.getUint8(8 * at + PRINCIPAL_LENGTH);
  const isUuid = tokenLength === UUID_BYTES;
  const limit = limitAt(arena, at);
  const lockDelayMs = lockDelayAt(arena, at);
  const more =
    modeAt(arena, at) |
    (lockDelayMs > 0 ? MoreFlag.lockDelay : 0) |
    (principalLength > 0 ? MoreFlag.principal : 0);
  const flags =
    (isUuid ? HAS_UUID : 0) |
    (ownerLength > 0 ? HAS_OWNER : 0) |
    (metadataLength > 0 ? HAS_METADATA : 0) |
    (more !== 0 ? HAS_MORE : 0);
  out.setUint8(effects.at, GRANTED_HEAD | flags);
  let to = putVarint(out, putVarint(out, effects.at + 1, slot), f64[at]);
  if (more !== 0) out.setUint8(to++, more);
  out.setUint32(to, u32[2 * at + HASH], true);
  to = putVarint(out, putVarint(out, to + 4, u32[2 * at + TTL]), keyLength);
  if (!isUuid) out.setUint8(to++, tokenLength);
  if (ownerLength > 0) to = putVarint(out, to, ownerLength);
  if (metadataLength > 0) to = putVarint(out, to, metadataLength);
  if (limit > 0) to = putVarint(out, to, limit);
  if (lockDelayMs > 0) to = putVarint(out, to, lockDelayMs);
  if (principalLength > 0) to = putVarint(out, to, principalLength);
  const length = keyLength + tokenLength + ownerLength;
  to = copyWords(view, 8 * at + HEAD_BYTES, length, out, to);
  if (metadataLength > 0) to = copyWords(view, 8 * u32[2 * at + METADATA], metadataLength, out, to);
  if (principalLength > 0) to = copyWords(view, 8 * at + HEAD_BYTES + length, principalLength, out, to);
  effects.at = to;
  effects.count++;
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
  effects.varint(arena.u32[2 * at + TTL]);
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
  { u32, f64 }: Arena,
  at: number,
): void {
  const out = effects.view;
  out.setUint8(effects.at, head);
  const to = putVarint(out, putVarint(out, effects.at + 1, slot), number);
  out.setUint32(to, u32[2 * at + HASH], true);
  effects.at = putVarint(out, to + 4, number - f64[at]);
  effects.count++;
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
  const { u32, f64, view } = arena;
  const { kind, number, addressLength } = event;
  const writer = trail.open;
  const out = writer.view;
  const keyLength = u32[2 * at + LENGTHS] & KEY_LENGTH_MASK;
  const ownerLength = u32[2 * at + LENGTHS] >>> OWNER_SHIFT;
  const principalLength = view.getUint8(8 * at + PRINCIPAL_LENGTH);
  const flags = (ownerLength > 0 ? TrailFlag.owner : 0) | (principalLength > 0 ? TrailFlag.principal : 0);
  let value = u32[2 * at + TTL];
  // A row stores its grant time in the trail's unit.
  if (kind === TrailKind.released)
    value = f64[at] <= event.servedFrom ? GRANT_UNKNOWN : u32[2 * at + GRANTED] || JUST_GRANTED;
  out.setUint8(writer.at, kind | flags);
  let to = putVarint(out, putVarint(out, writer.at + 1, event.slot), number);
  out.setUint8(to, modeAt(arena, at) | (addressLength > 0 ? TrailMore.address : 0));
  to = putVarint(out, putVarint(out, putVarint(out, to + 1, number - f64[at]), value), keyLength);
  if (ownerLength > 0) to = putVarint(out, to, ownerLength);
  if (principalLength > 0) out.setUint8(to++, principalLength);
  const limit = limitAt(arena, at);
  if (limit > 0) to = putVarint(out, to, limit);
  if (addressLength > 0) out.setUint8(to++, addressLength);
  to = copyWords(view, 8 * at + HEAD_BYTES, keyLength, out, to);
  if (flags !== 0) {
    const ownerAt = 8 * at + HEAD_BYTES + keyLength + view.getUint8(8 * at + TOKEN_LENGTH);
    to = copyWords(view, ownerAt, ownerLength + principalLength, out, to);
  }
  writer.at = addressLength > 0 ? copyWords(request, event.addressAt, addressLength, out, to) : to;
  trail.sealIfFull();
}
