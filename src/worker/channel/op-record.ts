/**
 * The binary form of an op in a batch from the front to a worker. It is used only
 * inside one process, so it may change with any version. The public form is in
 * protocol/.
 *
 *   batch  := record*                       little-endian
 *   record := head key token owner metadata [session principal batch more]
 *
 * The head, by offset:
 *   0 size u16 · 2 kind u8 · 3 flags u8 · 4 id u32 · 8 connection u32
 *   12 hash u32 · 16 receivedAt f64 · 24 fencingToken f64 · 32 ttlMs u32
 *   36 slot u16 · 38 keyLength u16 · 40 ownerLength u16 · 42 metadataLength u16
 *   44 tokenLength u8 · 45 key, token, owner, metadata
 *
 * The top bit of the kind is set when the record has the fields in brackets, which most
 * ops don't have. `more` is described in protocol/binary/optional-fields.ts. Without it, events of the
 * claim go to the connection that gets the answer. The next bit is set when the record
 * ends with the client's address for the audit trail, and its length (u8).
 */
import { type Op, OpFlag } from '../../platform/op.ts';
import { copyBytes } from '../../protocol/bytes.ts';
import { OP_MORE_BYTES, readOpMore, writeOpMore } from '../../protocol/binary/optional-fields.ts';
import { copyWords, viewOf } from '../../platform/byte-ranges.ts';

const RECORD_HEAD_BYTES = 45;
const HAS_MORE = 0x80;
const HAS_ADDRESS = 0x40;
const KIND_BITS = 0x3f;

/** A batch that is being filled or read, as bytes and as a DataView. */
export class BatchBytes {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  length = 0;
  /** Offset of the next record, for a batch that is read in steps. */
  at = 0;

  constructor(buffer: ArrayBuffer, length = 0) {
    this.bytes = new Uint8Array(buffer);
    this.view = new DataView(buffer);
    this.length = length;
  }
}

/** The record of `op` needs none of the fields in brackets. */
function isShort(op: Op): boolean {
  const { origin } = op;
  if (origin === 0 || origin !== op.connection || (op.flags & OpFlag.events) === 0) return op.isPlain;
  op.origin = 0;
  const { isPlain } = op;
  op.origin = origin;
  return isPlain;
}

/** Size of the record of `op` in bytes. */
export function recordBytes(op: Op): number {
  const address = op.addressLength === 0 ? 0 : op.addressLength + 1;
  const plain =
    RECORD_HEAD_BYTES + op.keyLength + op.tokenLength + op.ownerLength + op.metadataLength + address;
  return isShort(op) ? plain : plain + op.sessionLength + op.principalLength + op.batchLength + OP_MORE_BYTES;
}

/** Appends `op`. The caller has checked that recordBytes(op) bytes are free. */
export function writeRecord(batch: BatchBytes, op: Op): void {
  const { view, bytes } = batch;
  const at = batch.length;
  const isPlain = isShort(op);
  const hasAddress = op.addressLength !== 0;
  view.setUint8(at + 2, op.kind | (isPlain ? 0 : HAS_MORE) | (hasAddress ? HAS_ADDRESS : 0));
  view.setUint8(at + 3, op.flags);
  view.setUint32(at + 4, op.id, true);
  view.setUint32(at + 8, op.connection, true);
  view.setUint32(at + 12, op.hash, true);
  view.setFloat64(at + 16, op.receivedAt, true);
  view.setFloat64(at + 24, op.fencingToken, true);
  view.setUint32(at + 32, op.ttlMs, true);
  view.setUint16(at + 36, op.slot, true);
  view.setUint16(at + 38, op.keyLength, true);
  view.setUint16(at + 40, op.ownerLength, true);
  view.setUint16(at + 42, op.metadataLength, true);
  view.setUint8(at + 44, op.tokenLength);
  const source = viewOf(op.bytes);
  let to = at + RECORD_HEAD_BYTES;
  to = copyWords(source, op.keyAt, op.keyLength, view, to);
  to = copyWords(source, op.tokenAt, op.tokenLength, view, to);
  if (op.ownerLength > 0) to = copyWords(source, op.ownerAt, op.ownerLength, view, to);
  if (op.metadataLength > 0) to = copyWords(source, op.metadataAt, op.metadataLength, view, to);
  if (!isPlain) to = writeMore(batch, op, to);
  if (hasAddress) {
    to = copyBytes(op.addressBytes, op.addressAt, op.addressLength, bytes, to);
    bytes[to++] = op.addressLength;
  }
  view.setUint16(at, to - at, true);
  batch.length = to;
}

function writeMore({ view }: BatchBytes, op: Op, at: number): number {
  const source = viewOf(op.bytes);
  let to = copyWords(source, op.sessionAt, op.sessionLength, view, at);
  to = copyWords(source, op.principalAt, op.principalLength, view, to);
  to = copyWords(source, op.batchAt, op.batchLength, view, to);
  writeOpMore(view, to, op);
  return to + OP_MORE_BYTES;
}

/** Size of the record at offset `at` in bytes. */
export function sizeAt({ view }: BatchBytes, at: number): number {
  return view.getUint16(at, true);
}

export function kindAt({ view }: BatchBytes, at: number): number {
  return view.getUint8(at + 2) & KIND_BITS;
}

export function receivedAtAt({ view }: BatchBytes, at: number): number {
  return view.getFloat64(at + 16, true);
}

/** Makes `op` refer to the record at offset `at`, without copying. Returns the offset of the next record. */
export function readRecord(batch: BatchBytes, at: number, op: Op): number {
  const { view } = batch;
  op.setBytes(batch.bytes);
  const kind = view.getUint8(at + 2);
  op.kind = kind & KIND_BITS;
  op.flags = view.getUint8(at + 3);
  op.id = view.getUint32(at + 4, true);
  op.connection = view.getUint32(at + 8, true);
  op.hash = view.getUint32(at + 12, true);
  op.receivedAt = view.getFloat64(at + 16, true);
  op.fencingToken = view.getFloat64(at + 24, true);
  op.ttlMs = view.getUint32(at + 32, true);
  op.slot = view.getUint16(at + 36, true);
  op.keyLength = view.getUint16(at + 38, true);
  op.ownerLength = view.getUint16(at + 40, true);
  op.metadataLength = view.getUint16(at + 42, true);
  op.tokenLength = view.getUint8(at + 44);
  op.keyAt = at + RECORD_HEAD_BYTES;
  op.tokenAt = op.keyAt + op.keyLength;
  op.ownerAt = op.tokenAt + op.tokenLength;
  op.metadataAt = op.ownerAt + op.ownerLength;
  op.makePlain();
  if (op.flags & OpFlag.events) op.origin = op.connection;
  const next = at + sizeAt(batch, at);
  let end = next;
  if (kind & HAS_ADDRESS) {
    op.addressBytes = batch.bytes;
    op.addressLength = batch.bytes[next - 1];
    end = next - 1 - op.addressLength;
    op.addressAt = end;
  }
  if (kind & HAS_MORE) readOpMore(view, end - OP_MORE_BYTES, op.metadataAt + op.metadataLength, op);
  return next;
}
