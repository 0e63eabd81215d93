/**
 * Encodes and decodes the etcd messages of rare calls. They share the generic encoder `message`, which
 * takes more CPU time than the specialised encoders in messages.ts. The field numbers are those of
 * rpc.proto and kv.proto of etcd 3.4 – 3.7:
 *
 *   RangeRequest       { key=1 range_end=2 limit=3 revision=4 serializable=7 keys_only=8 min_mod_revision=10 }
 *   TxnRequest         { compare=1* success=2* failure=3* }     RequestOp  { request_range=1 }
 *   Compare            { target=2 key=3 mod_revision=6 }        target MOD = 2, result EQUAL = 0
 *   TxnResponse        { header=1 succeeded=2 responses=3* }    ResponseOp { response_range=1 }
 *   CompactionRequest  { revision=1 physical=2 }
 *   LeaseGrantRequest  { TTL=1 }         LeaseGrantResponse { header=1 ID=2 error=4 }
 *   LeaseRevokeRequest { ID=1 }          MoveLeaderRequest { targetID=1 }
 *   StatusResponse     { errors=8* }                            messages.ts decodes its other fields
 *   MemberListResponse { header=1 members=2* { ID=1 isLearner=5 } }
 *   WatchRequest       { create_request=1 { key=1 range_end=2 start_revision=3 } }
 *   WatchResponse      { header=1 created=3 canceled=4 compact_revision=5 cancel_reason=6 events=11* }
 *   Event              { type=1 kv=2 }                          type DELETE = 1
 */
import type { KeyValue, Txn, TxnResult, WatchEvent } from '../../store.ts';
import { decodeKeyValue, decodePage, encodeChanges, grpcPieces, headerRevision } from './messages.ts';
import { WireReader, WireType } from './wire.ts';

type Value = string | number | bigint | boolean | Uint8Array;
/** A field whose value is undefined is omitted. */
type Field = readonly [number: number, value: Value | undefined];

const encoder = new TextEncoder();
const decoder = new TextDecoder();

function message(...fields: readonly Field[]): Uint8Array {
  const parts: Uint8Array[] = [];
  for (const [number, value] of fields) {
    if (value === undefined) continue;
    if (typeof value === 'string' || value instanceof Uint8Array) {
      const bytes = typeof value === 'string' ? encoder.encode(value) : value;
      parts.push(varint(number * 8 + WireType.bytes), varint(bytes.length), bytes);
    } else parts.push(varint(number * 8 + WireType.varint), varint(value));
  }
  return Buffer.concat(parts);
}

function varint(value: number | bigint | boolean): Uint8Array {
  const bytes: number[] = [];
  let rest = BigInt(value);
  for (; rest >= 128n; rest >>= 7n) bytes.push(Number(rest & 127n) | 128);
  bytes.push(Number(rest));
  return Uint8Array.from(bytes);
}

export interface RangeRequest {
  readonly key: string;
  /** Reads the keys in [key, to). If undefined, reads only `key`. */
  readonly to?: string;
  readonly limit: number;
  /** If 0 or undefined, reads the newest state. */
  readonly revision?: number | undefined;
  /** The member responds from its own data, without contacting the others. */
  readonly serializable?: boolean;
  readonly keysOnly?: boolean;
  /** Reads only keys that were written after this revision. */
  readonly afterRevision?: number;
}

export function encodeRange(range: RangeRequest): Uint8Array {
  const { key, to, limit, revision, serializable, keysOnly, afterRevision } = range;
  const from = afterRevision === undefined ? undefined : afterRevision + 1;
  return message([1, key], [2, to], [3, limit], [4, revision], [7, serializable], [8, keysOnly], [10, from]);
}

/** Encodes a read that any etcd user of Holdfast may make. Only the header of the response is of interest. */
export function encodeProbe({ serializable }: { readonly serializable: boolean }): readonly Uint8Array[] {
  return grpcPieces(encodeRange({ key: 'holdfast/', limit: 1, keysOnly: true, serializable }));
}

export function encodeTxn({ compares, changes, orElseGet = [] }: Txn): Uint8Array {
  const conditions = compares.map(({ key, modRevision }): Field => {
    return [1, message([2, 2], [3, key], [6, modRevision])];
  });
  const reads = orElseGet.map((key): Field => [3, message([1, encodeRange({ key, limit: 1 })])]);
  return Buffer.concat([message(...conditions), encodeChanges(changes), message(...reads)]);
}

/** Encodes a transaction that only reads. */
export function encodeReads(ranges: readonly RangeRequest[]): Uint8Array {
  return message(...ranges.map((range): Field => [2, message([1, encodeRange(range)])]));
}

export function decodeTxn(response: Uint8Array): TxnResult {
  const reader = new WireReader(response);
  const found: KeyValue[] = [];
  let revision = 0;
  let succeeded = false;
  while (reader.next()) {
    if (reader.number === 1) revision = headerRevision(reader.message());
    else if (reader.number === 2) succeeded = reader.int() !== 0;
    else if (reader.number === 3) found.push(...entriesOf(reader.message()));
    else reader.skip();
  }
  return { succeeded, revision, found };
}

/** Returns what an operation of a transaction has read. */
function entriesOf(response: WireReader): readonly KeyValue[] {
  const entries: KeyValue[] = [];
  while (response.next()) {
    if (response.number === 1) entries.push(...decodePage(response.value()).entries);
    else response.skip();
  }
  return entries;
}

/** A member responds to a physical request only when it has finished all its compactions. */
export function encodeCompaction(revision: number, { isPhysical = true } = {}): Uint8Array {
  return message([1, revision], [2, isPhysical]);
}

export function encodeLeaseGrant(seconds: number): Uint8Array {
  return message([1, seconds]);
}

export function decodeLeaseGrant(response: Uint8Array): { lease: string; error: string } {
  const reader = new WireReader(response);
  const grant = { lease: '', error: '' };
  while (reader.next()) {
    if (reader.number === 2) grant.lease = String(reader.bigint());
    else if (reader.number === 4) grant.error = decoder.decode(reader.value());
    else reader.skip();
  }
  return grant;
}

/** `lease` is a decimal lease id. */
export function encodeLeaseRevoke(lease: string): Uint8Array {
  return message([1, BigInt(lease)]);
}

export function encodeMoveLeader(member: bigint): Uint8Array {
  return message([1, member]);
}

export function encodeWatch(from: string, to: string, startRevision: number): Uint8Array {
  return message([1, message([1, from], [2, to], [3, startRevision])]);
}

export interface WatchResponse {
  readonly created: boolean;
  readonly canceled: boolean;
  /** The oldest revision that can still be watched, if the requested one is gone; else 0. */
  readonly compactRevision: number;
  readonly cancelReason: string;
  readonly events: readonly WatchEvent[];
}

export function decodeWatchResponse(response: Uint8Array): WatchResponse {
  const reader = new WireReader(response);
  const events: WatchEvent[] = [];
  const result = { created: false, canceled: false, compactRevision: 0, cancelReason: '', events };
  while (reader.next()) {
    if (reader.number === 3) result.created = reader.int() !== 0;
    else if (reader.number === 4) result.canceled = reader.int() !== 0;
    else if (reader.number === 5) result.compactRevision = reader.exactInt();
    else if (reader.number === 6) result.cancelReason = decoder.decode(reader.value());
    else if (reader.number === 11) events.push(decodeEvent(reader.message()));
    else reader.skip();
  }
  return result;
}

function decodeEvent(reader: WireReader): WatchEvent {
  let isDeletion = false;
  let entry: KeyValue | undefined;
  while (reader.next()) {
    if (reader.number === 1) isDeletion = reader.int() === 1;
    else if (reader.number === 2) entry = decodeKeyValue(reader.message());
    else reader.skip();
  }
  const { key = '', value, modRevision = 0 } = entry ?? {};
  return { key, value: isDeletion ? undefined : value, modRevision };
}

/** Returns the alarms in a member's status, such as `NOSPACE`. Each member reports those of all. */
export function decodeAlarms(status: Uint8Array): string[] {
  const reader = new WireReader(status);
  const alarms: string[] = [];
  while (reader.next()) {
    if (reader.number === 8)
      alarms.push(
        ...(Buffer.from(reader.value())
          .toString()
          .match(/(?<=alarm:)\w+/) ?? []),
      );
    else reader.skip();
  }
  return alarms;
}

/** Returns the ids of the members that are not learners. */
export function decodeVoters(response: Uint8Array): bigint[] {
  const reader = new WireReader(response);
  const voters: bigint[] = [];
  while (reader.next()) {
    if (reader.number === 2) voters.push(...voterOf(reader.message()));
    else reader.skip();
  }
  return voters;
}

function voterOf(member: WireReader): bigint[] {
  let id = 0n;
  let isLearner = false;
  while (member.next()) {
    if (member.number === 1) id = member.bigint();
    else if (member.number === 5) isLearner = member.int() !== 0;
    else member.skip();
  }
  return isLearner ? [] : [id];
}
