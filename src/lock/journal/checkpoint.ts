/**
 * Writes the whole state of a slot at one moment, in chunks that fit into a commit.
 * docs/internals/journal.md has the grammar, checkpoint-reader.ts a short form.
 *
 * Sessions and stubs come before the rows that are bound to them. Every chunk names
 * its state and its index, and no record spans two chunks. So the reader detects a
 * missing, damaged, duplicated or foreign chunk.
 */
import { crc32 } from 'node:zlib';
import { ttlPadMs } from '../../platform/limits.ts';
import {
  CHECKPOINT_VERSION,
  type CheckpointVisitor,
  CRC_BYTES,
  JOINED_ACTIVE,
  LAST_CHUNK,
  readCheckpoint,
  RecordKind,
  WALL_MS_MAX,
} from './checkpoint-reader.ts';
import { type Moment, restoreAge } from './claim-ages.ts';
import { GRANTED_UNIT_MS, heldSince } from '../held-time.ts';
import { ByteWriter, JournalError } from './codec.ts';
import type { EndedTokens } from '../table/ended-tokens.ts';
import { writeFiring, writeJob } from './job-records.ts';
import type { FiringRecord, JobRecord, JobTable } from '../table/job-table.ts';
import { SessionLosses } from '../session-state/session-losses.ts';
import { SessionSlot } from '../session-state/session-slots.ts';
import {
  CLAIM_BYTES_MAX,
  claimFlags,
  type ClaimRecord,
  STUB_BYTES_MAX,
  stubFlags,
  writeClaim,
  writeStub,
} from './records.ts';
import { loadRow, loadStub } from './replay.ts';
import { RowKind } from '../table/row-kinds.ts';
import type { Slot } from '../slot.ts';
import { addDelay, recordForced, setSessionSlot } from '../transitions.ts';

const CHUNK_HEAD_BYTES_MAX = 2 + 3 + 8 + 4;
/** A claim, its age and the time that it has left. */
const RECORD_BYTES_MAX = 1 + 8 + Math.max(CLAIM_BYTES_MAX, STUB_BYTES_MAX) + 5 + 1 + 8;
/** A smaller chunk could not hold every record. */
export const CHUNK_BYTES_MIN = CHUNK_HEAD_BYTES_MAX + RECORD_BYTES_MAX + CRC_BYTES;

/** Every chunk is written here, and copied when its size is known. */
let scratch = new ByteWriter(new Uint8Array(0), 0);

type CopyChunk = (chunk: Uint8Array) => Uint8Array;

class ChunkWriter {
  readonly chunks: Uint8Array[] = [];
  /** The monotonic ms up to which the ages of rows count; undefined: they are not written. */
  agesAt: number | undefined = undefined;
  private readonly slot: Pick<Slot, 'number' | 'counter'>;
  private readonly writer: ByteWriter;
  private readonly full: number;
  private readonly copy: CopyChunk;

  constructor(slot: Pick<Slot, 'number' | 'counter'>, chunkBytes: number, copy: CopyChunk) {
    if (chunkBytes < CHUNK_BYTES_MIN) throw new RangeError(`chunks of ${chunkBytes} bytes are too small`);
    this.slot = slot;
    if (scratch.bytes.length < chunkBytes) scratch = new ByteWriter(new Uint8Array(chunkBytes), 0);
    this.writer = scratch;
    this.copy = copy;
    this.full = chunkBytes - RECORD_BYTES_MAX - CRC_BYTES;
    this.begin();
  }

  /** Returns a writer with space for one more record. */
  record(): ByteWriter {
    if (this.writer.at > this.full) {
      this.seal(0);
      this.begin();
    }
    return this.writer;
  }

  finish(): Uint8Array[] {
    this.seal(LAST_CHUNK);
    return this.chunks;
  }

  private begin(): void {
    const { writer } = this;
    writer.at = 0;
    writer.u8(CHECKPOINT_VERSION);
    writer.u8(0);
    writer.varint(this.slot.number);
    writer.varint(this.slot.counter);
    writer.varint(this.chunks.length);
  }

  private seal(flags: number): void {
    const { writer } = this;
    writer.bytes[1] = flags;
    writer.u32(crc32(writer.bytes.subarray(0, writer.at)));
    this.chunks.push(this.copy(writer.bytes.subarray(0, writer.at)));
  }
}

/**
 * Encodes the current state of the slot in chunks of at most `chunkBytes` (≥
 * CHUNK_BYTES_MIN). There is at least one chunk. The ages of ended tokens are relative
 * to the last op.
 *
 * @param handOverAt set when the slot is handed over: monotonic ms from which the time
 *   left of each claim counts. A claim whose grant or renewal is not committed yet has
 *   its full time left
 * @param moment without it, the rows lose their ages
 * @param copy copies each chunk out of the memory in which the next one is written
 */
export function encodeCheckpoint(
  slot: Slot,
  chunkBytes: number,
  handOverAt?: number,
  moment?: Moment,
  copy: CopyChunk = (chunk) => chunk.slice(),
): Uint8Array[] {
  if (handOverAt !== undefined) slot.dropOldTimes();
  const chunks = new ChunkWriter(slot, chunkBytes, copy);
  if (moment !== undefined && slot.count > 0) putTimes(chunks, slot, moment);
  let claims = 0;
  const extras = slot.hasExtras ? slot.extras : undefined;
  for (const row of extras?.sessionSlots.keys() ?? []) putStub(chunks, slot, row, handOverAt);
  for (const row of slot.stubs()) putStub(chunks, slot, row, handOverAt);
  for (const row of slot.claims.rows()) claims += putLock(chunks, slot, row, handOverAt);
  if (slot.jobs !== undefined) putJobs(chunks, slot.jobs, handOverAt);
  putNumbers(chunks, RecordKind.expired, slot.losses?.expired);
  putEnded(chunks, RecordKind.ended, slot.ended, slot.tableIndex);
  if (extras !== undefined) putEnded(chunks, RecordKind.keyed, extras.endedKeyed, 0);
  const writer = chunks.record();
  writer.u8(RecordKind.sum);
  writer.varint(claims);
  writer.varint(slot.ended.count(slot.tableIndex));
  return chunks.finish();
}

/** Encodes the only chunk of a slot that has nothing but its counter. */
export function encodeEmptyCheckpoint(number: number, counter: number): Uint8Array {
  const chunks = new ChunkWriter({ number, counter }, CHUNK_BYTES_MIN, (chunk) => chunk.slice());
  const writer = chunks.record();
  writer.u8(RecordKind.sum);
  writer.varint(0);
  writer.varint(0);
  return chunks.finish()[0];
}

function putTimes(chunks: ChunkWriter, slot: Slot, { now, wallMs }: Moment): void {
  const writer = chunks.record();
  writer.u8(RecordKind.times);
  writer.varint(Math.min(WALL_MS_MAX, Math.max(1, Math.floor(wallMs))));
  writer.varint(slot.untimedUpTo);
  chunks.agesAt = now;
}

function putStub(chunks: ChunkWriter, slot: Slot, row: number, handOverAt?: number): void {
  const writer = chunks.record();
  writer.u8(RecordKind.stub | stubFlags(slot, row));
  writer.varint(slot.claims.fencingToken(row));
  writeStub(writer, slot, row);
  putLeft(writer, slot, row, handOverAt);
  putNumbers(chunks, RecordKind.forced, slot.losses?.forced.get(row)?.fencingTokens);
  if (slot.claims.kind(row) !== RowKind.session) return;
  slot.extras.sessionSlots.get(row)!.each((of, state) => {
    const joined = chunks.record();
    joined.u8(RecordKind.joined | (state === SessionSlot.active ? JOINED_ACTIVE : 0));
    joined.varint(of);
  });
}

function putNumbers(chunks: ChunkWriter, kind: number, numbers: readonly number[] = []): void {
  for (const number of numbers) {
    const writer = chunks.record();
    writer.u8(kind);
    writer.varint(number);
  }
}

/** Writes all rows of the lock that `row` finds. Returns how many of them are claims. */
function putLock(chunks: ChunkWriter, slot: Slot, row: number, handOverAt?: number): number {
  const contendedLock = slot.contendedLockOf(row);
  if (contendedLock === undefined) {
    if (slot.claims.kind(row) !== RowKind.claim) return 0;
    putRow(chunks, RecordKind.claim, slot, row, handOverAt);
    return 1;
  }
  if (contendedLock.first !== row) return 0;
  for (const holder of contendedLock.holders.values())
    putRow(chunks, RecordKind.claim, slot, holder, handOverAt);
  for (const waiter of contendedLock.waiters) putRow(chunks, RecordKind.waiter, slot, waiter, undefined);
  if (contendedLock.delay !== 0) putRow(chunks, RecordKind.delay, slot, contendedLock.delay, handOverAt);
  return contendedLock.holders.size;
}

function putRow(chunks: ChunkWriter, kind: number, slot: Slot, row: number, handOverAt?: number): void {
  const writer = chunks.record();
  writer.u8(kind | claimFlags(slot, row));
  writer.varint(slot.claims.fencingToken(row));
  writeClaim(writer, slot, row);
  if (chunks.agesAt !== undefined && kind !== RecordKind.delay)
    writer.varint(Math.floor(heldSince(slot.grantedAt(row), chunks.agesAt) / GRANTED_UNIT_MS));
  if (slot.claims.hasOwnTime(row)) putLeft(writer, slot, row, handOverAt);
}

function putLeft(writer: ByteWriter, { claims }: Slot, row: number, handOverAt?: number): void {
  if (handOverAt === undefined) return;
  const freeAt = claims.freeAt(row);
  const whole = ownerTtlMs(claims.kind(row), claims.ttlMs(row));
  writer.u8(RecordKind.left);
  writer.varint(Math.ceil(freeAt === Infinity ? whole : Math.max(0, freeAt - handOverAt)));
}

/**
 * How long the owner keeps a row that starts now. A lock delay promises nothing to
 * a client, so it needs no safety margin.
 */
function ownerTtlMs(kind: RowKind, ttlMs: number): number {
  return kind === RowKind.delay ? ttlMs : ttlMs + ttlPadMs(ttlMs);
}

function putJobs(chunks: ChunkWriter, table: JobTable, handOverAt?: number): void {
  const begin = (kind: number): ByteWriter => {
    const writer = chunks.record();
    writer.u8(kind);
    return writer;
  };
  begin(RecordKind.clock).varint(handOverAt === undefined ? table.clockMs : table.clockAt(handOverAt));
  for (const job of table.jobs.values()) {
    writeJob(begin(RecordKind.job), job);
    for (let one = job.oldest; one !== undefined; one = one.newer) writeFiring(begin(RecordKind.firing), one);
  }
}

function putEnded(chunks: ChunkWriter, kind: number, ended: EndedTokens, table: number): void {
  ended.each(table, (low, high, ageMs) => {
    const writer = chunks.record();
    writer.u8(kind);
    writer.varint(ageMs);
    writer.u32(low);
    writer.u32(high);
  });
}

/**
 * Fills an empty slot. Rows stay unarmed (see `rearm`). Ended tokens keep their age,
 * counted from `now` (monotonic ms), so they may be remembered too long but never too
 * short.
 *
 * @param direct the slot was handed directly to this owner, and nothing happened since:
 *   claims keep the time that they had left, counted from `now`. No other owner may use
 *   these times, because an owner in between may have renewed the claims
 * @param wallMs the wall clock at `now`
 * @throws JournalError; the slot must not be used then
 */
export function loadCheckpoint(
  slot: Slot,
  chunks: readonly Uint8Array[],
  now: number,
  direct = false,
  wallMs = now,
): void {
  if (slot.counter !== 0 || slot.claims.count !== 0)
    throw new RangeError('cannot load a checkpoint into a slot that is in use');
  readCheckpoint(chunks, new Loader(slot, { now, wallMs }, direct));
}

class Loader implements CheckpointVisitor {
  private readonly slot: Slot;
  private readonly now: number;
  private readonly wallMs: number;
  private readonly direct: boolean;
  /** The row that was loaded last. */
  private row = 0;
  private lastJob: JobRecord | undefined;

  constructor(slot: Slot, { now, wallMs }: Moment, direct: boolean) {
    this.slot = slot;
    this.now = now;
    this.wallMs = wallMs;
    this.direct = direct;
  }

  state(number: number, counter: number): void {
    if (number !== this.slot.number)
      throw new JournalError(`checkpoint is of slot ${number}, expected slot ${this.slot.number}`, 0);
    this.slot.counter = counter;
  }

  times(untimedUpTo: number): void {
    this.slot.markUntimed(untimedUpTo);
  }

  stub(stub: ClaimRecord): void {
    this.row = loadStub(this.slot, stub);
    if (this.row === 0) throw new JournalError(`session ${stub.fencingToken} appears twice`, stub.keyAt);
  }

  joined(of: number, state: SessionSlot): void {
    if (this.slot.claims.kind(this.row) !== RowKind.session)
      throw new JournalError('a joined record does not follow a session', 0);
    setSessionSlot(this.slot, this.row, of, state);
  }

  forced(fencingToken: number): void {
    if (this.slot.claims.kind(this.row) !== RowKind.stub)
      throw new JournalError('a forced record does not follow a stub', 0);
    recordForced(this.slot, this.row, fencingToken, this.now);
  }

  expired(fingerprint: number): void {
    (this.slot.losses ??= new SessionLosses()).addExpired(fingerprint);
  }

  claim(claim: ClaimRecord): void {
    this.load(claim, RowKind.claim);
  }

  waiter(waiter: ClaimRecord): void {
    this.load(waiter, RowKind.waiter);
  }

  delay(delay: ClaimRecord): void {
    if (!addDelay(this.slot, delay, delay.fencingToken, delay.ttlMs))
      throw new JournalError(`delay ${delay.fencingToken} is the second one of its lock`, delay.keyAt);
    this.row = this.slot.claims.findFenced(delay.hash | 0, delay.fencingToken);
  }

  left(leftMs: number): void {
    if (!this.direct) return;
    const { row, now } = this;
    const { claims } = this.slot;
    const ttlMs = claims.ttlMs(row);
    const left = Math.min(leftMs, ownerTtlMs(claims.kind(row), ttlMs));
    if (claims.kind(row) === RowKind.delay) claims.setFreeAt(row, now + left);
    else claims.arm(row, claims.fencingToken(row), now + Math.max(0, left - ttlPadMs(ttlMs)), now + left);
  }

  ended(low: number, high: number, ageMs: number, keyed: boolean): void {
    const { slot, now } = this;
    if (keyed) slot.extras.endedKeyed.restore(0, low, high, ageMs, now);
    else slot.ended.restore(slot.tableIndex, low, high, ageMs, now);
  }

  clock(clockMs: number): void {
    this.slot.jobTable().clockMs = clockMs;
  }

  job(job: JobRecord): void {
    this.lastJob = job;
  }

  firing(firing: FiringRecord): void {
    this.slot.jobTable().put(this.lastJob!, firing);
  }

  private load(record: ClaimRecord, kind: typeof RowKind.claim | typeof RowKind.waiter): void {
    const { claims } = this.slot;
    const before = this.row;
    const loaded = loadRow(this.slot, record, kind);
    if (typeof loaded === 'string')
      throw new JournalError(`claim ${record.fencingToken} ${loaded}`, record.keyAt);
    this.row = loaded;
    restoreAge(this.slot, loaded, record.timeMs, this.now, this.wallMs);
    if (!claims.isContended(loaded)) return;
    const follows =
      before !== 0 &&
      claims.kind(before) === kind &&
      this.slot.contendedLockOf(before) === this.slot.contendedLockOf(this.row);
    if (follows && claims.isContended(before) && claims.fencingToken(before) > record.fencingToken)
      throw new JournalError(`claim ${record.fencingToken} comes after a later one`, record.keyAt);
  }
}
