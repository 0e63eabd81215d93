/**
 * Serializes one event at a time, in the exact form that is hashed (event.ts). All events use the same buffer,
 * so the common ones allocate nothing.
 */
import { Buffer } from 'node:buffer';
import { createHmac } from 'node:crypto';
import { TrailKind, type TrailRecord, TrailWhy } from '../lock/journal/trail.ts';
import { skipWordsWithout, viewOf } from '../platform/byte-ranges.ts';
import { LIMITS } from '../platform/limits.ts';
import { Mode, MODE_NAMES, SESSION_KEY } from '../platform/op.ts';
import { TextWriter } from '../platform/text-writer.ts';
import { addressText } from './address.ts';
import { DecodeCache } from './decode-cache.ts';
import { EVENT_VERSION, type EventKind, HASH_CHARACTERS, PREVIOUS } from './event.ts';
import type { Heads } from './heads.ts';

/** The parts of an event that tend to begin like the same part of the slot's earlier events. */
export const Field = {
  time: 0,
  /** With the slot and the number. Grants and ends alternate, so each has a field. */
  kind: 1,
  kindOfEnd: 2,
  fencingToken: 3,
  ttl: 4,
  held: 5,
  address: 6,
  /** With the place and the namespace. */
  lock: 7,
  principal: 8,
  owner: 9,
  mode: 10,
  session: 11,
  why: 12,
} as const;
export type Field = (typeof Field)[keyof typeof Field];
export const FIELD_COUNT = Object.keys(Field).length;

/** The event that was written last. The next event overwrites all of it. */
export interface CurrentEvent {
  readonly slot: number;
  readonly timeMs: number;
  readonly json: Uint8Array;
  /**
   * The JSON members that can't be derived from the position in the chain, divided into fields: `fields[i]` is
   * `view[fieldStarts[i], fieldStarts[i + 1])`.
   */
  readonly view: DataView;
  readonly fieldCount: number;
  readonly fields: Uint8Array;
  readonly fieldStarts: Int32Array;
  /** Hash of the previous event in the slot. */
  readonly previous: string | undefined;
  /** The lock key (namespace, NUL, name) is `entry[keyAt, keyAt + keyLength)`. The length is 0 without a lock. */
  readonly entry: Uint8Array;
  readonly keyAt: number;
  readonly keyLength: number;
  readonly principal: string | undefined;
  readonly by: string | undefined;
  /** The hash of the session that the event opens. Undefined for any other kind of event. */
  readonly openedSession: string | undefined;
}

const KINDS: Readonly<
  Record<Exclude<TrailKind, typeof TrailKind.none | typeof TrailKind.raised>, EventKind>
> = {
  [TrailKind.granted]: 'granted',
  [TrailKind.renewed]: 'renewed',
  [TrailKind.downgraded]: 'downgraded',
  [TrailKind.released]: 'released',
  [TrailKind.expired]: 'expired',
  [TrailKind.forced]: 'forced',
  [TrailKind.queued]: 'queued',
  [TrailKind.withdrawn]: 'withdrawn',
  [TrailKind.sessionOpened]: 'session_opened',
  [TrailKind.sessionEnded]: 'session_ended',
  [TrailKind.firing]: 'firing',
};

const WHYS: Readonly<Record<TrailWhy, string | undefined>> = {
  [TrailWhy.none]: undefined,
  [TrailWhy.waited]: 'waited',
  [TrailWhy.session]: 'session',
  [TrailWhy.released]: 'released',
  [TrailWhy.cancelled]: 'cancelled',
  [TrailWhy.timedOut]: 'timeout',
  [TrailWhy.lost]: 'disconnected',
  [TrailWhy.ended]: 'ended',
  [TrailWhy.expired]: 'expired',
  [TrailWhy.started]: 'started',
  [TrailWhy.succeeded]: 'succeeded',
  [TrailWhy.failed]: 'failed',
  [TrailWhy.firingLost]: 'lost',
  [TrailWhy.skipped]: 'skipped',
  [TrailWhy.reset]: 'reset',
};

/**
 * An ASCII string in words of eight bytes, which halves the stores of a copy. Such a word is never a NaN, so it
 * keeps its bits as a double.
 */
class Phrase {
  readonly words: number[] = [];
  readonly length: number;

  constructor(text: string) {
    const bytes = Buffer.from(text.padEnd(text.length + 7), 'ascii');
    for (let at = 0; at < text.length; at += 8) this.words.push(bytes.readDoubleLE(at));
    this.length = text.length;
  }
}

const kindPhrase = (kind: EventKind): Phrase => new Phrase(`Z","event":"${kind}","slot":`);
const GAP = kindPhrase('gap');
const MOVED = kindPhrase('moved');
/** By TrailKind. */
const KIND_PHRASES: Phrase[] = [];
for (const [kind, name] of Object.entries(KINDS)) KIND_PHRASES[Number(kind)] = kindPhrase(name);
const MODES = MODE_NAMES.map((name) => new Phrase(`,"mode":"${name}"`));

/** Pre-encoded prefixes of members. */
const BEFORE = {
  number: new Phrase(',"number":'),
  place: new Phrase(',"place":'),
  lock: new Phrase(',"lock":'),
  fencingToken: new Phrase(',"fencingToken":'),
  ttlMs: new Phrase(',"ttlMs":'),
  heldMs: new Phrase(',"heldMs":'),
  namespace: new Phrase(',"namespace":'),
  principal: new Phrase(',"principal":'),
  owner: new Phrase(',"owner":'),
  by: new Phrase(',"by":'),
  firing: new Phrase(',"firing":'),
  why: new Phrase(',"why":'),
  previous: new Phrase(PREVIOUS),
};

const SESSION_HASH_CHARACTERS = 16;
const NUL = 0;

function hasClaim({ kind, why }: TrailRecord): boolean {
  if (kind === TrailKind.firing) return why !== TrailWhy.skipped && why !== TrailWhy.reset;
  return kind !== TrailKind.queued && kind !== TrailKind.withdrawn;
}

/** Each event takes its position and its `previous` from the slot's head, which the caller must set first. */
export class EventWriter implements CurrentEvent {
  slot = 0;
  timeMs = NaN;
  fieldCount = 0;
  readonly fields = new Uint8Array(FIELD_COUNT);
  readonly fieldStarts = new Int32Array(FIELD_COUNT + 1);
  entry: Uint8Array = new Uint8Array(0);
  keyAt = 0;
  keyLength = 0;
  principal: string | undefined;
  by: string | undefined;
  openedSession: string | undefined;
  private readonly heads: Heads;
  private readonly out = new TextWriter(LIMITS.auditEventBytesMax);
  readonly view = this.out.view;
  /** The start of the buffer, by length. Creating a view takes almost as long as hashing it. */
  private readonly prefixes = Array.from<Uint8Array | undefined>({ length: LIMITS.auditEventBytesMax });
  /** The bytes before this offset are the same in all events. */
  private readonly slotAt: number;
  private time!: Phrase;
  private readonly sessions: DecodeCache<{ readonly hash: string; readonly member: Phrase }>;
  private readonly principals = new DecodeCache((bytes) => bytes.toString());
  private readonly addresses = new DecodeCache(
    (bytes) => new Phrase(`,"address":"${addressText(bytes.toString('latin1'))}"`),
  );

  /** @param secret the key for hashing session ids */
  constructor(cluster: string, secret: string, heads: Heads) {
    this.heads = heads;
    this.out.text(`{"version":${EVENT_VERSION},"id":"${cluster}/`);
    this.slotAt = this.out.at;
    this.sessions = new DecodeCache((id) => {
      const whole = createHmac('sha256', secret).update('audit session ').update(id).digest('hex');
      const hash = whole.slice(0, SESSION_HASH_CHARACTERS);
      return { hash, member: new Phrase(`,"session":"${hash}"`) };
    });
  }

  get json(): Uint8Array {
    return (this.prefixes[this.out.at] ??= this.out.part(0));
  }

  get previous(): string | undefined {
    return this.heads.hashOf(this.slot);
  }

  /** @param next the record after the gap */
  writeGap(next: TrailRecord, why: 'before' | 'missing', from: number): void {
    this.begin(next, GAP);
    this.out.ascii(`,"why":"${why}","from":${from}`);
    this.end();
  }

  /** @param next the slot's first record in its new shard */
  writeMove(next: TrailRecord, shard: string): void {
    const name = Buffer.from(shard);
    this.begin(next, MOVED);
    this.out.ascii(',"shard":');
    this.out.quoted(name, 0, name.length);
    this.end();
  }

  writeRecord(record: TrailRecord): void {
    const { out } = this;
    const { kind, bytes, keyAt, keyLength } = record;
    const { ownerLength, principalLength, sessionLength, reasonLength, byLength, addressLength } = record;
    const view = viewOf(bytes);
    const ownerAt = keyAt + keyLength;
    const principalAt = ownerAt + ownerLength;
    const sessionAt = principalAt + principalLength;
    const reasonAt = sessionAt + sessionLength;
    const byAt = reasonAt + reasonLength;
    const isSession = kind === TrailKind.sessionOpened || kind === TrailKind.sessionEnded;
    this.begin(record, KIND_PHRASES[kind]);
    const nameAt = this.writeNamespace(bytes, view, keyAt, ownerAt);
    if (!isSession) {
      this.entry = bytes;
      this.keyAt = keyAt;
      this.keyLength = keyLength;
      this.writeText(BEFORE.lock, bytes, nameAt, ownerAt - nameAt);
      if (hasClaim(record)) {
        // The field includes the name's closing quote.
        this.startField(Field.fencingToken, out.at - 1);
        this.write(BEFORE.fencingToken);
        out.number(record.fencingToken);
      }
    }
    if (record.mode !== Mode.exclusive) this.writeMode(record);
    if (record.ttlMs > 0) this.writeNumber(Field.ttl, BEFORE.ttlMs, record.ttlMs);
    if (principalLength > 0) {
      this.startField(Field.principal, out.at);
      this.writeText(BEFORE.principal, bytes, principalAt, principalLength);
      this.principal = this.principals.get(view, principalAt, principalLength);
    }
    if (ownerLength > 0) {
      this.startField(Field.owner, out.at);
      this.writeText(BEFORE.owner, bytes, ownerAt, ownerLength);
    }
    // Skip the marker byte that precedes the session id in the key.
    if (isSession) {
      const { hash, member } = this.sessions.get(view, nameAt + 1, ownerAt - nameAt - 1);
      this.writeField(Field.session, member);
      if (kind === TrailKind.sessionOpened) this.openedSession = hash;
    } else if (sessionLength > 0)
      this.writeField(Field.session, this.sessions.get(view, sessionAt, sessionLength).member);
    if (addressLength > 0)
      this.writeField(Field.address, this.addresses.get(view, byAt + byLength, addressLength));
    if (byLength > 0 || reasonLength > 0 || record.why !== TrailWhy.none) this.startField(Field.why, out.at);
    if (byLength > 0) {
      this.writeText(BEFORE.by, bytes, byAt, byLength);
      this.by = this.principals.get(view, byAt, byLength);
    }
    const isFiring = kind === TrailKind.firing;
    if (reasonLength > 0)
      this.writeText(isFiring ? BEFORE.firing : BEFORE.why, bytes, reasonAt, reasonLength);
    if (record.attempts > 0) out.ascii(`,"attempts":${record.attempts}`);
    if (record.why !== TrailWhy.none && (isFiring || reasonLength === 0))
      out.ascii(`,"why":"${WHYS[record.why]}"`);
    if (record.heldMs >= 0) this.writeNumber(Field.held, BEFORE.heldMs, record.heldMs);
    this.end();
  }

  /** Writes the start of an event, up to its `place`. The digits of the position are copied from the id. */
  private begin({ slot, timeMs, heldMs }: TrailRecord, kind: Phrase): void {
    const { out, view, slotAt } = this;
    if (timeMs !== this.timeMs) {
      this.time = new Phrase(`","time":"${new Date(timeMs).toISOString().slice(0, -1)}`);
      this.timeMs = timeMs;
    }
    this.slot = slot;
    this.keyLength = 0;
    this.principal = undefined;
    this.by = undefined;
    this.openedSession = undefined;
    out.at = slotAt;
    out.number(slot);
    out.character('/');
    const numberAt = out.at;
    out.number(this.heads.numbers[slot]);
    out.character('/');
    const placeAt = out.at;
    out.number(this.heads.ordinals[slot]);
    const idEnd = out.at;
    this.fieldCount = 0;
    this.startField(Field.time, idEnd + '",'.length);
    this.write(this.time);
    this.writeField(heldMs < 0 ? Field.kind : Field.kindOfEnd, kind);
    out.copy(view, slotAt, numberAt - 1 - slotAt);
    this.write(BEFORE.number);
    out.copy(view, numberAt, placeAt - 1 - numberAt);
    this.writeField(Field.lock, BEFORE.place);
    out.copy(view, placeAt, idEnd - placeAt);
  }

  /** Writes the key's namespace, if it has one. Returns the offset of the name. */
  private writeNamespace(bytes: Uint8Array, view: DataView, keyAt: number, keyEnd: number): number {
    // A session of the default namespace. Its id may be a UUID that contains a NUL.
    if (bytes[keyAt] === SESSION_KEY) return keyAt;
    for (let at = skipWordsWithout(NUL, view, keyAt, keyEnd); at < keyEnd; at++) {
      if (bytes[at] !== NUL) continue;
      this.writeText(BEFORE.namespace, bytes, keyAt, at - keyAt);
      return at + 1;
    }
    return keyAt;
  }

  private writeText(member: Phrase, bytes: Uint8Array, at: number, length: number): void {
    this.write(member);
    this.out.quoted(bytes, at, length);
  }

  private writeMode({ mode, limit, permits }: TrailRecord): void {
    const { out } = this;
    this.writeField(Field.mode, MODES[mode]);
    if (limit > 0) out.ascii(`,"limit":${limit}`);
    if (permits > 1) out.ascii(`,"permits":${permits}`);
  }

  private writeNumber(field: Field, member: Phrase, value: number): void {
    this.writeField(field, member);
    this.out.number(value);
  }

  private writeField(field: Field, start: Phrase): void {
    this.startField(field, this.out.at);
    this.write(start);
  }

  private startField(field: Field, at: number): void {
    this.fields[this.fieldCount] = field;
    this.fieldStarts[this.fieldCount++] = at;
  }

  /** Also overwrites up to seven bytes after the phrase. */
  private write({ words, length }: Phrase): void {
    const { out, view } = this;
    const { at } = out;
    for (let i = 0; i < words.length; i++) view.setFloat64(at + 8 * i, words[i], true);
    out.at = at + length;
  }

  private end(): void {
    const { out, heads, slot } = this;
    this.fieldStarts[this.fieldCount] = out.at;
    if (heads.hasHash(slot)) {
      this.write(BEFORE.previous);
      out.copy(heads.hashesView, slot * HASH_CHARACTERS, HASH_CHARACTERS);
      out.character('"');
    }
    out.character('}');
  }
}
