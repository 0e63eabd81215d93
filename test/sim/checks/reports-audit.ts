/** Compares the events and listings that clients received with the journals. */
import { Event } from '../../../src/protocol/binary/response.ts';
import { NEIGHBOUR_PREFIX } from '../features/callers.ts';
import { tokenHex, wantsEvents } from '../actors/request.ts';
import type { AuditOptions } from './audit-options.ts';
import { type History, SIDE_PREFIX, type Violation } from './history.ts';
import type { Grant, JournalState } from './journal-state.ts';

const LOST_EVENTS: Partial<Record<Grant['reason'], number>> = {
  expired: Event.expired,
  forced: Event.forced,
  session: Event.sessionEnded,
};
/** The longest time from a commit to its events, without faults. */
const EVENT_MS = 500;

/**
 * An event shows only what has been committed. Without faults, every loss of a claim has its event, unless
 * the slot has changed its owner.
 */
export function checkEvents(
  { grants, waits }: JournalState,
  { events, claims }: History,
  options: AuditOptions,
): Violation[] {
  const { wellFrom = Infinity, restAt = Infinity } = options;
  const texts: string[] = [];
  const lost = grants.filter(({ reason }) => reason in LOST_EVENTS);
  for (const { status, name, token, at } of events) {
    const isCommitted =
      status === Event.contended
        ? waits.some((wait) => wait.name === name && wait.queuedAt <= at)
        : lost.some(
            (grant) =>
              grant.token === token &&
              grant.name === name &&
              LOST_EVENTS[grant.reason] === status &&
              grant.endedAt <= at,
          );
    if (!isCommitted) texts.push(`${name}: nothing was committed for event ${status} at ${at.toFixed(1)}`);
  }
  for (const claim of claims.values()) {
    // Atomic batches have no events.
    if (claim.firstSentAt < wellFrom || claim.name.startsWith(SIDE_PREFIX) || !wantsEvents(claim.token))
      continue;
    const token = tokenHex(claim.token);
    const grant = lost.find((one) => one.token === token && one.endedAt < restAt - EVENT_MS);
    if (grant?.isEndedByGrantor && !events.some((event) => event.token === token))
      texts.push(`${claim.name}: claim ${grant.fencingToken} was lost (${grant.reason}) without an event`);
  }
  return texts.map((text) => ({ rule: 'events', text }));
}

/**
 * A listing shows no lock twice, only claims that were held at some time during it, and all claims that
 * clients relied on throughout. Without faults, every listing completes.
 * @param grants by name and fencing token
 */
export function checkListings(
  grants: ReadonlyMap<string, Grant>,
  { listings, claims }: History,
  { wellFrom = Infinity }: AuditOptions,
): Violation[] {
  const violations: Violation[] = [];
  for (const { sentAt, endedAt, locks } of listings) {
    const violate = (text: string): void =>
      void violations.push({ rule: 'listing', text: `the listing of ${sentAt.toFixed(1)} ${text}` });
    if (endedAt === Infinity && sentAt >= wellFrom) violate('did not complete');
    if (new Set(locks.map(({ name }) => name)).size < locks.length) violate('shows a lock twice');
    const shown = new Set(
      locks.flatMap(({ name, holders }) => holders.map(({ fencingToken }) => `${name} ${fencingToken}`)),
    );
    for (const key of shown) {
      const grant = grants.get(key);
      if (grant === undefined || grant.grantedAt > endedAt || grant.endedAt < sentAt)
        violate(`shows ${key}, which was not held`);
    }
    for (const { name, fencingToken, beliefs } of claims.values()) {
      const wasHeld = beliefs.some(({ from, until }) => from <= sentAt && until > endedAt);
      if (!wasHeld || name.startsWith(NEIGHBOUR_PREFIX)) continue;
      if (!shown.has(`${name} ${fencingToken}`)) violate(`lacks ${name} ${fencingToken}`);
    }
  }
  return violations;
}
