/** `holdfast audit history` and `who`: queries of a service's audit log. */
import type { LockState } from '../../client/protocol/response.ts';
import { queryOf, readJson } from '../../client/transport/reading.ts';
import type { Events, ShownEvent } from '../../protocol/responses.ts';
import { CommandError, Exit } from '../exit.ts';
import { type HeldClaim, holdersAt, type HoldersAt, type Trail } from './holders-at.ts';
import { isTerminal, type Row, writeJson, writeTable } from './output.ts';
import { withinRateLimit } from './retries.ts';
import { readLock } from './read-lock.ts';
import { serversOf, type ServiceFlags } from './service.ts';
import { printable, quoted, showDuration } from './text.ts';

type ReadPage = (query: string) => Promise<Events>;

interface Selection extends Partial<Pick<HistoryFlags, 'limit' | 'from' | 'to'>> {
  readonly principal?: string;
  readonly cursor?: string | undefined;
}

/** The times are in UTC, in the format of the events. */
export interface HistoryFlags extends ServiceFlags {
  readonly limit: number;
  readonly from?: string;
  readonly to?: string;
}

export interface AtFlags extends HistoryFlags {
  readonly at?: string;
}

const PAGE = 1_000;
/** No event has this time, so a query from it reads nothing. */
export const NEVER = '9999-01-01T00:00:00Z';
const BEHIND =
  "the log lacks the latest events of the lock's slot: it is an older copy, or a process ran without --audit";
const TIMEOUT_MS = 10_000;
const HEADER: Row = [
  'TIME',
  'EVENT',
  'LOCK',
  'FENCING TOKEN',
  'OWNER',
  'PRINCIPAL',
  'ADDRESS',
  'HELD FOR',
  'WHY',
];
/** A time this far ahead of the clock of this machine still counts as the present. */
const CLOCK_SKEW_MS = 60_000;

/** Tables show these. They are no members of the events, because `--json` prints those as they were hashed. */
const sessionOwners = new WeakMap<ShownEvent, string | undefined>();

function withSessionOwners(page: Events): Events {
  for (const event of page.events) sessionOwners.set(event, page.sessionOwners?.[event.id]);
  return page;
}

export function latestTime(): string {
  return new Date(Date.now() + CLOCK_SKEW_MS).toISOString();
}

/** @param events the events of this lock, newest first; by default they are read from the service */
export async function history(
  name: string,
  flags: AtFlags,
  events?: AsyncIterable<ShownEvent>,
): Promise<void> {
  const read: ReadPage = (query) =>
    readLock<Events>(name, `/history?${query}`, flags).then(withSessionOwners);
  if (flags.at === undefined) return show(events ?? eventsOf(read, flags), flags);
  const { at } = flags;
  // The state comes first, so that a log that has everything is never behind it.
  const state = await readLock<LockState>(name, '', flags).catch(() => undefined);
  const { revision } = await read(queryOf({ limit: 1, from: NEVER }));
  const isBehind = state !== undefined && revision! < state.revision;
  const holdersNow = state?.holders.map(({ fencingToken, mode, permits, owner }) => {
    return {
      fencingToken,
      mode: mode === 'exclusive' ? undefined : mode,
      limit: state.limit,
      permits,
      owner,
    };
  });
  const trail: Trail = {
    ...trailOf(read),
    latestTime: latestTime(),
    holdersNow: isBehind ? 'unknown' : (holdersNow ?? 'unknown'),
  };
  const found = await holdersAt(trail, at);
  showHolders(isBehind && !found.complete ? { ambiguity: BEHIND, ...found } : found, at, name, flags);
}

/** @param events the events of this principal, newest first; by default they are read from the service */
export async function who(
  principal: string,
  flags: HistoryFlags,
  events?: AsyncIterable<ShownEvent>,
): Promise<void> {
  const read: ReadPage = (query) =>
    withinRateLimit(() => readJson<Events>(serversOf(flags), `/v1/audit?${query}`, TIMEOUT_MS)).then(
      withSessionOwners,
    );
  await show(events ?? eventsOf(read, { ...flags, principal }), flags);
}

/** Ignores `--from` and `--to`, which could hide grants and releases that decide the result. */
function trailOf(read: ReadPage): Pick<Trail, 'events' | 'eventsFrom' | 'eventsUpTo'> {
  /** The cursor of the page that each event came in. */
  const cursors = new WeakMap<ShownEvent, string | undefined>();
  async function* eventsUpTo(to: string | undefined): AsyncIterable<ShownEvent> {
    let cursor: string | undefined;
    do {
      const page: Events = await read(queryOf({ to, limit: to === undefined ? PAGE : 1, cursor }));
      for (const event of page.events) cursors.set(event, cursor);
      yield* page.events;
      if (page.events.length > 0) to = undefined;
      cursor = page.nextCursor;
    } while (cursor !== undefined);
  }
  return {
    events: eventsUpTo(undefined),
    eventsUpTo,
    eventsFrom: (from, last) => eventsOf(read, { from, cursor: cursors.get(last) }),
  };
}

/** Yields up to `limit` events, newest first, fetching one page at a time. */
async function* eventsOf(read: ReadPage, selection: Selection): AsyncIterable<ShownEvent> {
  const { principal, from, to } = selection;
  let { cursor, limit: missing = Infinity } = selection;
  do {
    const page: Events = await read(queryOf({ principal, from, to, limit: Math.min(PAGE, missing), cursor }));
    yield* page.events;
    missing -= page.events.length;
    cursor = page.nextCursor;
  } while (cursor !== undefined && missing > 0);
}

/** Prints the most recent events. The newest comes last, next to the prompt. */
async function show(
  events: AsyncIterable<ShownEvent>,
  { limit, json, from, to }: HistoryFlags,
): Promise<void> {
  const last: ShownEvent[] = [];
  for await (const event of events) {
    last.push(event);
    if (last.length === limit) break;
  }
  last.reverse();
  if (json) writeJson({ from, to, events: last });
  else if (last.length === 0 && isTerminal()) process.stdout.write('There are no events.\n');
  else writeTable({ header: HEADER, rows: last.map(rowOf) });
}

function rowOf(event: ShownEvent): Row {
  const { by } = event;
  const why = [event.why, event.firing].filter((part) => part !== undefined).join(' ');
  return [
    event.time,
    event.event,
    event.lock ?? '',
    String(event.fencingToken ?? ''),
    event.owner ?? sessionOwners.get(event) ?? '',
    event.principal ?? '',
    event.address ?? '',
    event.heldMs === undefined ? '' : showDuration(event.heldMs),
    by === undefined ? why : `${by}: ${why}`,
  ];
}

/**
 * Shows who held the lock at a given time, and how each claim ended.
 *
 * @throws CommandError: the audit trail is not complete enough to decide
 */
export function showHolders(found: HoldersAt, at: string, name: string, flags: AtFlags): void {
  if (at > latestTime())
    throw new CommandError(
      Exit.unavailable,
      `cannot tell who holds ${quoted(name)} at ${at}: that is in the future`,
    );
  const { holders, complete, gaps, ambiguity } = found;
  const rows = [...holders.flatMap((holder) => rowsOf(holder, name)), ...gaps.map(rowOf)];
  if (rows.length > 0 || complete) {
    if (flags.json) writeJson({ name, at, holders, gaps, complete, ambiguity });
    else if (rows.length > 0 || !isTerminal()) writeTable({ header: HEADER, rows });
    else process.stdout.write(`Nobody held ${quoted(name)} at ${at}.\n`);
  }
  if (complete) return;
  const who = holders.length > 0 ? 'who else' : 'who';
  const why =
    ambiguity === undefined
      ? 'the log has no earlier event for this lock, or events are missing or not stored yet'
      : `the result is ambiguous: ${printable(ambiguity)}`;
  throw new CommandError(Exit.unavailable, `cannot tell ${who} held ${quoted(name)} at ${at}: ${why}`);
}

function rowsOf({ claim, granted, ended }: HeldClaim, lock: string): Row[] {
  const held = { ...claim, time: '', number: 0, event: 'held', lock, why: 'the grant is not in the log' };
  return [granted ?? held, ...(ended ? [ended] : [])].map(rowOf);
}
