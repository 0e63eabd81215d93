/**
 * Encodes and decodes the etcd messages of frequent calls: commits and their
 * reads, lease keep-alives, authentication, and the status of a member.
 * rare-messages.ts has the others. The field numbers are those of rpc.proto of
 * etcd 3.4 – 3.7:
 *
 *   TxnRequest          { compare=1* success=2* }
 *   Compare             { target=2 key=3 mod_revision=6 value=7 }  target MOD = 2, VALUE = 3; result EQUAL = 0
 *   RequestOp           { request_put=2 | request_delete_range=3 }
 *   PutRequest          { key=1 value=2 lease=3 ignore_lease=6 }
 *   DeleteRangeRequest  { key=1 range_end=2 }
 *   TxnResponse         { header=1 succeeded=2 }
 *   ResponseHeader      { cluster_id=1 member_id=2 revision=3 raft_term=4 }
 *   RangeRequest        { key=1 limit=3 keys_only=8 }
 *   RangeResponse       { header=1 kvs=2* more=3 count=4 }  KeyValue { key=1 mod_revision=3 value=5 }
 *   LeaseKeepAliveRequest { ID=1 }   LeaseKeepAliveResponse { header=1 ID=2 TTL=3 }
 *   AuthenticateRequest { name=1 password=2 }     AuthenticateResponse { header=1 token=2 }
 *   StatusResponse      { header=1 version=2 dbSize=3 leader=4 errors=8* dbSizeInUse=9 isLearner=10 dbSizeQuota=12 }
 *
 * A gRPC message on the wire is `0:u8 length:u32 (big-endian) message`.
 */
import type { Change, Commit, CommitResult, KeyValue, Page, ShardStatus } from '../../store.ts';
import { fieldBytes, varintBytes, WireReader, WireWriter } from './wire.ts';

export const GRPC_PREFIX_BYTES = 5;

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Returns a message as the pieces of a request. */
export function grpcPieces(message: Uint8Array): readonly Uint8Array[] {
  const prefix = new Uint8Array(GRPC_PREFIX_BYTES);
  writePrefix(prefix, 0, message.length);
  return [prefix, message];
}

function writePrefix(bytes: Uint8Array, at: number, length: number): void {
  bytes[at] = 0;
  bytes[at + 1] = length >>> 24;
  bytes[at + 2] = length >>> 16;
  bytes[at + 3] = length >>> 8;
  bytes[at + 4] = length;
}

/** Creates a writer for a message after its gRPC prefix. */
function framed(messageBytes: number): WireWriter {
  const bytes = new Uint8Array(GRPC_PREFIX_BYTES + messageBytes);
  writePrefix(bytes, 0, messageBytes);
  return new WireWriter(bytes, GRPC_PREFIX_BYTES);
}

/** Returns exactly this many bytes, with any content. */
type Allocate = (bytes: number) => Uint8Array;

/**
 * Encodes a commit as pieces that are sent one after the other. The put of the
 * journal entry is last in the first piece, and everything before it is written
 * into the headroom, so the entry is not copied. The other changes follow in
 * their own piece, in memory from `allocate`.
 */
export function encodeCommit(commit: Commit, allocate?: Allocate): Uint8Array[] {
  const termKeyBytes = Buffer.byteLength(commit.termKey);
  const journalKeyBytes = Buffer.byteLength(commit.journalKey);
  const entryLength = commit.entryEnd - commit.entryAt;
  const { expectedValue, expectedRevision } = commit;
  const expected = expectedValue ? fieldBytes(expectedValue.length) : 1 + varintBytes(expectedRevision);
  const compare = 2 + fieldBytes(termKeyBytes) + expected;
  const termPut = fieldBytes(termKeyBytes) + fieldBytes(commit.termValue.length) + 2;
  const journalPut = fieldBytes(journalKeyBytes) + fieldBytes(entryLength);
  const firstBytes =
    fieldBytes(compare) + fieldBytes(fieldBytes(termPut)) + fieldBytes(fieldBytes(journalPut));
  const headBytes = GRPC_PREFIX_BYTES + firstBytes - entryLength;
  const tail = encodeChanges(commit.changes, allocate);

  const inPlace = headBytes <= commit.entryAt;
  const head = inPlace ? commit.buffer : new Uint8Array(headBytes);
  const at = inPlace ? commit.entryAt - headBytes : 0;
  writePrefix(head, at, firstBytes + tail.length);
  const out = new WireWriter(head, at + GRPC_PREFIX_BYTES);
  out.head(0x0a, compare);
  out.number(0x10, expectedValue ? 3 : 2);
  out.text(0x1a, commit.termKey, termKeyBytes);
  if (expectedValue) out.field(0x3a, expectedValue);
  else out.number(0x30, expectedRevision);
  out.head(0x12, fieldBytes(termPut));
  out.head(0x12, termPut);
  out.text(0x0a, commit.termKey, termKeyBytes);
  out.field(0x12, commit.termValue);
  out.number(0x30, 1);
  out.head(0x12, fieldBytes(journalPut));
  out.head(0x12, journalPut);
  out.text(0x0a, commit.journalKey, journalKeyBytes);
  out.head(0x12, entryLength);

  const pieces = inPlace
    ? [commit.buffer.subarray(at, commit.entryEnd)]
    : [head, commit.buffer.subarray(commit.entryAt, commit.entryEnd)];
  if (tail.length > 0) pieces.push(tail);
  return pieces;
}

const NOTHING = new Uint8Array(0);

/** Encodes the changes as further `success` operations of a TxnRequest. */
export function encodeChanges(
  changes: readonly Change[],
  allocate: Allocate = (bytes) => new Uint8Array(bytes),
): Uint8Array {
  if (changes.length === 0) return NOTHING;
  const operations = changes.map(prepareChange);
  let bytes = 0;
  for (const operation of operations) bytes += fieldBytes(fieldBytes(operation.bytes));
  const out = new WireWriter(allocate(bytes));
  for (const operation of operations) {
    out.head(0x12, fieldBytes(operation.bytes));
    out.head(operation.tag, operation.bytes);
    out.text(0x0a, operation.key, operation.keyBytes);
    if (operation.second !== undefined) out.field(0x12, operation.second);
    if (operation.lease !== undefined) writeInt64(out, 0x18, operation.lease);
  }
  return out.bytes;
}

interface Operation {
  readonly tag: number;
  readonly bytes: number;
  readonly key: string;
  readonly keyBytes: number;
  /** Field 2: the value of a put, or the end of a deleted range. */
  readonly second: Uint8Array | undefined;
  readonly lease: bigint | undefined;
}

function prepareChange(change: Change): Operation {
  if ('put' in change) {
    const keyBytes = Buffer.byteLength(change.put);
    const lease = change.lease ? BigInt(change.lease) : undefined;
    const leaseBytes = lease === undefined ? 0 : 1 + int64Bytes(lease);
    const bytes = fieldBytes(keyBytes) + fieldBytes(change.value.length) + leaseBytes;
    return { tag: 0x12, bytes, key: change.put, keyBytes, second: change.value, lease };
  }
  const keyBytes = Buffer.byteLength(change.delete);
  const second = change.upTo === undefined ? undefined : encoder.encode(change.upTo);
  const bytes = fieldBytes(keyBytes) + (second === undefined ? 0 : fieldBytes(second.length));
  return { tag: 0x1a, bytes, key: change.delete, keyBytes, second, lease: undefined };
}

/** Lease ids use all 63 bits, so they are bigints here and decimal strings everywhere else. */
function int64Bytes(value: bigint): number {
  let bytes = 1;
  for (let rest = BigInt.asUintN(64, value); rest >= 128n; rest >>= 7n) bytes++;
  return bytes;
}

function writeInt64(out: WireWriter, tag: number, value: bigint): void {
  out.bytes[out.at++] = tag;
  let rest = BigInt.asUintN(64, value);
  for (; rest >= 128n; rest >>= 7n) out.bytes[out.at++] = Number(rest & 127n) | 128;
  out.bytes[out.at++] = Number(rest);
}

export function decodeCommit(message: Uint8Array): CommitResult {
  const reader = new WireReader(message);
  let revision = 0;
  let succeeded = false;
  while (reader.next()) {
    if (reader.number === 1) revision = headerRevision(reader.message());
    else if (reader.number === 2) succeeded = reader.int() !== 0;
    else reader.skip();
  }
  return { succeeded, revision };
}

export function headerRevision(reader: WireReader): number {
  let revision = 0;
  while (reader.next()) {
    if (reader.number === 3) revision = reader.exactInt();
    else reader.skip();
  }
  return revision;
}

/** Returns the Raft term from the header of any response, or 0 if it is missing or malformed. */
export function raftTermOf(message: Uint8Array): number {
  if (message[0] !== 0x0a) return 0;
  try {
    const response = new WireReader(message);
    response.next();
    const header = response.message();
    while (header.next()) {
      if (header.number === 4) return header.int();
      header.skip();
    }
  } catch {
    // The caller reports the error when it decodes the response.
  }
  return 0;
}

/** Encodes a linearizable read of one key without its value. */
export function encodeConfirm(termKey: string): Uint8Array {
  const keyBytes = Buffer.byteLength(termKey);
  const out = framed(fieldBytes(keyBytes) + 4);
  out.text(0x0a, termKey, keyBytes);
  out.number(0x18, 1);
  out.number(0x40, 1);
  return out.bytes;
}

/** Returns the mod revision of the key, or 0 if it was not found. */
export function decodeConfirm(message: Uint8Array): number {
  const reader = new WireReader(message);
  let revision = 0;
  while (reader.next()) {
    if (reader.number === 2) revision = headerRevision(reader.message());
    else reader.skip();
  }
  return revision;
}

export function decodePage(message: Uint8Array): Page {
  const reader = new WireReader(message);
  const entries: KeyValue[] = [];
  let revision = 0;
  let more = false;
  let total = 0;
  while (reader.next()) {
    if (reader.number === 1) revision = headerRevision(reader.message());
    else if (reader.number === 2) entries.push(decodeKeyValue(reader.message()));
    else if (reader.number === 3) more = reader.int() !== 0;
    else if (reader.number === 4) total = reader.int();
    else reader.skip();
  }
  return { entries, revision, more, total };
}

export function decodeKeyValue(reader: WireReader): KeyValue {
  const entry: { key: string; value: Uint8Array; modRevision: number } = {
    key: '',
    value: NOTHING,
    modRevision: 0,
  };
  while (reader.next()) {
    if (reader.number === 1) entry.key = decoder.decode(reader.value());
    else if (reader.number === 3) entry.modRevision = reader.exactInt();
    else if (reader.number === 5) entry.value = reader.value();
    else reader.skip();
  }
  return entry;
}

/** `lease` is a decimal lease id. */
export function encodeKeepAlive(lease: string): Uint8Array {
  const id = BigInt(lease);
  const out = framed(1 + int64Bytes(id));
  writeInt64(out, 0x08, id);
  return out.bytes;
}

/** Returns the seconds until the lease expires, or 0 if it is gone. */
export function decodeKeepAlive(message: Uint8Array): number {
  const reader = new WireReader(message);
  let seconds = 0;
  while (reader.next()) {
    if (reader.number === 3) seconds = reader.int();
    else reader.skip();
  }
  // `etcd grpc-proxy` reports −1 for a lease that is gone.
  return Math.max(0, seconds);
}

export function encodeAuthenticate(username: string, password: string): Uint8Array {
  const name = encoder.encode(username);
  const secret = encoder.encode(password);
  const out = framed(fieldBytes(name.length) + fieldBytes(secret.length));
  out.field(0x0a, name);
  out.field(0x12, secret);
  return out.bytes;
}

export function decodeToken(message: Uint8Array): string {
  const reader = new WireReader(message);
  let token = '';
  while (reader.next()) {
    if (reader.number === 2) token = decoder.decode(reader.value());
    else reader.skip();
  }
  return token;
}

export function encodeEmpty(): Uint8Array {
  return framed(0).bytes;
}

export function decodeStatus(message: Uint8Array): ShardStatus {
  const reader = new WireReader(message);
  const status = { bytes: 0, bytesInUse: 0, quotaBytes: 0, noSpace: false, version: '', revision: 0 };
  while (reader.next()) {
    if (reader.number === 1) status.revision = headerRevision(reader.message());
    else if (reader.number === 2) status.version = decoder.decode(reader.value());
    else if (reader.number === 3) status.bytes = reader.int();
    else if (reader.number === 8) {
      if (decoder.decode(reader.value()).includes('alarm:NOSPACE')) status.noSpace = true;
    } else if (reader.number === 9) status.bytesInUse = reader.int();
    // A negative quota means that there is none.
    else if (reader.number === 12) status.quotaBytes = Math.max(0, reader.int());
    else reader.skip();
  }
  return status;
}

/** A member's role in its cluster, according to its status. */
export interface Member {
  /** The id of its cluster, in hexadecimal like in etcdctl. */
  readonly cluster: string;
  readonly id: bigint;
  /** The id of the member's leader, or 0n if it has none. */
  readonly leader: bigint;
  readonly isLearner: boolean;
}

/** Decodes the same response as `decodeStatus`. */
export function decodeMember(message: Uint8Array): Member {
  const reader = new WireReader(message);
  const member = { cluster: '', id: 0n, leader: 0n, isLearner: false };
  while (reader.next()) {
    if (reader.number === 1) Object.assign(member, headerIds(reader.message()));
    else if (reader.number === 4) member.leader = reader.bigint();
    else if (reader.number === 10) member.isLearner = reader.int() !== 0;
    else reader.skip();
  }
  return member;
}

/** Returns the id of the cluster in the header of a response. */
export function clusterOf(message: Uint8Array): string {
  const reader = new WireReader(message);
  while (reader.next()) {
    if (reader.number === 1) return headerIds(reader.message()).cluster;
    reader.skip();
  }
  return '';
}

function headerIds(reader: WireReader): Pick<Member, 'cluster' | 'id'> {
  const ids = { cluster: '', id: 0n };
  while (reader.next()) {
    if (reader.number === 1) ids.cluster = reader.bigint().toString(16);
    else if (reader.number === 2) ids.id = reader.bigint();
    else reader.skip();
  }
  return ids;
}
