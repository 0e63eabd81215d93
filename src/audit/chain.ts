/**
 * Turns audit trail records into events, and links the events of each slot in a hash chain:
 *
 *   the slot's next record   an event that carries the hash of the previous event
 *   a record already seen    ignored
 *   a later record           a `gap` event for the missing records, then the record's event
 *
 * The conversion is deterministic: every reader produces identical events from the same records.
 */
import { Buffer } from 'node:buffer';
import { createHmac } from 'node:crypto';
import { readTrail, TrailKind, type TrailRecord, TrailWhy } from '../lock/journal/trail.ts';
import { Mode, MODE_NAMES } from '../platform/op.ts';
import { addressText } from './address.ts';
import { EVENT_VERSION, type EventKind, hashOfEvent, PREVIOUS } from './event.ts';
import { Phrase, TextWriter } from '../platform/text-writer.ts';

/** Where the chain of a slot ends. */
export interface Head {
  /** The number of the last record. */
  readonly number: number;
  /** The `place` of the last event with this number, or −1 if there is none. */
  readonly place: number;
  /** Whether more events with this number will follow. */
  readonly unfinished: boolean;
  /** Hash of the last event, if there has been one. */
  readonly hash?: string | undefined;
  readonly shard: string;
}

/** A serialized event. */
export interface ChainedEvent {
  readonly slot: number;
  /** The event's JSON is `bytes[from, to)`. */
  readonly bytes: Buffer;
  readonly from: number;
  readonly to: number;
  /** The range of the JSON members that can't be derived from the event's position in the chain. */
  readonly membersFrom: number;
  readonly membersTo: number;
  /** Hash of the previous event in the slot. */
  readonly previous: string | undefined;
  /**
   * The lock key (namespace, NUL, name) is `entry[keyAt, keyAt + keyLength)`. The length is 0 if the event
   * has no lock.
   */
  readonly entry: Uint8Array;
  readonly keyAt: number;
  readonly keyLength: number;
  readonly principal: string | undefined;
  readonly by: string | undefined;
}

export interface ChainIdentity {
  /** Id of the cluster. */
  readonly cluster: string;
  /** The cluster's secret, used as the key for hashing session ids. */
  readonly secret: string;
}

const KINDS: Readonly<Record<Exclude<TrailKind, 0>, EventKind>> = {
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
};

/** Pre-encoded prefixes of the members that nearly every event has. */
const BEFORE = {
  slot: new Phrase('","slot":'),
  number: new Phrase(',"number":'),
  place: new Phrase(',"place":'),
  lock: new Phrase(',"lock":'),
  fencingToken: new Phrase(',"fencingToken":'),
  ttlMs: new Phrase(',"ttlMs":'),
  heldMs: new Phrase(',"heldMs":'),
  address: new Phrase(',"address":"'),
  previous: new Phrase(PREVIOUS),
};

/** Size of the caches of session hashes and formatted addresses. A full cache is cleared. */
const CACHED_MAX = 10_000;
const SESSION_HASH_CHARACTERS = 16;
/** Maximum size of an event, not counting user-supplied strings. */
const EVENT_BYTES_MAX = 1_024;
/** A full buffer is never written again, so events can refer to it. */
const CHUNK_BYTES = 1024 * 1024;
/** JSON may write a character as `\\u001f`. */
const ESCAPED_BYTES_MAX = 6;
const NOTHING = new Uint8Array(0);
const NUL = 0;
const IPV4_BYTES = 4;

export class Chain {
  private readonly identity: ChainIdentity;
  private readonly heads: Map<number, Head>;
  private readonly sessions = new Map<string, string>();
  private readonly addresses = new Map<string, string>();
  private changed = new Map<number, Head>();
  private readonly out = new TextWriter(CHUNK_BYTES);
  /** The prefix shared by all events. */
  private readonly begin: Phrase;

  /** @param heads the head of each slot that has events. The chain updates this map in place */
  constructor(identity: ChainIdentity, heads: Map<number, Head>) {
    this.identity = identity;
    this.heads = heads;
    this.begin = new Phrase(`{"version":${EVENT_VERSION},"id":"${identity.cluster}/`);
  }

  /** Returns the heads that have changed since the last call. */
  takeChanged(): Map<number, Head> {
    const { changed } = this;
    this.changed = new Map();
    return changed;
  }

  /** Whether earlier records of this entry's slots are missing. They may still arrive from another shard. */
  isEarly(entry: Uint8Array): boolean {
    let isEarly = false;
    const seen = new Set<number>();
    readTrail(entry, ({ slot, number }) => {
      const head = this.heads.get(slot);
      if (!seen.has(slot) && head !== undefined && number > head.number + 1) isEarly = true;
      seen.add(slot);
    });
    return isEarly;
  }

  /** Returns the events for the entry's records, skipping records already seen. @throws JournalError */
  add(shard: string, entry: Uint8Array): ChainedEvent[] {
    const events: ChainedEvent[] = [];
    let time: Phrase | undefined;
    readTrail(entry, (record) => {
      const { slot, number, isUnfinished: unfinished } = record;
      time ??= new Phrase(`"time":"${new Date(record.timeMs).toISOString()}","event":"`);
      const before = this.heads.get(slot);
      if (before !== undefined && number <= before.number && !(before.unfinished && number === before.number))
        return;
      if (before !== undefined && before.shard !== shard) {
        const moved = {
          event: 'moved',
          slot,
          number: before.number,
          place: before.place + 1,
          shard,
        } as const;
        events.push(this.appendInferred(moved, time, shard, before.unfinished));
      }
      const gap = gapBefore(slot, number, this.heads.get(slot));
      if (gap !== undefined) events.push(this.appendInferred(gap, time, shard, false));
      const head = this.heads.get(slot);
      const place = head?.number === number ? head.place + 1 : 0;
      if (record.kind === TrailKind.none)
        this.setHead(slot, { number, place: place - 1, unfinished, hash: head?.hash, shard });
      else events.push(this.appendRecord(record, place, time, shard));
    });
    return events;
  }

  /** Appends a `gap` or `moved` event, which has no record of its own. */
  private appendInferred(
    inferred: InferredEvent,
    time: Phrase,
    shard: string,
    unfinished: boolean,
  ): ChainedEvent {
    const { out } = this;
    const { slot, number, place, event } = inferred;
    out.ensureCapacity(EVENT_BYTES_MAX + ESCAPED_BYTES_MAX * (inferred.shard?.length ?? 0));
    const from = out.at;
    const membersFrom = this.writePosition(slot, number, place, time, event);
    if (inferred.why !== undefined) out.ascii(`,"why":"${inferred.why}","from":${inferred.from}`);
    if (inferred.shard !== undefined) {
      const name = Buffer.from(inferred.shard);
      out.ascii(',"shard":');
      out.quoted(name, 0, name.length);
    }
    const about = { entry: NOTHING, keyAt: 0, keyLength: 0, principal: undefined, by: undefined };
    return this.end({ slot, number, place, shard, unfinished }, from, membersFrom, about);
  }

  private appendRecord(record: TrailRecord, place: number, time: Phrase, shard: string): ChainedEvent {
    const { out } = this;
    const { slot, number, kind, bytes, keyAt, keyLength, isUnfinished: unfinished } = record;
    const { ownerLength, principalLength, sessionLength, reasonLength, byLength } = record;
    const userBytes = keyLength + ownerLength + principalLength + reasonLength + byLength;
    out.ensureCapacity(EVENT_BYTES_MAX + ESCAPED_BYTES_MAX * userBytes);
    const from = out.at;
    const membersFrom = this.writePosition(slot, number, place, time, KINDS[kind as keyof typeof KINDS]);
    const isSession = kind === TrailKind.sessionOpened || kind === TrailKind.sessionEnded;
    const nameAt = this.writeNamespace(bytes, keyAt, keyLength);
    if (!isSession) {
      out.phrase(BEFORE.lock);
      out.quoted(bytes, nameAt, keyAt + keyLength - nameAt);
      if (kind !== TrailKind.queued && kind !== TrailKind.withdrawn) {
        out.phrase(BEFORE.fencingToken);
        out.number(record.fencingToken);
      }
    }
    if (record.mode !== Mode.exclusive) out.ascii(`,"mode":"${MODE_NAMES[record.mode]}"`);
    if (record.limit > 0) out.ascii(`,"limit":${record.limit}`);
    if (record.permits > 1) out.ascii(`,"permits":${record.permits}`);
    if (record.ttlMs > 0) {
      out.phrase(BEFORE.ttlMs);
      out.number(record.ttlMs);
    }
    const ownerAt = keyAt + keyLength;
    const principalAt = ownerAt + ownerLength;
    const sessionAt = principalAt + principalLength;
    const reasonAt = sessionAt + sessionLength;
    const byAt = reasonAt + reasonLength;
    this.writeText(',"principal":', bytes, principalAt, principalLength);
    this.writeText(',"owner":', bytes, ownerAt, ownerLength);
    // Skip the marker byte that precedes the session id in the key.
    if (isSession) this.writeSession(bytes, nameAt + 1, keyAt + keyLength - nameAt - 1);
    else if (sessionLength > 0) this.writeSession(bytes, sessionAt, sessionLength);
    if (record.addressLength > 0) this.writeAddress(bytes, byAt + byLength, record.addressLength);
    this.writeText(',"by":', bytes, byAt, byLength);
    if (reasonLength > 0) this.writeText(',"why":', bytes, reasonAt, reasonLength);
    else if (record.why !== TrailWhy.none) out.ascii(`,"why":"${WHYS[record.why]}"`);
    if (record.heldMs >= 0) {
      out.phrase(BEFORE.heldMs);
      out.number(record.heldMs);
    }
    const about = {
      entry: bytes,
      keyAt,
      keyLength: isSession ? 0 : keyLength,
      principal: textAt(bytes, principalAt, principalLength),
      by: textAt(bytes, byAt, byLength),
    };
    return this.end({ slot, number, place, shard, unfinished }, from, membersFrom, about);
  }

  /** Writes the start of an event, up to its `place`. Returns the offset for `membersFrom`. */
  private writePosition(slot: number, number: number, place: number, time: Phrase, event: EventKind): number {
    const { out } = this;
    out.phrase(this.begin);
    out.number(slot);
    out.character('/');
    out.number(number);
    out.character('/');
    out.number(place);
    out.ascii('",');
    const membersFrom = out.at;
    out.phrase(time);
    out.ascii(event);
    out.phrase(BEFORE.slot);
    out.number(slot);
    out.phrase(BEFORE.number);
    out.number(number);
    out.phrase(BEFORE.place);
    out.number(place);
    return membersFrom;
  }

  /** Writes the key's namespace, if it has one. Returns the offset of the name. */
  private writeNamespace(bytes: Uint8Array, keyAt: number, keyLength: number): number {
    for (let at = keyAt; at < keyAt + keyLength; at++) {
      if (bytes[at] !== NUL) continue;
      this.out.ascii(',"namespace":');
      this.out.quoted(bytes, keyAt, at - keyAt);
      return at + 1;
    }
    return keyAt;
  }

  private writeText(member: string, bytes: Uint8Array, at: number, length: number): void {
    if (length === 0) return;
    this.out.ascii(member);
    this.out.quoted(bytes, at, length);
  }

  private writeSession(bytes: Uint8Array, at: number, length: number): void {
    this.out.ascii(`,"session":"${this.hashOfSession(latin1(bytes, at, length))}"`);
  }

  private writeAddress(bytes: Uint8Array, at: number, length: number): void {
    const { out } = this;
    out.phrase(BEFORE.address);
    if (length === IPV4_BYTES)
      for (let i = 0; i < IPV4_BYTES; i++) {
        if (i > 0) out.character('.');
        out.number(bytes[at + i]);
      }
    else out.ascii(this.formatAddress(latin1(bytes, at, length)));
    out.character('"');
  }

  private end(
    { slot, number, place, shard, unfinished }: Omit<Head, 'hash'> & { readonly slot: number },
    from: number,
    membersFrom: number,
    about: Pick<ChainedEvent, 'entry' | 'keyAt' | 'keyLength' | 'principal' | 'by'>,
  ): ChainedEvent {
    const { out } = this;
    const { bytes, at: membersTo } = out;
    const previous = this.heads.get(slot)?.hash;
    if (previous !== undefined) {
      out.phrase(BEFORE.previous);
      out.ascii(previous);
      out.character('"');
    }
    out.character('}');
    const to = out.at;
    this.setHead(slot, { number, place, unfinished, hash: hashOfEvent(out.part(from)), shard });
    const { entry, keyAt, keyLength, principal, by } = about;
    return {
      slot,
      bytes,
      from,
      to,
      membersFrom,
      membersTo,
      previous,
      entry,
      keyAt,
      keyLength,
      principal,
      by,
    };
  }

  private setHead(slot: number, head: Head): void {
    this.heads.set(slot, head);
    this.changed.set(slot, head);
  }

  private hashOfSession(id: string): string {
    let hash = this.sessions.get(id);
    if (hash === undefined) {
      if (this.sessions.size === CACHED_MAX) this.sessions.clear();
      const mac = createHmac('sha256', this.identity.secret).update('audit session ').update(id, 'latin1');
      hash = mac.digest('hex').slice(0, SESSION_HASH_CHARACTERS);
      this.sessions.set(id, hash);
    }
    return hash;
  }

  private formatAddress(bytes: string): string {
    let text = this.addresses.get(bytes);
    if (text === undefined) {
      if (this.addresses.size === CACHED_MAX) this.addresses.clear();
      text = addressText(bytes);
      this.addresses.set(bytes, text);
    }
    return text;
  }
}

/** An event that is inferred from the sequence of records. */
interface InferredEvent {
  readonly event: 'gap' | 'moved';
  readonly slot: number;
  readonly number: number;
  readonly place: number;
  /** Only in `gap` events. */
  readonly why?: 'before' | 'missing';
  readonly from?: number;
  /** Only in `moved` events. */
  readonly shard?: string;
}

/** Returns the gap between `head` and the record with this number, if there is one. */
function gapBefore(slot: number, number: number, head: Head | undefined): InferredEvent | undefined {
  const gap = { event: 'gap', slot, number: number - 1 } as const;
  if (head === undefined) return number === 1 ? undefined : { ...gap, place: 0, why: 'before', from: 1 };
  if (number === head.number || (number === head.number + 1 && !head.unfinished)) return undefined;
  const from = head.unfinished ? head.number : head.number + 1;
  const place = number - 1 === head.number ? head.place + 1 : 0;
  return { ...gap, place, why: 'missing', from };
}

function latin1(bytes: Uint8Array, at: number, length: number): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset + at, length).toString('latin1');
}

function textAt(bytes: Uint8Array, at: number, length: number): string | undefined {
  if (length === 0) return undefined;
  return Buffer.from(bytes.buffer, bytes.byteOffset + at, length).toString();
}
