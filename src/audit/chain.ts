/**
 * Turns audit trail records into events, and links the events of each slot in a hash chain:
 *
 *   the slot's next record   an event that carries the hash of the previous event
 *   a record already seen    ignored
 *   a later record           a `gap` event for the missing records, then the record's event
 *
 * A jump of the slot's counter is a record too, so the numbers that it skips are no gap. In an older copy of a shard,
 * that record has a number that was already seen, and so the record after it shows the gap.
 *
 * The conversion is deterministic: every reader produces identical events from the same records.
 */
import { JournalError } from '../lock/journal/codec.ts';
import { readTrail, TRAIL_VERSION, TrailKind, type TrailRecord } from '../lock/journal/trail.ts';
import { viewOf } from '../platform/byte-ranges.ts';
import { HASH_CHARACTERS, writeHashOfEvent } from './event.ts';
import { type CurrentEvent, EventWriter } from './event-writer.ts';
import { type Head, Heads, SLOT_COUNT_MAX } from './heads.ts';

export interface ChainIdentity {
  /** Id of the cluster. */
  readonly cluster: string;
  /** The cluster's secret, used as the key for hashing session ids. */
  readonly secret: string;
}

/** Receives each event as it is made, and must copy what it needs. */
export interface EventConsumer {
  append(event: CurrentEvent): void;
}

/** The records of a slot from `from` on are missing before the record `number`. */
export interface Gap {
  readonly slot: number;
  readonly from: number;
  readonly number: number;
  /** Of the entry with that record. */
  readonly revision: number;
  readonly timeMs: number;
}

/** Selects the records that become events. */
export interface SlotFilter {
  /** By slot: 0 if its records are skipped. */
  readonly slots: Uint8Array;
  /** If this returns false, the chain removes the slot from `slots` instead of reporting the gap. */
  admits(gap: Gap): boolean;
}

/** When the entry was committed, by its writer's clock. Undefined if it is malformed. */
export function timeOf(entry: Uint8Array): number | undefined {
  if (entry.length < 9 || entry[0] !== TRAIL_VERSION) return undefined;
  const view = viewOf(entry);
  return view.getUint32(1, true) + view.getUint32(5, true) * 2 ** 32;
}

export class Chain {
  private readonly heads: Heads;
  private readonly event: EventWriter;
  /** By slot: the last call of `earlySlots` that saw a record of it. */
  private readonly seenIn = new Float64Array(SLOT_COUNT_MAX);
  private checks = 0;
  /** By unfinished slot: the entries up to this revision were added before this chain was created. */
  private readonly skipUpTo: Map<number, number>;
  private readonly filter: SlotFilter;

  /** @param heads the head of each slot that has events */
  constructor(
    { cluster, secret }: ChainIdentity,
    heads: ReadonlyMap<number, Head>,
    filter: SlotFilter = { slots: new Uint8Array(SLOT_COUNT_MAX).fill(1), admits: () => true },
  ) {
    this.filter = filter;
    this.heads = new Heads(heads);
    this.skipUpTo = new Map(this.heads.revisions);
    this.event = new EventWriter(cluster, secret, this.heads);
  }

  /** Returns the heads that have changed since the last call. */
  takeChanged(): Map<number, Head> {
    return this.heads.takeChanged();
  }

  /** Returns the slots that lack records before this entry. Those may still arrive from another shard. */
  earlySlots(entry: Uint8Array): number[] {
    const { numbers, unfinished } = this.heads;
    const early: number[] = [];
    const check = ++this.checks;
    try {
      readTrail(entry, ({ slot, number }) => {
        if (this.seenIn[slot] === check) return;
        this.seenIn[slot] = check;
        if (number > numbers[slot] + 1 - unfinished[slot]) early.push(slot);
      });
    } catch (error) {
      // `stream` meets the same record, and reports it.
      if (!(error instanceof JournalError)) throw error;
    }
    return early;
  }

  /**
   * Passes on the events for the entry's records, skipping records already seen.
   *
   * @param revision the entry's revision in its shard
   * @throws JournalError after the events before the malformed record, which are part of the chain
   */
  stream(shard: string, entry: Uint8Array, consumer: EventConsumer, revision = Infinity): void {
    const { slots } = this.filter;
    readTrail(entry, (record) => {
      if (slots[record.slot] === 1) this.addRecord(record, shard, revision, consumer);
    });
  }

  private addRecord(record: TrailRecord, shard: string, revision: number, consumer: EventConsumer): void {
    const { heads, event } = this;
    const { slot, number } = record;
    const last = heads.numbers[slot];
    const wasUnfinished = heads.unfinished[slot] === 1;
    const expected = wasUnfinished ? last : last + 1;
    if (number < expected) return;
    if (
      number > expected &&
      !this.filter.admits({ slot, from: expected, number, revision, timeMs: record.timeMs })
    ) {
      this.filter.slots[slot] = 0;
      return;
    }
    if (wasUnfinished) {
      if (number === last && revision <= (this.skipUpTo.get(slot) ?? 0)) return;
      this.skipUpTo.delete(slot);
      heads.revisions.delete(slot);
    }
    if (record.isUnfinished && revision !== Infinity) heads.revisions.set(slot, revision);
    if (last > 0 && heads.shards[slot] !== shard) {
      heads.set(slot, last, this.nextOrdinal(slot, last), wasUnfinished, shard);
      event.writeMove(record, shard);
      this.link(consumer);
    }
    if (number > expected) {
      heads.set(slot, number - 1, this.nextOrdinal(slot, number - 1), false, shard);
      event.writeGap(record, last === 0 ? 'before' : 'missing', expected);
      this.link(consumer);
    }
    if (record.kind === TrailKind.raised) return heads.set(slot, record.counter, -1, false, shard);
    const ordinal = this.nextOrdinal(slot, number);
    const hasEvent = record.kind !== TrailKind.none;
    heads.set(slot, number, hasEvent ? ordinal : ordinal - 1, record.isUnfinished, shard);
    if (!hasEvent) return;
    event.writeRecord(record);
    this.link(consumer);
  }

  private nextOrdinal(slot: number, number: number): number {
    return this.heads.numbers[slot] === number ? this.heads.ordinals[slot] + 1 : 0;
  }

  /** Passes on the event that was just written, and makes its hash the slot's. */
  private link(consumer: EventConsumer): void {
    const { event } = this;
    consumer.append(event);
    writeHashOfEvent(event.json, this.heads.hashes, event.slot * HASH_CHARACTERS);
  }
}
