/**
 * Parses requests in the public binary format (docs/reference/protocol.md).
 *
 *   frame   := request*                               little-endian
 *   request := size:u16 op:u8 flags:u8 id:u32 body    size counts the whole request
 *     acquire (1) := ttlMs:u32 nameLength:u16 tokenLength:u8 ownerLength:u16 metadataLength:u16 optional?
 *                    name token owner metadata (session idempotencyKey)? firing?
 *       firing    := key keepMs:u32 keyLength:u16
 *       optional  := options sessionLength:u8 idempotencyKeyLength:u8          options as in options.ts
 *     renew   (2) := ttlMs:u32 nameLength:u16 tokenLength:u8 metadataLength:u16 name token metadata
 *     release (3) := nameLength:u16 tokenLength:u8 name token
 *     get     (4) := nameLength:u16 name
 *     verify  (5) := fencingToken:u64 nameLength:u16 tokenLength:u8 name token
 *     ping    (7) := (empty)
 *     cancel  (8) := (empty)                          its id is that of the request to cancel
 *     watch   (9) := nameLength:u16 name
 *     force  (10) := fencingToken:u64 nameLength:u16 reasonLength:u16 name reason
 *     session.open                 (11) := ttlMs:u32 idLength:u8 ownerLength:u16 id owner
 *     session.keepalive, end, get (12–14) := idLength:u8 id
 *     downgrade (20) := nameLength:u16 tokenLength:u8 name token
 *     adopt     (21) := ttlMs:u32 nameLength:u16 tokenLength:u8 newTokenLength:u8 name token newToken
 *                       (owner ownerLength:u16)?
 *
 * If the sizes in a frame do not add up, the whole frame is rejected before any request is parsed. An
 * invalid request in a valid frame is rejected individually.
 */
import { Kind, KindFlag, type Op, OpFlag, PING } from '../../platform/op.ts';
import { checkOptionRanges, dropDefaultPermits, findOptionConflict } from '../acquire-options.ts';
import { readU64 } from '../bytes.ts';
import type { CallerBytes } from '../caller.ts';
import { REQUEST_HEAD_BYTES } from './checked-request.ts';
import type { KeyedTokens } from '../keyed-token.ts';
import { checkFiring } from '../firing-checks.ts';
import { OPTIONS_BYTES_MIN, readOptions } from './options.ts';
import {
  checkLockToken,
  checkStrings,
  addGeneratedToken,
  LENGTHS,
  copyFiring,
  copySession,
  copyStrings,
  addToken,
} from './request-strings.ts';
import {
  checkIdempotencyKey,
  checkNewToken,
  checkOwner,
  checkReason,
  checkSessionId,
  checkTtl,
  packToken,
} from '../field-checks.ts';

/** Flags of a request in the binary format; OpFlag has other values. */
const Flag = {
  labels: 1,
  optional: 2,
  events: 4,
  cached: 8,
  sentOnce: 16,
  firing: 32,
  standby: 64,
  succeeded: 32,
  failed: 64,
  early: 128,
} as const;
const FIRING_TAIL_BYTES = 6;
const ACQUIRE_BYTES = 19;
/** The lengths of the session id and the Idempotency-Key, which follow the options. */
const OPTIONAL_LENGTHS_BYTES = 2;
const OPEN_BYTES = 15;
/** Size of the head and the fixed fields, by op; 0 = unknown op. */
const FIXED_BYTES = [
  0,
  ACQUIRE_BYTES,
  17,
  11,
  10,
  19,
  0,
  8,
  8,
  10,
  20,
  OPEN_BYTES,
  9,
  9,
  9,
  0,
  0,
  0,
  0,
  0,
  11,
  16,
] as const;
const OPS_MAX = FIXED_BYTES.length - 1;

/** The constants are not exported themselves, because V8 then loads them at every use. */
export const REQUEST_LAYOUT = { Flag, ACQUIRE_BYTES, OPTIONAL_LENGTHS_BYTES, FIXED_BYTES } as const;

/** Returns the number of requests, or -1 if the frame is empty or their sizes do not add up to its length. */
export function countRequests(view: DataView, length: number): number {
  let count = 0;
  let at = 0;
  while (at + REQUEST_HEAD_BYTES <= length) {
    const size = view.getUint16(at, true);
    if (size < REQUEST_HEAD_BYTES) return -1;
    at += size;
    count++;
  }
  return at === length && count > 0 ? count : -1;
}

/** Reads only the id, for a request that is rejected without being parsed. */
export function readRequestId(view: DataView, at: number): number {
  return view.getUint32(at + 4, true);
}

/**
 * Parses the request at `at`, in a frame that countRequests accepted, into `op`. The caller sets
 * receivedAt, connection, origin, attempt, slot and hash. Returns '' or an error message; id and kind
 * are always set.
 *
 * Converts tokens to their stored form in place. The op's strings point into the frame, or into a
 * buffer that the next call reuses.
 *
 * A cancel has only an id and a kind; the other fields come from the request that it cancels.
 *
 * @param keyedTokens derives tokens from Idempotency-Keys, which are rejected if it is missing
 * @param hasSentOnce as in the socket's Subprotocol
 */
export function parseRequest(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  op: Op,
  caller: CallerBytes,
  keyedTokens?: KeyedTokens,
  hasSentOnce = false,
): string {
  const size = view.getUint16(at, true);
  const kind = view.getUint8(at + 2);
  const flags = view.getUint8(at + 3);
  op.clear();
  op.setBytes(bytes);
  op.kind = kind;
  op.flags = flags & Flag.labels;
  op.id = view.getUint32(at + 4, true);
  const fixed = kind > OPS_MAX ? 0 : FIXED_BYTES[kind];
  if (fixed === 0) return 'unknown op';
  if (size < fixed) return SHORT;
  if (flags !== 0) {
    if ((flags & ~flagsOf(kind, hasSentOnce)) !== 0) return 'this op does not support these flags';
    if (flags & Flag.events) op.flags |= OpFlag.events;
    if (flags & Flag.cached) op.set(KindFlag.cached);
    if (flags & Flag.sentOnce) op.set(KindFlag.sentOnce);
    if (flags & Flag.early) op.isEarly = true;
    if (flags & (Flag.firing | Flag.standby)) {
      if (kind === Kind.acquire) op.isStandby = (flags & Flag.standby) !== 0;
      if (kind !== Kind.acquire || flags & Flag.firing)
        return parseWithFiring(view, at, flags, op, caller, keyedTokens);
    }
  }
  op.keyAt = at + fixed;
  const error = parseBody(view, at, size, flags, op, caller, keyedTokens);
  if (error === '' && !caller.isAnonymous && op.bytes === bytes && op.keyLength !== 0)
    copyStrings(view, op, caller);
  return error;
}

const SHORT = 'the request is shorter than the fixed fields of its op';

/** Parses an acquire that names a firing, or a release with an outcome. */
function parseWithFiring(
  view: DataView,
  at: number,
  flags: number,
  op: Op,
  caller: CallerBytes,
  keyedTokens: KeyedTokens | undefined,
): string {
  const { bytes } = op;
  let end = at + view.getUint16(at, true);
  op.keyAt = at + FIXED_BYTES[op.kind];
  if (op.kind === Kind.release) {
    if (flags & Flag.succeeded && flags & Flag.failed) return 'a release has only one outcome';
    op.set(flags & Flag.succeeded ? KindFlag.succeeded : KindFlag.failed);
  } else {
    const length = view.getUint16(end - 2, true);
    const keepMs = view.getUint32(end - FIRING_TAIL_BYTES, true);
    end -= FIRING_TAIL_BYTES + length;
    if (end < op.keyAt) return LENGTHS;
    op.setFiring(end, length, keepMs);
  }
  const error = parseBody(view, at, end - at, flags, op, caller, keyedTokens);
  if (error !== '') return error;
  if (op.bytes === bytes) copyStrings(view, op, caller);
  return op.hasFiring ? copyFiring(view, op) || checkFiring(op) : '';
}

function flagsOf(kind: number, hasSentOnce: boolean): number {
  if (kind === Kind.acquire) return Flag.labels | Flag.optional | Flag.events | Flag.firing | Flag.standby;
  if (kind === Kind.release)
    return Flag.succeeded | Flag.failed | (hasSentOnce ? Flag.sentOnce | Flag.early : 0);
  if (kind === Kind.get) return Flag.cached;
  if (kind === Kind.downgrade) return Flag.labels;
  if (kind === Kind.adopt) return Flag.labels | Flag.optional | Flag.events;
  return kind === Kind.renew ? Flag.labels | Flag.events : 0;
}

function parseBody(
  view: DataView,
  at: number,
  size: number,
  flags: number,
  op: Op,
  caller: CallerBytes,
  keyedTokens: KeyedTokens | undefined,
): string {
  switch (op.kind) {
    case Kind.acquire:
      readAcquire(view, at, op);
      return flags & Flag.optional
        ? parseOptional(view, at, size, op, caller, keyedTokens)
        : checkStrings(view, op, at + size) || checkAcquire(view, op, caller);
    case Kind.renew:
      return parseRenew(view, at, size, op);
    case Kind.adopt:
      return parseAdopt(view, at, size, flags, op);
    case Kind.release:
    case Kind.downgrade:
      op.keyLength = view.getUint16(at + 8, true);
      op.tokenLength = view.getUint8(at + 10);
      return checkStrings(view, op, at + size) || checkLockToken(op);
    case Kind.get:
    case Kind.watch:
      op.keyLength = view.getUint16(at + 8, true);
      return checkStrings(view, op, at + size);
    case Kind.verify:
      return parseVerify(view, at, size, op);
    case Kind.force:
      return parseForce(view, at, size, op);
    case PING:
    case Kind.cancel:
      return size === REQUEST_HEAD_BYTES ? '' : LENGTHS;
    default:
      return parseSession(view, at, size, op, caller);
  }
}

function readAcquire(view: DataView, at: number, op: Op): void {
  op.ttlMs = view.getUint32(at + 8, true);
  op.keyLength = view.getUint16(at + 12, true);
  op.tokenLength = view.getUint8(at + 14);
  op.ownerLength = view.getUint16(at + 15, true);
  op.metadataLength = view.getUint16(at + 17, true);
}

function checkAcquire(view: DataView, op: Op, caller: CallerBytes): string {
  if (op.ttlMs !== 0) {
    const ttlError = checkTtl(op.ttlMs);
    if (ttlError !== '') return ttlError;
  }
  if (op.tokenLength !== 0) return checkLockToken(op);
  copyStrings(view, op, caller);
  addGeneratedToken(op);
  return '';
}

function parseOptional(
  view: DataView,
  at: number,
  size: number,
  op: Op,
  caller: CallerBytes,
  keyedTokens: KeyedTokens | undefined,
): string {
  if (size < ACQUIRE_BYTES + OPTIONS_BYTES_MIN + OPTIONAL_LENGTHS_BYTES) return SHORT;
  const lengthsAt = readOptions(view, at + ACQUIRE_BYTES, at + size - OPTIONAL_LENGTHS_BYTES, op);
  if (lengthsAt < 0)
    return 'the mode is invalid, or the request has options that this version does not support';
  op.keyAt = lengthsAt + OPTIONAL_LENGTHS_BYTES;
  op.sessionLength = view.getUint8(lengthsAt);
  const keyLength = view.getUint8(lengthsAt + 1);
  const error =
    checkStrings(view, op, at + size - op.sessionLength - keyLength) ||
    checkOptionRanges(op) ||
    (findOptionConflict(op)?.detail ?? '');
  if (error !== '') return error;
  dropDefaultPermits(op);
  op.sessionAt = op.metadataAt + op.metadataLength;
  const keyAt = op.sessionAt + op.sessionLength;
  if (op.sessionLength !== 0) {
    if (op.ttlMs !== 0) return 'a claim in a session lasts as long as the session and has no ttlMs';
    op.sessionLength = packToken(op.bytes, op.sessionAt, op.sessionLength);
    const sessionError = checkSessionId(op.bytes, op.sessionAt, op.sessionLength);
    if (sessionError !== '') return sessionError;
  }
  if (keyLength === 0) return checkAcquire(view, op, caller);
  if (op.tokenLength !== 0) return 'give either a lock token or an Idempotency-Key, not both';
  if (keyedTokens === undefined) return 'this process does not support Idempotency-Keys';
  return (
    checkIdempotencyKey(op.bytes, keyAt, keyLength) ||
    checkKeyed(view, op, caller, keyedTokens, keyAt, keyLength)
  );
}

/**
 * Finishes an acquire whose token is derived from its Idempotency-Key. The response must include the
 * token.
 */
function checkKeyed(
  view: DataView,
  op: Op,
  caller: CallerBytes,
  keyedTokens: KeyedTokens,
  keyAt: number,
  keyLength: number,
): string {
  if (op.ttlMs !== 0) {
    const ttlError = checkTtl(op.ttlMs);
    if (ttlError !== '') return ttlError;
  }
  const idempotencyKey = op.bytes.subarray(keyAt, keyAt + keyLength);
  copyStrings(view, op, caller);
  const lockKey = op.bytes.subarray(op.keyAt, op.keyAt + op.keyLength);
  addToken(op, keyedTokens.token(caller.principal, lockKey, idempotencyKey));
  op.set(KindFlag.keyed);
  return '';
}

function parseRenew(view: DataView, at: number, size: number, op: Op): string {
  op.ttlMs = view.getUint32(at + 8, true);
  op.keyLength = view.getUint16(at + 12, true);
  op.tokenLength = view.getUint8(at + 14);
  op.metadataLength = view.getUint16(at + 15, true);
  const error = checkStrings(view, op, at + size);
  if (error !== '') return error;
  if (op.ttlMs !== 0) {
    const ttlError = checkTtl(op.ttlMs);
    if (ttlError !== '') return ttlError;
  }
  return checkLockToken(op);
}

/** The op gets the new token in the place of an owner, and the owner in the place of metadata. */
function parseAdopt(view: DataView, at: number, size: number, flags: number, op: Op): string {
  op.ttlMs = view.getUint32(at + 8, true);
  op.keyLength = view.getUint16(at + 12, true);
  op.tokenLength = view.getUint8(at + 14);
  const newTokenLength = view.getUint8(at + 15);
  const hasOwner = (flags & Flag.optional) !== 0;
  const ownerLength = hasOwner ? view.getUint16(at + size - 2, true) : 0;
  const ownerAt = at + size - (hasOwner ? ownerLength + 2 : 0);
  const error =
    checkStrings(view, op, ownerAt - newTokenLength) ||
    checkLockToken(op) ||
    checkOwner(op.bytes, ownerAt, ownerLength);
  if (error !== '') return error;
  op.ownerLength = packToken(op.bytes, op.ownerAt, newTokenLength);
  op.metadataAt = ownerAt;
  op.metadataLength = ownerLength;
  return checkNewToken(op) || (op.ttlMs === 0 ? '' : checkTtl(op.ttlMs));
}

function parseVerify(view: DataView, at: number, size: number, op: Op): string {
  op.wantedFencingToken = readU64(view, at + 8);
  op.keyLength = view.getUint16(at + 16, true);
  op.tokenLength = view.getUint8(at + 18);
  const error = checkStrings(view, op, at + size);
  if (error !== '') return error;
  if (op.wantedFencingToken > Number.MAX_SAFE_INTEGER) return FENCING;
  if (op.wantedFencingToken !== 0 && op.tokenLength !== 0)
    return 'give either a fencing token or a lock token, not both';
  return op.wantedFencingToken !== 0 ? '' : checkLockToken(op);
}

const FENCING = 'a fencing token must be at most 2^53 - 1';

function parseForce(view: DataView, at: number, size: number, op: Op): string {
  op.wantedFencingToken = readU64(view, at + 8);
  op.keyLength = view.getUint16(at + 16, true);
  const reasonLength = view.getUint16(at + 18, true);
  const reasonAt = op.keyAt + op.keyLength;
  const error = checkStrings(view, op, at + size - reasonLength);
  if (error !== '') return error;
  if (op.wantedFencingToken > Number.MAX_SAFE_INTEGER) return FENCING;
  op.metadataAt = reasonAt;
  op.metadataLength = reasonLength;
  return checkReason(op.bytes, reasonAt, reasonLength);
}

function parseSession(view: DataView, at: number, size: number, op: Op, caller: CallerBytes): string {
  const isOpen = op.kind === Kind.sessionOpen;
  let lengths = at + REQUEST_HEAD_BYTES;
  if (isOpen) {
    op.ttlMs = view.getUint32(lengths, true);
    lengths += 4;
    op.ownerLength = view.getUint16(lengths + 1, true);
  }
  const given = view.getUint8(lengths);
  const idAt = op.keyAt;
  op.ownerAt = idAt + given;
  if (op.ownerAt + op.ownerLength !== at + size) return LENGTHS;
  if (given === 0 && !isOpen) return 'this op requires a session id';
  const idLength = packToken(op.bytes, idAt, given);
  const error =
    (given === 0 ? '' : checkSessionId(op.bytes, idAt, idLength)) ||
    checkOwner(op.bytes, op.ownerAt, op.ownerLength) ||
    (op.ttlMs === 0 ? '' : checkTtl(op.ttlMs));
  if (error !== '') return error;
  copySession(op, caller, idAt, idLength);
  return '';
}
