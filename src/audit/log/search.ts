/**
 * Runs a query on the audit log. It reads only the groups that have both the query's slot or principal, and its times.
 * Names have no index, so the query for a lock also inflates the events of the other locks of its slot.
 */
import type { Buffer } from 'node:buffer';
import type { RootDatabase } from 'lmdb';
import { type Found, isInRange, matches, type Query } from '../query.ts';
import { groupIn, principalKey, slotKey, slotsIn } from './keys.ts';
import { inflate, SlotEvents } from './slot-events.ts';
import type { TimeIndex, TimeSpan } from './time-index.ts';

export interface SearchedLog {
  readonly db: RootDatabase<Buffer, Buffer>;
  readonly times: TimeIndex;
  readonly cluster: string;
  readonly lastGroup: number;
}

/** The key of the query's slot or principal in a group. */
interface Entry {
  readonly group: number;
  readonly value: Buffer;
}

interface Candidate {
  readonly of: SlotEvents;
  readonly index: number;
  readonly time: string;
}

export class Search {
  private readonly log: SearchedLog;
  private readonly query: Query;
  private readonly span: TimeSpan | undefined;
  /** The JSON of a matching event contains one of these. */
  private readonly needles: readonly string[];

  constructor(log: SearchedLog, query: Query) {
    const { about, from, to } = query;
    this.log = log;
    this.query = query;
    const firstMs = from === undefined ? -Infinity : Date.parse(from);
    const lastMs = to === undefined ? Infinity : Date.parse(to);
    this.span = (from ?? to) === undefined ? undefined : { firstMs, lastMs };
    this.needles =
      'lock' in about
        ? [JSON.stringify(about.lock), '"event":"gap"', '"event":"moved"']
        : [JSON.stringify(about.principal)];
  }

  /**
   * Returns the newest matches first. The cursor of a full page points right behind its last event, so a query with
   * other times can continue there.
   *
   * @param isTimeUp asked after each group. If true, the page ends early, with a cursor
   */
  run(isTimeUp: () => boolean): Found {
    const { cursor, limit } = this.query;
    const events: string[] = [];
    let entry = this.entryInSpan(Math.min(cursor?.group ?? Infinity, this.log.lastGroup));
    while (entry !== undefined) {
      const { group } = entry;
      const candidates = this.candidatesOf(entry).reverse();
      for (let skip = cursor?.group === group ? cursor.skip : 0; skip < candidates.length;) {
        const candidate = candidates[skip++];
        if (!this.isMatch(candidate)) continue;
        events.push(candidate.of.textOf(candidate.index));
        if (events.length < limit) continue;
        const hasMore = skip < candidates.length || this.entryUpTo(group - 1) !== undefined;
        return { events, next: hasMore ? { group, skip } : undefined };
      }
      entry = this.entryInSpan(group - 1);
      if (entry !== undefined && isTimeUp()) return { events, next: { group: entry.group, skip: 0 } };
    }
    return { events, next: undefined };
  }

  /** Alternates between the two indexes until both name the same group. */
  private entryInSpan(upTo: number): Entry | undefined {
    if (this.span === undefined) return this.entryUpTo(upTo);
    for (;;) {
      const group = this.log.times.newest(upTo, this.span);
      const entry = this.entryUpTo(group);
      if (entry === undefined || entry.group === group) return entry;
      upTo = entry.group;
    }
  }

  private entryUpTo(group: number): Entry | undefined {
    if (group === 0) return undefined;
    const { about } = this.query;
    const [start, end] = [group, 0].map((one) =>
      'slot' in about ? slotKey(about.slot, one) : principalKey(about.principal, one),
    );
    const [found] = this.log.db.getRange({ start, end, reverse: true, limit: 1 });
    return found && { group: groupIn(found.key), value: found.value };
  }

  /** The events that a cursor counts, oldest first: those of the slot, or of all slots of the principal by time. */
  private candidatesOf({ group, value }: Entry): Candidate[] {
    if ('slot' in this.query.about) {
      const inflated = inflate(value);
      return this.needles.some((needle) => inflated.includes(needle)) ? this.eventsIn(inflated) : [];
    }
    return slotsIn(value)
      .flatMap((slot) => this.eventsIn(inflate(this.log.db.getBinary(slotKey(slot, group))!)))
      .sort((a, b) => (a.time < b.time ? -1 : Number(a.time > b.time)));
  }

  private eventsIn(inflated: Buffer): Candidate[] {
    const of = new SlotEvents(inflated, this.log.cluster);
    return of.lines.map((_, index) => ({ of, index, time: of.timeOf(index) }));
  }

  private isMatch({ of, index, time }: Candidate): boolean {
    return (
      isInRange(this.query, time) &&
      this.needles.some((needle) => of.lines[index].includes(needle)) &&
      matches(this.query, of.membersOf(index))
    );
  }
}
