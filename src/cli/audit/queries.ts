/** `holdfast audit history` and `who` with `--postgres`: queries the archive, without the service. */
import { Database } from '../../audit/archive/postgres/database.ts';
import {
  beginsSince,
  eventsOfLock,
  eventsOfPrincipal,
  firstCompleteDay,
  isBehind,
  type Range,
} from '../../audit/archive/postgres/queries.ts';
import { reasonOf } from '../../audit/archive/retries.ts';
import { type AtFlags, history, type HistoryFlags, showHolders, timeOf, who } from '../client/history.ts';
import type { ShownEvent, Trail } from '../client/holders-at.ts';
import { CommandError, Exit } from '../exit.ts';

/** PostgreSQL's code for a table that doesn't exist. */
const NO_TABLE = '42P01';

interface ArchiveFlags {
  readonly postgres: string;
  readonly namespace?: string;
}

export async function archivedHistory(name: string, flags: AtFlags & ArchiveFlags): Promise<void> {
  const range = rangeOf(flags);
  const at = flags.at === undefined ? undefined : timeOf(flags.at, '--at');
  await withDatabase(flags.postgres, async (database) => {
    if (at === undefined) await history(name, flags, parsed(eventsOfLock(database, name, range)));
    else await showHolders(await trailAround(at, database, name, range), at, name, flags);
  });
}

async function trailAround(
  at: string,
  database: Database,
  name: string,
  { namespace }: Range,
): Promise<Trail> {
  const day = at.slice(0, 10);
  const first = await firstCompleteDay(database, day, Date.now());
  if (first === undefined)
    throw new CommandError(
      Exit.unavailable,
      `cannot tell who held the lock at ${at}: PostgreSQL does not have that day; if S3 has it, run holdfast audit restore ${day}`,
    );
  return {
    // `--from` and `--to` could hide grants and releases that decide the result.
    events: parsed(eventsOfLock(database, name, { namespace, from: undefined, to: undefined })),
    completeSince: first,
    ...((await isBehind(database, at)) && { holdersNow: 'unknown' }),
    hasBeginning: () => beginsSince(database, name, namespace, first),
  };
}

export async function archivedWho(principal: string, flags: HistoryFlags & ArchiveFlags): Promise<void> {
  const range = rangeOf(flags);
  await withDatabase(flags.postgres, (database) =>
    who(principal, flags, parsed(eventsOfPrincipal(database, principal, range))),
  );
}

async function* parsed(rows: AsyncIterable<string>): AsyncIterable<ShownEvent> {
  for await (const text of rows) yield JSON.parse(text) as ShownEvent;
}

function rangeOf({ namespace, from, to }: HistoryFlags & ArchiveFlags): Range {
  return {
    namespace: namespace === 'default' ? undefined : namespace,
    from: from === undefined ? undefined : timeOf(from, '--from'),
    to: to === undefined ? undefined : timeOf(to, '--to'),
  };
}

async function withDatabase(url: string, work: (database: Database) => Promise<void>): Promise<void> {
  const database = new Database(url);
  try {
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
