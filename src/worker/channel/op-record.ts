/**
 * The binary form of an op in a batch from the front to a worker. It is used only
 * inside one process, so it may change with any version. The public form is in
 * protocol/.
 *
 *   batch  := record*                       little-endian
 *   record := head key token owner metadata [session] principal [batch [firing] more] [address addressLength:u8]
 *
 * RecordField has the offsets of the head's fields. The kind byte has two flags:
 * HAS_MORE is set if the record has `session`, `batch` and `more`
 * (protocol/binary/optional-fields.ts), which most ops don't need. An op with OpFlag.firing also has
 * `firing` (protocol/binary/firing.ts). HAS_ADDRESS is set if it ends
 * with the client's address, for the audit trail.
 */
import type { Op } from '../../platform/op.ts';
import { copyBytes } from '../../protocol/bytes.ts';
import {
  OPTIONAL_FIELDS_BYTES,
  readOptionalFields,
  writeOptionalFields,
} from '../../protocol/binary/optional-fields.ts';
import { FIRING_HEAD_BYTES, readFiring, writeFiring } from '../../protocol/binary/firing.ts';
import { copyWords, viewOf } from '../../platform/byte-ranges.ts';

/** Byte offsets in a record. */
export const RecordField = {
  SIZE: 0, // u16
  KIND: 2, // u8
  FLAGS: 3, // u8
  ID: 4, // u32
  CONNECTION: 8, // u32
  HASH: 12, // u32
  RECEIVED_AT: 16, // f64
  ARGUMENT: 24, // f64
  TTL: 32, // u32
  ORIGIN: 36, // u32
  SLOT: 40, // u16
  KEY_LENGTH: 42, // u16
  OWNER_LENGTH: 44, // u16
  METADATA_LENGTH: 46, // u16
  TOKEN_LENGTH: 48, // u8
  PRINCIPAL_LENGTH: 49, // u8
  TRANSIT: 50, // u16
  KEY: 52,
} as const;

/** Bits of the kind byte. */
export const RecordBits = { HAS_MORE: 0x80, HAS_ADDRESS: 0x40, KIND_BITS: 0x3f } as const;

const { SIZE, KIND, FLAGS, ID, CONNECTION, HASH, RECEIVED_AT, ARGUMENT, TTL, ORIGIN, SLOT } = RecordField;
const { KEY_LENGTH, OWNER_LENGTH, METADATA_LENGTH, TOKEN_LENGTH, PRINCIPAL_LENGTH, TRANSIT, KEY } =
  RecordField;
const { HAS_MORE, HAS_ADDRESS, KIND_BITS } = RecordBits;

/** A batch that is being filled or read, as bytes and as a DataView. */
export class BatchBytes {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  length = 0;
  /** Offset of the next record, for a batch that is read in steps. */
  at = 0;
  /** Offset of the first record whose row has not been prefetched (worker/ops/fast-path/prefetch.ts). */
  prefetched = 0;

  constructor(buffer: ArrayBuffer, length = 0) {
    this.bytes = new Uint8Array(buffer);
    this.view = new DataView(buffer);
    this.length = length;
  }
}

/** True if `op` has no optional field except origin and principal, which are in the head. */
function isShort(op: Op): boolean {
  return !op.hasOptions && !op.hasFiring && (op.attempt | op.sessionLength | op.batchLength) === 0;
}

/** Size of the record of `op` in bytes. */
export function recordBytes(op: Op): number {
  const address = op.addressLength === 0 ? 0 : op.addressLength + 1;
  const short =
    KEY + op.keyLength + op.tokenLength + op.ownerLength + op.metadataLength + op.principalLength + address;
  if (isShort(op)) return short;
  const firing = op.hasFiring ? FIRING_HEAD_BYTES + op.firingLength : 0;
  return short + op.sessionLength + op.batchLength + firing + OPTIONAL_FIELDS_BYTES;
}

/** Appends `op`. The caller has checked that recordBytes(op) bytes are free. */
export function writeRecord(batch: BatchBytes, op: Op): void {
  const { view, bytes } = batch;
  const at = batch.length;
  const isPlain = isShort(op);
  const hasAddress = op.addressLength !== 0;
  view.setUint8(at + KIND, op.kind | (isPlain ? 0 : HAS_MORE) | (hasAddress ? HAS_ADDRESS : 0));
  view.setUint8(at + FLAGS, op.flags);
  view.setUint32(at + ID, op.id, true);
  view.setUint32(at + CONNECTION, op.connection, true);
  view.setUint32(at + HASH, op.hash, true);
  view.setFloat64(at + RECEIVED_AT, op.receivedAt, true);
  view.setFloat64(at + ARGUMENT, op.argument, true);
  view.setUint32(at + TTL, op.ttlMs, true);
  view.setUint16(at + SLOT, op.slot, true);
  view.setUint16(at + KEY_LENGTH, op.keyLength, true);
  view.setUint16(at + OWNER_LENGTH, op.ownerLength, true);
  view.setUint16(at + METADATA_LENGTH, op.metadataLength, true);
  view.setUint8(at + TOKEN_LENGTH, op.tokenLength);
  view.setUint8(at + PRINCIPAL_LENGTH, op.principalLength);
  view.setUint16(at + TRANSIT, op.transitMs, true);
  view.setUint32(at + ORIGIN, op.origin, true);
  const source = viewOf(op.bytes);
  let to = at + KEY;
  const tokenFollows = op.tokenAt === op.keyAt + op.keyLength;
  to = copyWords(source, op.keyAt, op.keyLength + (tokenFollows ? op.tokenLength : 0), view, to);
  if (!tokenFollows) to = copyWords(source, op.tokenAt, op.tokenLength, view, to);
  if (op.ownerLength > 0) to = copyWords(source, op.ownerAt, op.ownerLength, view, to);
  if (op.metadataLength > 0) to = copyWords(source, op.metadataAt, op.metadataLength, view, to);
  if (!isPlain) to = writeMore(batch, op, to);
  else if (op.principalLength > 0) to = copyWords(source, op.principalAt, op.principalLength, view, to);
  if (hasAddress) {
    to = copyBytes(op.addressBytes, op.addressAt, op.addressLength, bytes, to);
    bytes[to++] = op.addressLength;
  }
  view.setUint16(at + SIZE, to - at, true);
  batch.length = to;
}

/** The record of `op` in a buffer of its own, for an op that may be sent again. */
export function recordOf(op: Op): BatchBytes {
  const record = new BatchBytes(new ArrayBuffer(recordBytes(op)));
  writeRecord(record, op);
  return record;
}

function writeMore({ view }: BatchBytes, op: Op, at: number): number {
  const source = viewOf(op.bytes);
  let to = at;
  if (op.sessionLength > 0) to = copyWords(source, op.sessionAt, op.sessionLength, view, to);
  if (op.principalLength > 0) to = copyWords(source, op.principalAt, op.principalLength, view, to);
  if (op.batchLength > 0) to = copyWords(source, op.batchAt, op.batchLength, view, to);
  if (op.hasFiring) to = writeFiring(view, to, op);
  writeOptionalFields(view, to, op);
  return to + OPTIONAL_FIELDS_BYTES;
}

/** Size of the record at offset `at` in bytes. */
export function sizeAt({ view }: BatchBytes, at: number): number {
  return view.getUint16(at + SIZE, true);
}

export function kindAt({ view }: BatchBytes, at: number): number {
  return view.getUint8(at + KIND) & KIND_BITS;
}

export function slotAt({ view }: BatchBytes, at: number): number {
  return view.getUint16(at + SLOT, true);
}

export function receivedAtAt({ view }: BatchBytes, at: number): number {
  return view.getFloat64(at + RECEIVED_AT, true);
}

/** The offset of the optional fields of the record at `at`; 0 = it has none. */
export function optionalFieldsAt(view: DataView, at: number): number {
  const kind = view.getUint8(at + KIND);
  if ((kind & HAS_MORE) === 0) return 0;
  const end = at + view.getUint16(at + SIZE, true);
  return end - OPTIONAL_FIELDS_BYTES - (kind & HAS_ADDRESS ? view.getUint8(end - 1) + 1 : 0);
}

/** Makes `op` refer to the record at offset `at`, without copying. Returns the offset of the next record. */
export function readRecord(batch: BatchBytes, at: number, op: Op): number {
  const { view } = batch;
  op.setBytes(batch.bytes);
  const kind = view.getUint8(at + KIND);
  op.kind = kind & KIND_BITS;
  op.flags = view.getUint8(at + FLAGS);
  op.id = view.getUint32(at + ID, true);
  op.connection = view.getUint32(at + CONNECTION, true);
  op.hash = view.getUint32(at + HASH, true);
  op.receivedAt = view.getFloat64(at + RECEIVED_AT, true);
  op.argument = view.getFloat64(at + ARGUMENT, true);
  op.ttlMs = view.getUint32(at + TTL, true);
  op.slot = view.getUint16(at + SLOT, true);
  op.keyLength = view.getUint16(at + KEY_LENGTH, true);
  op.ownerLength = view.getUint16(at + OWNER_LENGTH, true);
  op.metadataLength = view.getUint16(at + METADATA_LENGTH, true);
  op.tokenLength = view.getUint8(at + TOKEN_LENGTH);
  op.keyAt = at + KEY;
  op.tokenAt = op.keyAt + op.keyLength;
  op.ownerAt = op.tokenAt + op.tokenLength;
  op.metadataAt = op.ownerAt + op.ownerLength;
  op.makePlain();
  op.transitMs = view.getUint16(at + TRANSIT, true);
  op.origin = view.getUint32(at + ORIGIN, true);
  op.principalAt = op.metadataAt + op.metadataLength;
  op.principalLength = view.getUint8(at + PRINCIPAL_LENGTH);
  const next = at + sizeAt(batch, at);
  if (kind & HAS_ADDRESS) {
    op.addressBytes = batch.bytes;
    op.addressLength = batch.bytes[next - 1];
    op.addressAt = next - 1 - op.addressLength;
  }
  if (kind & HAS_MORE) {
    readOptionalFields(view, optionalFieldsAt(view, at), op.metadataAt + op.metadataLength, op);
    if (op.hasFiring) readFiring(view, op.batchAt + op.batchLength, op);
  }
  return next;
}
