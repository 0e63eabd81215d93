/**
 * Finds the owners of the claims and waits that have none but their session's. Only the event `session_opened` has it,
 * in a slot that the session's hash doesn't reveal.
 *
 * So the index of principals also lists these events, under names that no principal can have. A name stands for the
 * sessions whose hashes begin alike, which limits a group to 4,096 such keys.
 */
import type { Buffer } from 'node:buffer';
import type { RootDatabase } from 'lmdb';
import type { AuditEvent } from '../event.ts';
import { groupIn, LAST_GROUP, principalKey, slotKey, slotsIn } from './keys.ts';
import { inflate, SlotEvents } from './slot-events.ts';

const MARK = '\u0001';
const INDEXED_CHARACTERS = 3;

export const sessionIndexName = (session: string): string => MARK + session.slice(0, INDEXED_CHARACTERS);
export const isSessionIndexName = (name: string): boolean => name.startsWith(MARK);

interface Log {
  readonly db: RootDatabase<Buffer, Buffer>;
  readonly cluster: string;
}

/** Adds the owners to `owners`, by the id of their event. Yields after each group that it has read. */
export function* findSessionOwners(
  log: Log,
  events: readonly AuditEvent[],
  owners: Record<string, string>,
): Generator<void, void> {
  const unnamed = events.filter(({ session, owner }) => session !== undefined && owner === undefined);
  for (const ofSession of Map.groupBy(unnamed, identityOf).values()) {
    let unresolved = ofSession;
    for (const opened of openingsOf(log, ofSession[0])) {
      // A client may use an id again, so each event belongs to the last opening before it. If clocks differ so much
      // that there is none, the earliest opening stays.
      for (const { owner = '', time } of opened) {
        for (const { id } of unresolved) owners[id] = owner;
        unresolved = unresolved.filter((event) => event.time < time);
      }
      if (unresolved.length === 0) break;
      yield;
    }
  }
}

/** Ids are unique only for one principal in one namespace. */
function identityOf({ session, namespace, principal }: AuditEvent): string {
  return JSON.stringify([session, namespace, principal]);
}

/** For each group that may have them, the openings of the event's session. Both are newest first. */
function* openingsOf({ db, cluster }: Log, event: AuditEvent): Generator<AuditEvent[], void> {
  const session = event.session!;
  const name = sessionIndexName(session);
  for (let group = LAST_GROUP; group > 0; group--) {
    const range = { start: principalKey(name, group), end: principalKey(name, 0), reverse: true, limit: 1 };
    const [entry] = db.getRange(range);
    if (entry === undefined) return;
    group = groupIn(entry.key);
    const values = slotsIn(entry.value).flatMap((slot) => db.getBinary(slotKey(slot, group)) ?? []);
    yield values
      .map(inflate)
      .filter((inflated) => inflated.includes(session))
      .map((inflated) => new SlotEvents(inflated, cluster))
      .flatMap((events) =>
        events.lines.flatMap((line, i) => (line.includes(session) ? [events.membersOf(i)] : [])),
      )
      .filter((one) => one.event === 'session_opened' && identityOf(one) === identityOf(event))
      .reverse();
  }
}
