/** `holdfast audit history` and `who` with `--postgres`: queries the archive, without the service. */
import { Database } from '../../audit/archive/postgres/database.ts';
import {
  beginsSince,
  eventsOfLock,
  eventsOfPrincipal,
  firstCompleteDay,
  isBehind,
  lastRemoved,
  locate,
  type Location,
  type Range,
  spansOfClusters,
} from '../../audit/archive/postgres/queries.ts';
import { reasonOf } from '../../audit/archive/retries.ts';
import { type AtFlags, history, type HistoryFlags, latestTime, showHolders, who } from '../client/history.ts';
import { holdersAt, type HoldersAt, type Trail } from '../client/holders-at.ts';
import type { ShownEvent } from '../../protocol/responses.ts';
import { quoted } from '../client/text.ts';
import { CommandError, Exit } from '../exit.ts';
import { combine, needsSpans } from './clusters.ts';

/** PostgreSQL's code for a table that doesn't exist. */
const NO_TABLE = '42P01';

interface ArchiveFlags {
  readonly postgres: string;
  readonly namespace?: string;
  readonly cluster?: string;
}

export async function archivedHistory(name: string, flags: AtFlags & ArchiveFlags): Promise<void> {
  const range = rangeOf(flags);
  const { at } = flags;
  await withDatabase(flags, async (database) => {
    if (at === undefined) await history(name, flags, parsed(eventsOfLock(database, name, range)));
    else showHolders(await holdersInArchive(at, database, name, range), at, name, flags);
  });
}

async function holdersInArchive(
  at: string,
  database: Database,
  name: string,
  range: Range,
): Promise<HoldersAt> {
  const day = at.slice(0, 10);
  const first = await firstCompleteDay(database, day, Date.now());
  if (first === undefined)
    throw new CommandError(
      Exit.unavailable,
      `cannot tell who held the lock at ${at}: PostgreSQL does not have that day; if S3 has it, run holdfast audit restore ${day}`,
    );
  const isLagging = await isBehind(database, at);
  const found = new Map<string, HoldersAt>();
  for (const location of await locate(database, name, range)) {
    const trail: Trail = {
      ...trailOf(database, name, range, location),
      latestTime: latestTime(),
      lastRemoved: await lastRemoved(database, location),
      completeSince: first,
      ...(isLagging && { holdersNow: 'unknown' }),
      hasBeginning: () => beginsSince(database, location, first),
    };
    found.set(location.cluster, await holdersAt(trail, at));
  }
  return combine(found, needsSpans(found) ? await spansOfClusters(database) : [], at);
}

/** Ignores `--from` and `--to`, which could hide grants and releases that decide the result. */
function trailOf(
  database: Database,
  name: string,
  { namespace }: Range,
  location: Location,
): Pick<Trail, 'events' | 'eventsFrom' | 'eventsUpTo'> {
  const read = (bounds: Partial<Range>): AsyncIterable<ShownEvent> =>
    parsed(
      eventsOfLock(database, name, { namespace, from: undefined, to: undefined, ...bounds }, [location]),
    );
  async function* eventsUpTo(to: string | undefined): AsyncIterable<ShownEvent> {
    const last = to === undefined ? undefined : await firstOf(read({ to }));
    if (to === undefined || last !== undefined) yield* read({ lastNumber: last?.number });
  }
  return {
    events: read({}),
    eventsUpTo,
    eventsFrom: (from, last) => read({ from, lastNumber: last.number }),
  };
}

async function firstOf(events: AsyncIterable<ShownEvent>): Promise<ShownEvent | undefined> {
  for await (const event of events) return event;
  return undefined;
}

export async function archivedWho(principal: string, flags: HistoryFlags & ArchiveFlags): Promise<void> {
  const range = rangeOf(flags);
  await withDatabase(flags, (database) =>
    who(principal, flags, parsed(eventsOfPrincipal(database, principal, range))),
  );
}

async function* parsed(rows: AsyncIterable<string>): AsyncIterable<ShownEvent> {
  for await (const text of rows) yield JSON.parse(text) as ShownEvent;
}

function rangeOf({ namespace, cluster, from, to }: HistoryFlags & ArchiveFlags): Range {
  return { namespace: namespace === 'default' ? undefined : namespace, cluster, from, to };
}

/** A mistyped id would otherwise look like a cluster in which nothing happened. */
async function checkCluster(database: Database, cluster: string): Promise<void> {
  const ids = (await spansOfClusters(database)).map((span) => span.cluster);
  if (ids.includes(cluster)) return;
  throw new CommandError(
    Exit.usage,
    `--cluster is ${quoted(cluster)}; PostgreSQL has events of: ${ids.map(quoted).join(', ') || 'no cluster'}`,
  );
}

async function withDatabase(
  { postgres, cluster }: ArchiveFlags,
  work: (database: Database) => Promise<void>,
): Promise<void> {
  const database = new Database(postgres);
  try {
    if (cluster !== undefined) await checkCluster(database, cluster);
    await work(database);
  } catch (error) {
    if (error instanceof CommandError) throw error;
    const { code } = error as { code?: string };
    const why = code === NO_TABLE ? 'it has no audit trail yet: run holdfast audit sink' : reasonOf(error);
    throw new CommandError(Exit.unavailable, `the PostgreSQL query failed: ${why}`, { cause: error });
  } finally {
    await database.close();
  }
}
