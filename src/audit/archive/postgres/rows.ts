/**
 * Events as rows of PostgreSQL, in the binary format of COPY:
 *
 *   signature flags:i32 extension:i32 row* −1:i16
 *   row := columns:i16 (length:i32 value)*            length −1: NULL
 */
import { Buffer } from 'node:buffer';
import type { AuditEvent } from '../../event.ts';
import { EVENTS } from './schema.ts';

/** An event and the columns that it is indexed by. */
export interface ArchivedEvent {
  readonly time: string;
  readonly cluster: string;
  readonly slot: number;
  readonly number: number;
  readonly place: number;
  readonly kind: string;
  readonly namespace: string | undefined;
  readonly lock: string | undefined;
  readonly principal: string | undefined;
  readonly by: string | undefined;
  /** The whole event, as JSON. */
  readonly text: string;
}

/** The columns that `rowsOf` writes, in order. */
export const COLUMNS =
  'time, cluster, slot, number, place, kind, namespace, lock, principal, forced_by, event';
export const COPY = `COPY ${EVENTS} (${COLUMNS}) FROM STDIN (FORMAT binary)`;

/** The content of a JSON string without escapes, and integers that fit their columns. */
const PLAIN = String.raw`[^"\\\x00-\x1f]*`;
const SMALL = String.raw`(?:0|[1-9]\d{0,8})`;
const LARGE = String.raw`(?:0|[1-9]\d{0,14})`;
const captured = (name: string): string => `(?:,"${name}":"(${PLAIN})")?`;
const skipped = (...names: string[]): string => `(?:,"(?:${names.join('|')})":(?:${LARGE}|"${PLAIN}"))*`;

/**
 * An event as event-writer.ts writes it, unless a string has escapes. Matching this takes a fraction of the time
 * of `JSON.parse`, which was the largest cost of a sink.
 */
const USUAL_EVENT = new RegExp(
  [
    String.raw`^\{"version":${SMALL},"id":"([\w-]+)/${PLAIN}","time":"(${PLAIN})","event":"(${PLAIN})"`,
    `,"slot":(${SMALL}),"number":(${LARGE}),"place":(${SMALL})`,
    captured('namespace') + captured('lock') + skipped('fencingToken', 'mode', 'limit', 'permits', 'ttlMs'),
    captured('principal') + skipped('owner', 'session', 'address'),
    captured('by') + skipped('firing', 'attempts', 'why', 'heldMs', 'from', 'shard', 'previous'),
    String.raw`\}$`,
  ].join(''),
);

/** Returns undefined if the string is not an event. Only the members that the archive needs are validated. */
export function readArchived(text: string): ArchivedEvent | undefined {
  try {
    const match = USUAL_EVENT.exec(text);
    if (match !== null) return fromMatch(match);
    const { id, time, slot, number, place, event: kind, ...more } = JSON.parse(text) as AuditEvent;
    const { namespace, lock, principal, by } = more;
    // Throws if the time is invalid.
    msOf(time);
    const isEvent =
      [slot, place].every((one) => Number.isInteger(one) && Math.abs(one) <= INTEGER_MAX) &&
      Number.isSafeInteger(number) &&
      /^[^/\n]+\//.test(id) &&
      typeof kind === 'string' &&
      [namespace, lock, principal, by].every((one) => one === undefined || typeof one === 'string') &&
      // Holdfast's own events contain no control characters.
      ![text, kind, namespace, lock, principal, by].some((one) => one?.includes('\n'));
    const cluster = id.slice(0, id.indexOf('/'));
    return isEvent
      ? { time, cluster, slot, number, place, kind, namespace, lock, principal, by, text }
      : undefined;
  } catch {
    // Not JSON, or an invalid time.
    return undefined;
  }
}

/** @throws RangeError if the time is invalid */
function fromMatch(match: RegExpExecArray): ArchivedEvent {
  msOf(match[2]);
  return {
    time: match[2],
    cluster: match[1],
    slot: Number(match[4]),
    number: Number(match[5]),
    place: Number(match[6]),
    kind: match[3],
    namespace: match[7],
    lock: match[8],
    principal: match[9],
    by: match[10],
    text: match.input,
  };
}

/** The largest value of PostgreSQL's `integer`. */
const INTEGER_MAX = 2 ** 31 - 1;
/** PostgreSQL counts microseconds from the year 2000. */
const YEAR_2000_MS = Date.UTC(2000, 0);
const SIGNATURE = Buffer.from('PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0', 'latin1');
const COLUMN_COUNT = COLUMNS.split(',').length;
/** Size of a row's length prefixes and numeric columns. */
const ROW_BYTES = 2 + COLUMN_COUNT * 4 + 24;
/** Maximum UTF-8 bytes per UTF-16 code unit. */
const BYTES_A_CHARACTER_MAX = 3;

/** Up to this length, a loop is faster than calling `Buffer.write`. */
const SHORT = 32;

/** Caches the last parsed time, because all events of a commit share it. */
let lastTime: string | undefined;
let lastMs = 0;

/** @throws RangeError if the string is not in the time format of events */
function msOf(time: string): number {
  if (time === lastTime) return lastMs;
  const date = new Date(time);
  if (date.toISOString() !== time) throw new RangeError(`${time} is not a valid event time`);
  lastTime = time;
  lastMs = date.getTime();
  return lastMs;
}

class RowWriter {
  private bytes: Buffer;
  private at: number;

  constructor(size: number) {
    this.bytes = Buffer.allocUnsafe(size);
    this.at = SIGNATURE.copy(this.bytes);
  }

  row({
    time,
    cluster,
    slot,
    number,
    place,
    kind,
    namespace,
    lock,
    principal,
    by,
    text,
  }: ArchivedEvent): void {
    // The other string columns are substrings of the event's JSON, so twice its length is enough.
    this.ensureCapacity(ROW_BYTES + 2 * BYTES_A_CHARACTER_MAX * text.length);
    this.at = this.bytes.writeInt16BE(COLUMN_COUNT, this.at);
    this.bigint((msOf(time) - YEAR_2000_MS) * 1_000);
    this.text(cluster);
    this.integer(slot);
    this.bigint(number);
    this.integer(place);
    this.text(kind);
    this.text(namespace);
    this.text(lock ?? '');
    this.text(principal);
    this.text(by);
    this.text(text);
  }

  end(): Buffer {
    this.ensureCapacity(2);
    return this.bytes.subarray(0, this.bytes.writeInt16BE(-1, this.at));
  }

  private integer(value: number): void {
    this.at = this.bytes.writeInt32BE(value, this.bytes.writeInt32BE(4, this.at));
  }

  private bigint(value: number): void {
    const high = Math.floor(value / 2 ** 32);
    this.at = this.bytes.writeInt32BE(high, this.bytes.writeInt32BE(8, this.at));
    this.at = this.bytes.writeUInt32BE(value - high * 2 ** 32, this.at);
  }

  private text(value: string | undefined): void {
    const from = this.at + 4;
    const length = value === undefined ? -1 : this.write(value, from);
    this.bytes.writeInt32BE(length, this.at);
    this.at = from + Math.max(0, length);
  }

  /** Returns the number of bytes written. */
  private write(value: string, from: number): number {
    const { bytes } = this;
    if (value.length > SHORT) return bytes.write(value, from);
    for (let i = 0; i < value.length; i++) {
      const code = value.charCodeAt(i);
      if (code > 0x7f) return bytes.write(value, from);
      bytes[from + i] = code;
    }
    return value.length;
  }

  private ensureCapacity(needed: number): void {
    if (this.at + needed <= this.bytes.length) return;
    const larger = Buffer.allocUnsafe(Math.max(this.at + needed, 2 * this.bytes.length));
    this.bytes.copy(larger, 0, 0, this.at);
    this.bytes = larger;
  }
}

export function rowsOf(events: readonly ArchivedEvent[]): Buffer {
  // Enough for typical events. The buffer grows if needed.
  const characters = events.reduce((sum, { text }) => sum + text.length, 0);
  const out = new RowWriter(SIGNATURE.length + 2 * characters + events.length * ROW_BYTES);
  for (const event of events) out.row(event);
  return out.end();
}
