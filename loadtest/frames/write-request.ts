/** Writes any op as a request in the public binary format, for load drivers and tests. */
import { Kind, KindFlag, type Op, OpFlag, PING } from '../../src/platform/op.ts';
import {
  REQUEST_HEAD_BYTES,
  writeCheckedRequest,
  writeRequestHead,
} from '../../src/protocol/binary/checked-request.ts';
import { optionsBytes, writeOptions } from '../../src/protocol/binary/options.ts';
import { REQUEST_LAYOUT } from '../../src/protocol/binary/request.ts';
import { copyBytes, type GrowingBytes } from '../../src/protocol/bytes.ts';
import { isSessionKind } from '../../src/protocol/field-checks.ts';

const { Flag, ACQUIRE_BYTES, OPTIONAL_LENGTHS_BYTES, FIXED_BYTES } = REQUEST_LAYOUT;
const NONE = new Uint8Array(0);

/** Appends the request for `op` as a client would send it. Does not validate the values. */
export function writeRequest(out: GrowingBytes, op: Op, idempotencyKey = NONE): void {
  const { kind } = op;
  if (kind === PING || kind === Kind.cancel) {
    writeRequestHead(out, op, REQUEST_HEAD_BYTES);
  } else if (isSessionKind(kind)) {
    writeSession(out, op);
  } else {
    const hasOptional =
      kind === Kind.acquire && (op.hasOptions || op.sessionLength !== 0 || idempotencyKey.length !== 0);
    const write = kind === Kind.adopt ? writeAdopt : writeCheckedRequest;
    const at = hasOptional ? writeFullAcquire(out, op, idempotencyKey) : write(out, op);
    let flags = op.flags & OpFlag.full ? Flag.labels : 0;
    if (op.flags & OpFlag.events) flags |= Flag.events;
    if (op.isCachedRead) flags |= Flag.cached;
    if (kind === Kind.release && op.flags & KindFlag.sentOnce.bit) flags |= Flag.sentOnce;
    if (kind === Kind.release && op.has(KindFlag.succeeded)) flags |= Flag.succeeded;
    if (kind === Kind.release && op.has(KindFlag.failed)) flags |= Flag.failed;
    if (op.isEarly) flags |= Flag.early;
    if (op.hasFiring) flags |= Flag.firing;
    out.view.setUint8(at + 3, hasOptional ? flags | Flag.optional : flags);
    if (op.hasFiring) appendFiring(out, at, op);
  }
}

function appendFiring(out: GrowingBytes, requestAt: number, op: Op): void {
  out.ensure(op.firingLength + 6);
  const at = copyBytes(op.bytes, op.firingAt, op.firingLength, out.bytes, out.length);
  out.view.setUint32(at, op.keepMs, true);
  out.view.setUint16(at + 4, op.firingLength, true);
  out.length = at + 6;
  out.view.setUint16(requestAt, out.length - requestAt, true);
}

function writeFullAcquire(out: GrowingBytes, op: Op, idempotencyKey: Uint8Array): number {
  const strings = op.keyLength + op.tokenLength + op.ownerLength + op.metadataLength + op.sessionLength;
  const fixed = ACQUIRE_BYTES + optionsBytes(op) + OPTIONAL_LENGTHS_BYTES;
  const at = writeRequestHead(out, op, fixed + strings + idempotencyKey.length);
  const { view, bytes } = out;
  view.setUint32(at + 8, op.ttlMs, true);
  view.setUint16(at + 12, op.keyLength, true);
  view.setUint8(at + 14, op.tokenLength);
  view.setUint16(at + 15, op.ownerLength, true);
  view.setUint16(at + 17, op.metadataLength, true);
  const lengthsAt = writeOptions(view, at + ACQUIRE_BYTES, op);
  view.setUint8(lengthsAt, op.sessionLength);
  view.setUint8(lengthsAt + 1, idempotencyKey.length);
  let to = copyBytes(op.bytes, op.keyAt, op.keyLength, bytes, at + fixed);
  to = copyBytes(op.bytes, op.tokenAt, op.tokenLength, bytes, to);
  to = copyBytes(op.bytes, op.ownerAt, op.ownerLength, bytes, to);
  to = copyBytes(op.bytes, op.metadataAt, op.metadataLength, bytes, to);
  to = copyBytes(op.bytes, op.sessionAt, op.sessionLength, bytes, to);
  copyBytes(idempotencyKey, 0, idempotencyKey.length, bytes, to);
  return at;
}

/** Without an owner. The op has the new token in the place of one. */
function writeAdopt(out: GrowingBytes, op: Op): number {
  const fixed = FIXED_BYTES[Kind.adopt];
  const at = writeRequestHead(out, op, fixed + op.keyLength + op.tokenLength + op.ownerLength);
  const { view, bytes } = out;
  view.setUint32(at + 8, op.ttlMs, true);
  view.setUint16(at + 12, op.keyLength, true);
  view.setUint8(at + 14, op.tokenLength);
  view.setUint8(at + 15, op.ownerLength);
  let to = copyBytes(op.bytes, op.keyAt, op.keyLength, bytes, at + fixed);
  to = copyBytes(op.bytes, op.tokenAt, op.tokenLength, bytes, to);
  copyBytes(op.bytes, op.ownerAt, op.ownerLength, bytes, to);
  return at;
}

/** The id of the session is its key without the first byte. */
function writeSession(out: GrowingBytes, op: Op): void {
  const idLength = Math.max(0, op.keyLength - 1);
  const isOpen = op.kind === Kind.sessionOpen;
  const fixed = FIXED_BYTES[op.kind];
  const at = writeRequestHead(out, op, fixed + idLength + (isOpen ? op.ownerLength : 0));
  const { view, bytes } = out;
  if (isOpen) {
    view.setUint32(at + 8, op.ttlMs, true);
    view.setUint16(at + 13, op.ownerLength, true);
  }
  view.setUint8(isOpen ? at + 12 : at + 8, idLength);
  const to = copyBytes(op.bytes, op.keyAt + 1, idLength, bytes, at + fixed);
  if (isOpen) copyBytes(op.bytes, op.ownerAt, op.ownerLength, bytes, to);
}
