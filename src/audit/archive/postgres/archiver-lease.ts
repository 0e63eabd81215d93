/**
 * Lets one sink at a time archive old days. The lease is a row, because a pooler in transaction mode cannot hold a
 * lock for a session. It only saves work: two sinks that archive the same day lose nothing.
 */
import { randomUUID } from 'node:crypto';
import type { Database } from './database.ts';
import { SCHEMA } from './schema.ts';

/** One sink archives at a time; another takes over when it has not renewed its lease for this long. */
const ARCHIVE_LEASE_MS = 15_000;

const SINK = randomUUID();

const ACQUIRE = `
  INSERT INTO ${SCHEMA}.archiver VALUES (true, $1, now() + interval '${ARCHIVE_LEASE_MS} milliseconds')
  ON CONFLICT (id) DO UPDATE SET sink = excluded.sink, until = excluded.until
  WHERE archiver.sink = excluded.sink OR archiver.until < now()`;

/** Returns undefined, without calling `work`, if another sink has the lease. */
export async function withArchiverLease<Result>(
  database: Database,
  work: () => Promise<Result>,
): Promise<Result | undefined> {
  const run = async (sql: string): Promise<boolean> =>
    (await database.transaction((client) => client.query(sql, [SINK]))).rowCount === 1;
  if (!(await run(ACQUIRE))) return undefined;
  // `work` uses PostgreSQL too and reports its failures. A lease that is neither renewed nor released expires.
  const timer = setInterval(() => void run(ACQUIRE).catch(() => false), ARCHIVE_LEASE_MS / 3);
  try {
    return await work();
  } finally {
    clearInterval(timer);
    await run(`DELETE FROM ${SCHEMA}.archiver WHERE sink = $1`).catch(() => false);
  }
}
