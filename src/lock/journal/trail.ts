/**
 * Reads the entries of the audit trail. A journal effect that ends a claim doesn't identify the
 * holder: that was in the slot's state, which has changed since. So each commit also carries
 * self-contained records under a separate key (docs/internals/journal.md, "Entries of the audit
 * trail").
 *
 *   entry  := version:u8 time:u32 timeHigh:u32 clock:u32 record*
 *   record := head:u8 slot:varint number:varint [body]        head = kind | flags; no body for `none`
 *   body   := more:u8 back:varint value:varint keyLength:varint [ownerLength:varint] [principalLength:u8]
 *             [limit:varint] [permits:varint] [why:u8] [sessionLength:u8] [reasonLength:varint] [byLength:u8]
 *             [addressLength:u8] key owner principal session reason by address
 *
 * Every effect has a record, so a reader can detect missing ones. Effects with nothing to report get the
 * kind `none`.
 */
import { LIMITS } from '../../platform/limits.ts';
import { Mode } from '../../platform/op.ts';
import { heldSince } from '../held-time.ts';
import { ByteReader, JournalError } from './codec.ts';
import { beginsLikeId } from './session-labels.ts';

export const TRAIL_VERSION = 1;
/** The clock of an entry, and when a claim was granted, count in this unit. */
export const TRAIL_CLOCK_MS = 10;

export const TrailKind = {
  /** The effect has no event. */
  none: 0,
  granted: 1,
  renewed: 2,
  released: 3,
  expired: 4,
  forced: 5,
  queued: 6,
  withdrawn: 7,
  sessionOpened: 8,
  sessionEnded: 9,
  downgraded: 10,
  /** The slot's counter jumps. It has no event, and its body is `to:varint`. */
  raised: 11,
  /** Its `value` is the number of attempts, its `reason` the key, and its `why` what happened. */
  firing: 13,
} as const;
export type TrailKind = (typeof TrailKind)[keyof typeof TrailKind];

export const TrailWhy = {
  none: 0,
  waited: 1,
  /** The claim or wait ended with its session. */
  session: 2,
  released: 3,
  cancelled: 4,
  timedOut: 5,
  /** The waiter's client did not reattach after a takeover. */
  lost: 6,
  ended: 7,
  expired: 8,
  // The rest are for firings.
  started: 16,
  succeeded: 17,
  failed: 18,
  firingLost: 19,
  skipped: 20,
  reset: 21,
} as const;
export type TrailWhy = (typeof TrailWhy)[keyof typeof TrailWhy];

/** What the audit trail shows about a change of a firing's record. */
export interface FiringEvent {
  readonly why: TrailWhy;
  /** The fencing token of the attempt, or 0 for an admin's change. */
  readonly claim: number;
  /** That of the attempt, or of the admin. One character per byte. */
  readonly principal: string;
}

export const TrailFlag = {
  kind: 0x0f,
  /** More records of the same effect follow. */
  unfinished: 0x10,
  owner: 0x20,
  principal: 0x40,
} as const;

export const TrailMore = {
  mode: 0x03,
  why: 0x04,
  session: 0x08,
  reason: 0x10,
  by: 0x20,
  address: 0x40,
  permits: 0x80,
} as const;

/** The grant time recorded for a claim that an earlier owner of the slot granted. */
export const GRANT_UNKNOWN = 0;
/** The grant time recorded for a claim that ended before its grant was committed. */
export const JUST_GRANTED = 1;

/** One record that was read. One object is reused as a cursor over an entry. */
export class TrailRecord {
  bytes: Uint8Array = new Uint8Array(0);
  /** Wall clock of the owner when it sent the commit (ms since 1970). */
  timeMs = 0;
  kind: TrailKind = TrailKind.none;
  slot = 0;
  number = 0;
  /** The slot's counter after the record's effect: `number`, except after a jump. */
  counter = 0;
  isUnfinished = false;
  /** For a waiter: its number in the queue. */
  fencingToken = 0;
  /** For granted, renewed, downgraded, queued and sessionOpened. */
  ttlMs = 0;
  /** For firing. */
  attempts = 0;
  /** For released, expired and forced; −1: not known. */
  heldMs = -1;
  mode = 0;
  limit = 0;
  permits = 1;
  why: TrailWhy = TrailWhy.none;
  keyAt = 0;
  keyLength = 0;
  ownerLength = 0;
  principalLength = 0;
  sessionLength = 0;
  reasonLength = 0;
  byLength = 0;
  addressLength = 0;
}

const SLOT_MAX = 0xffff;
const KEY_BYTES_MAX = 1_024;
const VALUE_MAX = 0xffff_ffff;
/** The latest time that a Date can hold. */
const TIME_MS_MAX = 8.64e15;
const KINDS = new Set<number>(Object.values(TrailKind));
const WHYS = new Set<number>(Object.values(TrailWhy));
const record = new TrailRecord();
const reader = new ByteReader(record.bytes, 0, 0);

/**
 * Calls `visit` with each record of an entry, which is valid only during the call.
 * The strings are consecutive from `keyAt` on, in the order of their length fields.
 *
 * @throws JournalError after `visit` got all records before the malformed one
 */
export function readTrail(bytes: Uint8Array, visit: (record: TrailRecord) => void): void {
  reader.bytes = bytes;
  reader.at = 0;
  reader.end = bytes.length;
  const version = reader.u8();
  if (version !== TRAIL_VERSION)
    throw new JournalError(`trail version ${version} is not supported, only ${TRAIL_VERSION}`, 0);
  record.bytes = bytes;
  record.timeMs = reader.u32() + reader.u32() * 2 ** 32;
  if (record.timeMs > TIME_MS_MAX) reader.fail('the time is out of range', 1);
  const clock = reader.u32();
  while (!reader.done) {
    readRecord(clock);
    visit(record);
    if (record.bytes !== bytes) record.bytes = bytes;
  }
}

function readRecord(clock: number): void {
  const headAt = reader.at;
  const head = reader.u8();
  record.kind = (head & TrailFlag.kind) as TrailKind;
  if (!KINDS.has(record.kind) || head > 0x7f) reader.fail('unknown kind of record', headAt);
  record.isUnfinished = (head & TrailFlag.unfinished) !== 0;
  record.slot = reader.varint('slot', 0, SLOT_MAX);
  record.number = reader.varint('number', 1, Number.MAX_SAFE_INTEGER);
  const isRaised = record.kind === TrailKind.raised;
  record.counter = isRaised ? reader.varint('to', record.number + 1, LIMITS.tokenFloorMax) : record.number;
  if (record.kind !== TrailKind.none && !isRaised) readBody(head, clock);
}

function readBody(head: number, clock: number): void {
  const { kind } = record;
  const more = reader.u8();
  const has = (flag: number): boolean => (more & flag) !== 0;
  record.mode = more & TrailMore.mode;
  if (record.mode > Mode.semaphore || (has(TrailMore.permits) && record.mode !== Mode.semaphore))
    reader.fail('unknown flags', reader.at - 1);
  record.fencingToken = record.number - reader.varint('back', 0, record.number - 1);
  const value = reader.varint('value', 0, VALUE_MAX);
  const isEnd = kind === TrailKind.released || kind === TrailKind.expired || kind === TrailKind.forced;
  const isFiring = kind === TrailKind.firing;
  record.ttlMs = isEnd || isFiring ? 0 : value;
  record.attempts = isFiring ? value : 0;
  record.heldMs = isEnd ? heldMs(value, clock) : -1;
  record.keyLength = reader.varint('keyLength', 1, KEY_BYTES_MAX);
  record.ownerLength = head & TrailFlag.owner ? reader.varint('ownerLength', 1, LIMITS.ownerBytesMax) : 0;
  record.principalLength = head & TrailFlag.principal ? reader.u8() : 0;
  record.limit = record.mode === Mode.semaphore ? reader.varint('limit', 1, SLOT_MAX) : 0;
  record.permits = has(TrailMore.permits) ? reader.varint('permits', 2, record.limit) : 1;
  record.why = has(TrailMore.why) ? readWhy() : TrailWhy.none;
  record.sessionLength = has(TrailMore.session) ? reader.u8() : 0;
  const reasonMax = isFiring ? LIMITS.firingKeyBytesMax : LIMITS.reasonBytesMax;
  record.reasonLength = has(TrailMore.reason) ? reader.varint('reasonLength', 1, reasonMax) : 0;
  record.byLength = has(TrailMore.by) ? reader.u8() : 0;
  record.addressLength = has(TrailMore.address) ? readAddressLength() : 0;
  record.keyAt = reader.skip(
    record.keyLength +
      record.ownerLength +
      record.principalLength +
      record.sessionLength +
      record.reasonLength +
      record.byLength +
      record.addressLength,
  );
  if (kind === TrailKind.sessionEnded && record.fencingToken !== record.number) dropDamagedLabels();
}

/**
 * An earlier version that reloaded a session recorded its end with bytes of the session id as the owner
 * and the principal (session-labels.ts). Intact labels that look the same are written with `back` = 0.
 */
function dropDamagedLabels(): void {
  const { bytes, keyAt, keyLength } = record;
  const length = record.ownerLength + record.principalLength;
  if (!beginsLikeId(bytes, keyAt, keyLength, length)) return;
  const labelsAt = keyAt + keyLength;
  record.bytes = Buffer.concat([
    bytes.subarray(keyAt, labelsAt),
    bytes.subarray(labelsAt + length, reader.at),
  ]);
  record.keyAt = 0;
  record.ownerLength = 0;
  record.principalLength = 0;
}

function readAddressLength(): number {
  const length = reader.u8();
  if (length !== 4 && length !== 16) reader.fail(`an IP address has ${length} bytes`, reader.at - 1);
  return length;
}

function readWhy(): TrailWhy {
  const why = reader.u8();
  if (why === TrailWhy.none || !WHYS.has(why)) reader.fail(`unknown reason ${why}`, reader.at - 1);
  return why as TrailWhy;
}

function heldMs(grantedAt: number, clock: number): number {
  if (grantedAt === GRANT_UNKNOWN) return -1;
  return grantedAt === JUST_GRANTED ? 0 : heldSince(grantedAt * TRAIL_CLOCK_MS, clock * TRAIL_CLOCK_MS);
}
