/**
 * The format of requests that processes forward to each other (cluster/peers/frame.ts). A front has
 * already validated them: tokens are in their stored form, and keys include the namespace. The format
 * covers every kind of op, including the kinds that clients cannot send.
 *
 *   request := size:u16 kind:u8 0:u8 id:u32 field* key string*      little-endian
 *     field  := ttlMs:u32? argument:u64? keyLength:u16 tokenLength:u8? ownerLength:u16? metadataLength:u16?
 *     string := token? owner? metadata?
 *
 * FIELDS says which fields a kind has. For most kinds they are the same as in the public
 * format (request.ts).
 */
import { copyWords, viewOf } from '../../platform/byte-ranges.ts';
import { LIMITS } from '../../platform/limits.ts';
import { Kind, KIND_MAX, type Op, PING } from '../../platform/op.ts';
import { type GrowingBytes, readU64, writeU64 } from '../bytes.ts';
import { checkTtl, UUID_BYTES } from '../field-checks.ts';
import { queryTypeOf } from './queries.ts';

export const REQUEST_HEAD_BYTES = 8;
const KEY_BYTES_MAX = LIMITS.namespaceBytesMax + 1 + LIMITS.nameBytesMax;

const Field = { ttl: 1, argument: 2, token: 4, owner: 8, metadata: 16 } as const;
const ALL = Field.ttl | Field.argument | Field.token | Field.owner | Field.metadata;

/**
 * Optional fields by kind; every kind has a key. Rare kinds carry all fields, so that a
 * new kind needs no entry here.
 */
const FIELDS = Array.from({ length: KIND_MAX + 1 }, () => ALL as number);
FIELDS[Kind.acquire] = Field.ttl | Field.token | Field.owner | Field.metadata;
FIELDS[Kind.renew] = Field.ttl | Field.token | Field.metadata;
FIELDS[Kind.release] = Field.token;
FIELDS[Kind.downgrade] = Field.token;
FIELDS[Kind.get] = 0;
FIELDS[Kind.verify] = Field.argument | Field.token;
FIELDS[Kind.watch] = 0;
FIELDS[Kind.force] = Field.argument | Field.metadata;

/** Size of the head and the fixed fields, by kind. */
const FIXED_BYTES = FIELDS.map(
  (fields) =>
    REQUEST_HEAD_BYTES +
    2 +
    (fields & Field.ttl ? 4 : 0) +
    (fields & Field.argument ? 8 : 0) +
    (fields & Field.token ? 1 : 0) +
    (fields & Field.owner ? 2 : 0) +
    (fields & Field.metadata ? 2 : 0),
);

/** Appends the request for `op` and returns its offset. Does not validate the values. */
export function writeCheckedRequest(out: GrowingBytes, op: Op): number {
  const { kind } = op;
  const fixed = FIXED_BYTES[kind];
  const fields = FIELDS[kind];
  const size =
    fixed +
    op.keyLength +
    (fields & Field.token ? op.tokenLength : 0) +
    (fields & Field.owner ? op.ownerLength : 0) +
    (fields & Field.metadata ? op.metadataLength : 0);
  const at = writeRequestHead(out, op, size);
  const { view } = out;
  let field = at + REQUEST_HEAD_BYTES;
  if (fields & Field.ttl) {
    view.setUint32(field, op.ttlMs, true);
    field += 4;
  }
  if (fields & Field.argument) {
    writeU64(view, field, op.argument);
    field += 8;
  }
  view.setUint16(field, op.keyLength, true);
  field += 2;
  if (fields & Field.token) view.setUint8(field++, op.tokenLength);
  if (fields & Field.owner) {
    view.setUint16(field, op.ownerLength, true);
    field += 2;
  }
  if (fields & Field.metadata) view.setUint16(field, op.metadataLength, true);
  const source = viewOf(op.bytes);
  let to = copyWords(source, op.keyAt, op.keyLength, view, at + fixed);
  if (fields & Field.token) to = copyWords(source, op.tokenAt, op.tokenLength, view, to);
  if (fields & Field.owner) to = copyWords(source, op.ownerAt, op.ownerLength, view, to);
  if (fields & Field.metadata) copyWords(source, op.metadataAt, op.metadataLength, view, to);
  return at;
}

/** Reserves `size` bytes for a request and writes its head, without flags. Returns its offset. */
export function writeRequestHead(out: GrowingBytes, op: Op, size: number): number {
  out.ensure(size);
  const at = out.length;
  out.view.setUint16(at, size, true);
  out.view.setUint8(at + 2, op.kind);
  out.view.setUint8(at + 3, 0);
  out.view.setUint32(at + 4, op.id, true);
  out.length = at + size;
  return at;
}

/**
 * Reads the request at `at` into `op`. Checks only what memory safety requires, not the contents of
 * strings. The caller sets flags, slot, hash, receivedAt, connection and the fields of
 * optional-fields.ts.
 *
 * Returns the end of the request, which is at most `end`, or -1 if the request is malformed.
 */
export function readCheckedRequest(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  end: number,
  op: Op,
): number {
  if (at + REQUEST_HEAD_BYTES > end) return -1;
  const next = at + view.getUint16(at, true);
  const kind = view.getUint8(at + 2);
  if (next > end || kind === 0 || kind === PING || kind > KIND_MAX) return -1;
  const strings = at + FIXED_BYTES[kind];
  if (strings > next) return -1;
  const fields = FIELDS[kind];
  op.setBytes(bytes);
  op.kind = kind;
  op.id = view.getUint32(at + 4, true);
  let field = at + REQUEST_HEAD_BYTES;
  op.ttlMs = fields & Field.ttl ? view.getUint32(field, true) : 0;
  if (fields & Field.ttl) field += 4;
  op.argument = fields & Field.argument ? readU64(view, field) : 0;
  if (fields & Field.argument) field += 8;
  op.keyLength = view.getUint16(field, true);
  field += 2;
  op.tokenLength = fields & Field.token ? view.getUint8(field++) : 0;
  op.ownerLength = fields & Field.owner ? view.getUint16(field, true) : 0;
  if (fields & Field.owner) field += 2;
  op.metadataLength = fields & Field.metadata ? view.getUint16(field, true) : 0;
  op.keyAt = strings;
  op.tokenAt = strings + op.keyLength;
  op.ownerAt = op.tokenAt + op.tokenLength;
  op.metadataAt = op.ownerAt + op.ownerLength;
  return op.metadataAt + op.metadataLength === next && isPlausible(op) ? next : -1;
}

/** Whether the sizes are within the limits that tables and buffers are dimensioned for. */
function isPlausible(op: Op): boolean {
  if (op.keyLength > KEY_BYTES_MAX || op.ownerLength > LIMITS.ownerBytesMax) return false;
  if (op.argument > Number.MAX_SAFE_INTEGER) return false;
  // A relayed call stays in the front.
  if (op.metadataLength > LIMITS.metadataBytesMax)
    return op.kind === Kind.list && queryTypeOf(op) === 'relay';
  if (op.kind === Kind.list) return op.tokenLength <= LIMITS.tokenBytesMax;
  if (op.keyLength === 0 || (op.ttlMs !== 0 && checkTtl(op.ttlMs) !== '')) return false;
  if (!isTokenLength(op.tokenLength)) return false;
  if (op.kind === Kind.adopt) return op.ownerLength !== 0 && isTokenLength(op.ownerLength);
  if (op.kind > Kind.list) return true;
  if (op.tokenLength === 0) return op.kind === Kind.get || (op.kind === Kind.verify && op.argument !== 0);
  return op.argument === 0;
}

/** Whether a token or session id can have this length in its stored form. 0 (absent) is allowed. */
export function isTokenLength(length: number): boolean {
  return (
    length === UUID_BYTES ||
    length === 0 ||
    (length >= LIMITS.tokenBytesMin && length <= LIMITS.tokenBytesMax)
  );
}
