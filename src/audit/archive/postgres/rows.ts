/**
 * Events as rows of PostgreSQL, in the binary format of COPY:
 *
 *   signature flags:i32 extension:i32 row* −1:i16
 *   row := columns:i16 (length:i32 value)*            length −1: NULL
 */
import { Buffer } from 'node:buffer';
import type { AuditEvent } from '../../event.ts';
import { EVENTS } from './schema.ts';

/** An event with what finds it. */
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

/** What `rowsOf` writes, in its order. */
export const COLUMNS =
  'time, cluster, slot, number, place, kind, namespace, lock, principal, forced_by, event';
export const COPY = `COPY ${EVENTS} (${COLUMNS}) FROM STDIN (FORMAT binary)`;

/** Returns undefined if the text is no event, as far as the archive needs to know. */
export function readArchived(text: string): ArchivedEvent | undefined {
  try {
    const { id, time, slot, number, place, event: kind, ...more } = JSON.parse(text) as AuditEvent;
    const { namespace, lock, principal, by } = more;
    // Throws if it is none.
    msOf(time);
    const isEvent =
      [slot, place].every((one) => Number.isInteger(one) && Math.abs(one) <= INTEGER_MAX) &&
      Number.isSafeInteger(number) &&
      /^[^/\n]+\//.test(id) &&
      typeof kind === 'string' &&
      [namespace, lock, principal, by].every((one) => one === undefined || typeof one === 'string') &&
      // Those of Holdfast have no control characters.
      ![text, kind, namespace, lock, principal, by].some((one) => one?.includes('\n'));
    const cluster = id.slice(0, id.indexOf('/'));
    return isEvent
      ? { time, cluster, slot, number, place, kind, namespace, lock, principal, by, text }
      : undefined;
  } catch {
    // Not even JSON, or no time.
    return undefined;
  }
}

/** Of PostgreSQL's type `integer`. */
const INTEGER_MAX = 2 ** 31 - 1;
/** PostgreSQL counts microseconds from the year 2000. */
const YEAR_2000_MS = Date.UTC(2000, 0);
const SIGNATURE = Buffer.from('PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0', 'latin1');
const COLUMN_COUNT = COLUMNS.split(',').length;
/** Lengths and numbers of a row. */
const ROW_BYTES = 2 + COLUMN_COUNT * 4 + 24;
/** UTF-8 has at most three bytes for a character of a string. */
const BYTES_A_CHARACTER_MAX = 3;

/** Up to this many characters, a loop is quicker than a call of Node. */
const SHORT = 32;

/** The events of one commit have the same time. */
let lastTime = '';
let lastMs = 0;

/** @throws RangeError: events have no such time */
function msOf(time: string): number {
  if (time === lastTime) return lastMs;
  const date = new Date(time);
  if (date.toISOString() !== time) throw new RangeError(`${time} is no time of an event`);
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
    // All other columns are parts of the text.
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

  /** Returns how many bytes that took. */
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
  // Enough for the usual ones.
  const characters = events.reduce((sum, { text }) => sum + text.length, 0);
  const out = new RowWriter(SIGNATURE.length + 2 * characters + events.length * ROW_BYTES);
  for (const event of events) out.row(event);
  return out.end();
}
