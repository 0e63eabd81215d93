/**
 * The binary form of one forward: an op on its way to the process that owns its
 * slot (frame.ts).
 *
 *   forward  := waitedMs:u32 slot:u16 hash:u32 flags:u8 address? optional? request firing?      little-endian
 *   address  := length:u8 bytes                                                 only for the audit trail
 *   optional := as in protocol/binary/optional-fields.ts, then session principal batch
 *   request  := as in protocol/binary/checked-request.ts, with the id of the forward
 *   firing   := as in protocol/binary/firing.ts; present if the request's fourth byte has bit 0
 *
 * `flags` is as in op.ts, except that the `forwarded` bit means that `address` is present, and the top
 * bit means that `optional` is present. An address is sent only to processes that declare support for
 * it (storage/slots/formats.ts). Bit 1 of the request's fourth byte marks a standby, and bit 2 an
 * early release.
 */
import { LIMITS } from '../../platform/limits.ts';
import { Kind, KIND_FLAG_BITS, type Op, OpFlag } from '../../platform/op.ts';
import { checkOptionRanges } from '../../protocol/acquire-options.ts';
import { checkFiring } from '../../protocol/firing-checks.ts';
import { copyBytes, type GrowingBytes } from '../../protocol/bytes.ts';
import {
  isTokenLength,
  readCheckedRequest,
  writeCheckedRequest,
} from '../../protocol/binary/checked-request.ts';
import {
  CONTEXT_BYTES,
  OPTIONAL_FIELDS_BYTES,
  readContext,
  writeContext,
} from '../../protocol/binary/optional-fields.ts';
import { FIRING_HEAD_BYTES, readFiring, writeFiring } from '../../protocol/binary/firing.ts';
import { readOptions, writeOptions } from '../../protocol/binary/options.ts';

const FORWARD_HEAD_BYTES = 11;
const FLAGS = OpFlag.full | OpFlag.madeToken | OpFlag.events | KIND_FLAG_BITS;
const HAS_OPTIONAL = 0x80;
const HAS_ADDRESS = OpFlag.forwarded;
const EXTRA_AT = 3;
const Extra = { firing: 1, standby: 2, early: 4 } as const;
const WAITED_MS_MAX = 0xffff_ffff;

/** Appends `op` as a forward. */
export function writeForward(out: GrowingBytes, op: Op, id: number, waitedMs: number): void {
  out.ensure(FORWARD_HEAD_BYTES);
  const { view, length } = out;
  view.setUint32(length, Math.min(WAITED_MS_MAX, Math.max(0, Math.floor(waitedMs))), true);
  view.setUint16(length + 4, op.slot, true);
  view.setUint32(length + 6, op.hash, true);
  const { isPlain } = op;
  const hasAddress = op.addressLength > 0;
  const has = (isPlain ? 0 : HAS_OPTIONAL) | (hasAddress ? HAS_ADDRESS : 0);
  view.setUint8(length + 10, (op.flags & FLAGS) | has);
  out.length = length + FORWARD_HEAD_BYTES;
  if (hasAddress) writeAddress(out, op);
  if (!isPlain) writeOptional(out, op);
  const own = op.id;
  op.id = id;
  const requestAt = writeCheckedRequest(out, op);
  op.id = own;
  if (op.isStandby) out.bytes[requestAt + EXTRA_AT] = Extra.standby;
  else if (op.isEarly) out.bytes[requestAt + EXTRA_AT] = Extra.early;
  if (!op.hasFiring) return;
  out.ensure(FIRING_HEAD_BYTES + op.firingLength);
  out.bytes[requestAt + EXTRA_AT] |= Extra.firing;
  out.length = writeFiring(out.view, out.length, op);
}

function writeAddress(out: GrowingBytes, { addressBytes, addressAt, addressLength }: Op): void {
  out.ensure(1 + addressLength);
  out.view.setUint8(out.length, addressLength);
  out.length = copyBytes(addressBytes, addressAt, addressLength, out.bytes, out.length + 1);
}

function writeOptional(out: GrowingBytes, op: Op): void {
  out.ensure(OPTIONAL_FIELDS_BYTES + op.sessionLength + op.principalLength + op.batchLength);
  const { view, bytes, length } = out;
  const contextAt = writeOptions(view, length, op);
  writeContext(view, contextAt, op);
  let to = copyBytes(op.bytes, op.sessionAt, op.sessionLength, bytes, contextAt + CONTEXT_BYTES);
  to = copyBytes(op.bytes, op.principalAt, op.principalLength, bytes, to);
  out.length = copyBytes(op.bytes, op.batchAt, op.batchLength, bytes, to);
}

/**
 * Points `op` at the forward at `at`. Returns the end of the forward, or -1 if it is malformed. Sets
 * `receivedAt` to how long the op had waited, in ms; the caller must convert that to a timestamp.
 */
export function readForward(bytes: Uint8Array, view: DataView, at: number, end: number, op: Op): number {
  if (at + FORWARD_HEAD_BYTES > end) return -1;
  const flags = view.getUint8(at + 10);
  let request = at + FORWARD_HEAD_BYTES;
  op.makePlain();
  if (flags & HAS_ADDRESS) request = readAddress(bytes, request, end, op);
  if (request >= 0 && flags & HAS_OPTIONAL) request = readOptional(view, request, end, op);
  if (request < 0) return -1;
  const next = readCheckedRequest(bytes, view, request, end, op);
  op.receivedAt = view.getUint32(at, true);
  op.slot = view.getUint16(at + 4, true);
  op.hash = view.getUint32(at + 6, true);
  op.flags = flags & ~(HAS_OPTIONAL | HAS_ADDRESS);
  if ((op.flags & ~FLAGS) !== 0) return -1;
  // A generated token is returned in the response, so it must have 16 bytes and a kind in MAKES_TOKEN.
  if (op.flags & OpFlag.madeToken && (!MAKES_TOKEN.has(op.kind) || op.tokenLength !== 16)) return -1;
  const extra = next < 0 ? 0 : bytes[request + EXTRA_AT];
  if (extra & Extra.standby && op.kind === Kind.acquire) op.isStandby = true;
  if (extra & Extra.early && op.kind === Kind.release) op.isEarly = true;
  return extra & Extra.firing ? readForwardedFiring(view, next, end, op) : next;
}

/** Returns the end of the firing, or -1 if it is malformed. */
function readForwardedFiring(view: DataView, at: number, end: number, op: Op): number {
  if (at + FIRING_HEAD_BYTES > end) return -1;
  const next = readFiring(view, at, op);
  return next <= end && checkFiring(op) === '' ? next : -1;
}

/** Returns the end of the address, or -1 if it is malformed. */
function readAddress(bytes: Uint8Array, at: number, end: number, op: Op): number {
  const length = at < end ? bytes[at] : 0;
  if (length !== IPV4_BYTES && length !== IPV6_BYTES) return -1;
  op.addressBytes = bytes;
  op.addressAt = at + 1;
  op.addressLength = length;
  return at + 1 + length <= end ? at + 1 + length : -1;
}

const IPV4_BYTES = 4;
const IPV6_BYTES = 16;
const MAKES_TOKEN: ReadonlySet<number> = new Set([Kind.acquire, Kind.sessionOpen]);

/** Returns where the request begins, or -1 if the fields are malformed. */
function readOptional(view: DataView, at: number, end: number, op: Op): number {
  const contextAt = readOptions(view, at, end - CONTEXT_BYTES, op);
  if (contextAt < 0) return -1;
  const next = readContext(view, contextAt, contextAt + CONTEXT_BYTES, op);
  const isPlausible =
    checkOptionRanges(op) === '' &&
    isTokenLength(op.sessionLength) &&
    op.principalLength <= LIMITS.principalBytesMax &&
    (op.batchLength === 0 || op.batchLength === BATCH_BYTES);
  return isPlausible && next <= end ? next : -1;
}

const BATCH_BYTES = 16;
