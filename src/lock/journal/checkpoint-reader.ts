/**
 * Reads the chunks of a checkpoint, record by record. docs/internals/journal.md has the full
 * grammar. In short:
 *
 *   checkpoint := chunk+
 *   chunk      := version:u8 flags:u8 slot:varint counter:varint index:varint record* crc32:u32
 *   record     := head:u8 body                          head = kind | flags
 *   times      := wallMs:varint untimedUpTo:varint       first; each claim and waiter then ends with age:varint
 *   claim, waiter, delay := number:varint claim          per lock in this order, sorted by number
 *   stub       := number:varint stub                     a session, or the stub of one or of a batch
 *   left       := leftMs:varint                          the previous record's time left; handover only
 *   joined     := slot:varint                            a slot of the previous session
 *   forced     := fencingToken:varint                    a claim of the previous stub; 0 = many
 *   expired    := fingerprint:varint                     a session that has lost claims; oldest first
 *   ended, keyed := ageMs:varint low:u32 high:u32        each oldest first
 *   clock, job, firing                                   job-records.ts; a job's firings follow it, oldest first
 *   sum        := claims:varint ended:varint             last record of the last chunk
 *
 * Sessions and stubs come before the rows that are bound to them.
 *
 * The reader detects a missing, damaged, duplicated or foreign chunk.
 */
import { crc32 } from 'node:zlib';
import { LIMITS } from '../../platform/limits.ts';
import { GRANTED_UNIT_MS } from '../held-time.ts';
import { ByteReader, JournalError } from './codec.ts';
import { SLOT_MAX } from './effects.ts';
import { readClock, readFiring, readJob } from './job-records.ts';
import type { FiringRecord, JobRecord } from '../table/job-table.ts';
import { SessionSlot } from '../session-state/session-slots.ts';
import { ClaimRecord, readClaim, readStub } from './records.ts';

export const CHECKPOINT_VERSION = 1;
export const RecordKind = {
  claim: 1,
  ended: 2,
  sum: 3,
  left: 4,
  waiter: 5,
  stub: 6,
  delay: 7,
  joined: 8,
  keyed: 9,
  forced: 10,
  expired: 11,
  clock: 12,
  job: 13,
  firing: 14,
  times: 15,
} as const;
/** Flag of `joined`: the slot has locks of the session. */
export const JOINED_ACTIVE = 0x10;
const KIND_BITS = 0x0f;
export const LAST_CHUNK = 1;

export const CRC_BYTES = 4;
const CHUNK_INDEX_MAX = 0xffff;
export const WALL_MS_MAX = 2 ** 48 - 1;

/**
 * Receives the content of a checkpoint, in its order. The record is a cursor: it is
 * valid only during the call.
 */
export interface CheckpointVisitor {
  /** Called first. */
  state(slot: number, counter: number): void;
  /** The claims and waiters have a `timeMs`. Those up to the number `untimedUpTo` may be older. */
  times(untimedUpTo: number): void;
  /** Called before the rows that are bound to this session or stub. */
  stub(stub: ClaimRecord): void;
  /** A slot of the last session. */
  joined(slot: number, state: SessionSlot): void;
  /** A claim of the last stub was forced out. */
  forced(fencingToken: number): void;
  /** A session's stub has expired with claims. */
  expired(fingerprint: number): void;
  /** The claims, waiters and delay of a lock come in this order, each sorted by number. */
  claim(claim: ClaimRecord): void;
  waiter(waiter: ClaimRecord): void;
  delay(delay: ClaimRecord): void;
  /** The time that the last record has left. Called directly after that record. */
  left(leftMs: number): void;
  ended(low: number, high: number, ageMs: number, keyed: boolean): void;
  /** The running time on which the keeps of firings count. */
  clock(clockMs: number): void;
  job(job: JobRecord): void;
  /** A firing of the last job. */
  firing(firing: FiringRecord): void;
}

/** @throws JournalError; then ignore everything that the visitor has received */
export function readCheckpoint(chunks: readonly Uint8Array[], visitor: CheckpointVisitor): void {
  if (chunks.length === 0) throw new JournalError('the checkpoint has no chunks', 0);
  const totals: Totals = {
    slot: 0,
    counter: 0,
    wallMs: 0,
    before: 0,
    claims: 0,
    ended: 0,
    keyed: 0,
    summed: false,
  };
  for (let index = 0; index < chunks.length; index++) {
    const reader = openChunk(chunks[index], index === chunks.length - 1);
    const slot = reader.varint('slot', 0, SLOT_MAX);
    const counter = reader.varint('counter', 0, Number.MAX_SAFE_INTEGER);
    const stored = reader.varint('index', 0, CHUNK_INDEX_MAX);
    if (stored !== index) reader.fail(`expected chunk ${index}, found chunk ${stored}`);
    if (index === 0) {
      totals.slot = slot;
      totals.counter = counter;
      visitor.state(slot, counter);
    } else if (slot !== totals.slot || counter !== totals.counter) {
      reader.fail(
        `chunk is of slot ${slot} at ${counter}, expected slot ${totals.slot} at ${totals.counter}`,
      );
    }
    while (!reader.done) readRecord(reader, totals, visitor);
  }
  if (!totals.summed) throw new JournalError('the checkpoint has no sum record', 0);
}

/** Returns the slot's counter without reading any record. @throws JournalError */
export function readCheckpointCounter(chunks: readonly Uint8Array[]): number {
  const reader = openChunk(chunks[chunks.length - 1], true);
  reader.varint('slot', 0, SLOT_MAX);
  return reader.varint('counter', 0, Number.MAX_SAFE_INTEGER);
}

/** Checks the checksum at the end and the version at the start. Returns a reader of the bytes in between. */
export function verifiedReader(bytes: Uint8Array, what: string, supported: number): ByteReader {
  const end = bytes.length - CRC_BYTES;
  if (end < 0) throw new JournalError('unexpected end of data', bytes.length);
  const crc = new ByteReader(bytes, end, bytes.length).u32();
  if (crc !== crc32(bytes.subarray(0, end))) throw new JournalError('the checksum is wrong', end);
  const reader = new ByteReader(bytes, 0, end);
  const version = reader.u8();
  if (version !== supported) reader.fail(`${what} version ${version} is not supported, only ${supported}`, 0);
  return reader;
}

/** Returns a reader of the chunk's content after version and flags. */
function openChunk(chunk: Uint8Array, last: boolean): ByteReader {
  const reader = verifiedReader(chunk, 'checkpoint', CHECKPOINT_VERSION);
  const flags = reader.u8();
  if (flags !== (last ? LAST_CHUNK : 0))
    reader.fail(last ? 'the last chunk is missing' : `chunk flags ${flags}`, 1);
  return reader;
}

interface Totals {
  slot: number;
  counter: number;
  /** What the ages count from; 0 = the checkpoint has none. */
  wallMs: number;
  /** Kind of the previous record. */
  before: number;
  claims: number;
  ended: number;
  keyed: number;
  summed: boolean;
}

const record = new ClaimRecord();

function readRecord(reader: ByteReader, totals: Totals, visitor: CheckpointVisitor): void {
  const headAt = reader.at;
  if (totals.summed) reader.fail('a record follows the sum record');
  const head = reader.u8();
  const kind = head & KIND_BITS;
  const flags = head & ~KIND_BITS;
  const { before } = totals;
  totals.before = kind;
  switch (kind) {
    case RecordKind.claim:
      totals.claims++;
      return visitor.claim(readAged(reader, flags, totals));
    case RecordKind.waiter:
      return visitor.waiter(readAged(reader, flags, totals));
    case RecordKind.delay:
      return visitor.delay(readNumbered(reader, flags, totals));
    case RecordKind.stub:
      record.fencingToken = reader.varint('number', 1, totals.counter);
      readStub(reader, flags, record);
      return visitor.stub(record);
    case RecordKind.joined:
      if (!HAVE_SLOTS.includes(before)) reader.fail('a joined record does not follow a session', headAt);
      rejectFlags(reader, flags & ~JOINED_ACTIVE, headAt);
      return visitor.joined(
        reader.varint('slot', 0, SLOT_MAX),
        flags === 0 ? SessionSlot.pending : SessionSlot.active,
      );
    default:
      if (kind !== 0) rejectFlags(reader, flags, headAt);
      return readFlagless(reader, kind, before, totals, visitor);
  }
}

/** Reads the body of a record whose kind has no flags. `before` is the kind of the previous record. */
function readFlagless(
  reader: ByteReader,
  kind: number,
  before: number,
  totals: Totals,
  visitor: CheckpointVisitor,
): void {
  const headAt = reader.at - 1;
  switch (kind) {
    case RecordKind.times:
      if (before !== 0) reader.fail('a times record is not the first', headAt);
      totals.wallMs = reader.varint('wallMs', 1, WALL_MS_MAX);
      return visitor.times(reader.varint('untimedUpTo', 0, totals.counter));
    case RecordKind.forced:
      return visitor.forced(reader.varint('fencingToken', 0, totals.counter));
    case RecordKind.expired:
      return visitor.expired(reader.varint('fingerprint', 0, Number.MAX_SAFE_INTEGER));
    case RecordKind.left:
      if (!HAVE_TIMES.includes(before))
        reader.fail('a left record does not follow a claim, delay or session', headAt);
      return visitor.left(reader.varint('leftMs', 0, Number.MAX_SAFE_INTEGER));
    case RecordKind.ended:
    case RecordKind.keyed:
      return readEnded(reader, kind === RecordKind.keyed, totals, visitor);
    case RecordKind.sum:
      return readSum(reader, totals, headAt);
    case RecordKind.clock:
      return visitor.clock(readClock(reader));
    case RecordKind.job:
      return visitor.job(readJob(reader));
    case RecordKind.firing:
      if (before !== kind && before !== RecordKind.job) reader.fail('a firing does not follow a job', headAt);
      return visitor.firing(readFiring(reader, totals.counter));
    default:
      reader.fail(`unknown record kind ${kind}`, headAt);
  }
}

/** The kinds of records that `left` may follow, and the kinds that `joined` may follow. */
const HAVE_TIMES: readonly number[] = [RecordKind.claim, RecordKind.delay, RecordKind.stub];
const HAVE_SLOTS: readonly number[] = [RecordKind.stub, RecordKind.left, RecordKind.joined];

function rejectFlags(reader: ByteReader, flags: number, headAt: number): void {
  if (flags !== 0) reader.fail('the record has flags of a later version', headAt);
}

function readNumbered(reader: ByteReader, flags: number, totals: Totals): ClaimRecord {
  record.fencingToken = reader.varint('fencingToken', 1, totals.counter);
  record.timeMs = 0;
  readClaim(reader, flags, record);
  return record;
}

function readAged(reader: ByteReader, flags: number, totals: Totals): ClaimRecord {
  readNumbered(reader, flags, totals);
  if (totals.wallMs !== 0) record.timeMs = totals.wallMs - GRANTED_UNIT_MS * reader.varint('age', 0, 2 ** 32);
  return record;
}

function readEnded(reader: ByteReader, keyed: boolean, totals: Totals, visitor: CheckpointVisitor): void {
  const ageMs = reader.varint('ageMs', 0, Number.MAX_SAFE_INTEGER);
  if ((keyed ? ++totals.keyed : ++totals.ended) > LIMITS.endedTokensMax) reader.fail('too many ended tokens');
  visitor.ended(reader.u32(), reader.u32(), ageMs, keyed);
}

function readSum(reader: ByteReader, totals: Totals, headAt: number): void {
  const claims = reader.varint('claims', 0, Number.MAX_SAFE_INTEGER);
  const ended = reader.varint('ended', 0, LIMITS.endedTokensMax);
  if (claims !== totals.claims || ended !== totals.ended)
    reader.fail('the sum record does not match the records', headAt);
  totals.summed = true;
}
