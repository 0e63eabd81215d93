/** A query of PostgreSQL reads about as many rows as its caller consumes, however many more match. */
import type { PoolClient } from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Database } from '../../../src/audit/archive/postgres/database.ts';
import { createDay } from '../../../src/audit/archive/postgres/days.ts';
import { eventsOfLock, eventsOfPrincipal, type Range } from '../../../src/audit/archive/postgres/queries.ts';
import { EVENTS, migrate } from '../../../src/audit/archive/postgres/schema.ts';
import type { PostgresServer } from '../../../src/cli/dev/servers/postgres.ts';
import { startPostgres } from '../../../harness/servers/postgres.ts';
import { useFolder } from '../../folder.ts';
import { postgresMissing } from '../../servers/missing/postgres.ts';

/** One every two seconds, so they span two days. Each is stored as its number. */
const STORED = 50_000;
const FILL = `
  INSERT INTO ${EVENTS} (time, cluster, slot, number, place, kind, lock, principal, event)
  SELECT '2026-01-01T00:00:00Z'::timestamptz + n * interval '2 s', 'c', 7, n, 0, 'granted', 'busy', 'ci', n
  FROM generate_series(1, ${STORED}) AS n;
  ANALYZE`;
const ROWS_READ = 'SELECT sum(seq_tup_read + idx_tup_fetch)::integer AS read FROM pg_stat_xact_user_tables';
const ALL: Range = { namespace: undefined, from: undefined, to: undefined };

describe.skipIf(postgresMissing)('the first event', () => {
  const folder = useFolder();
  let postgres: PostgresServer;
  beforeAll(async () => {
    postgres = await startPostgres(folder, ['fsync=off']);
    const database = new Database(postgres.url);
    await database.transaction(async (client) => {
      await migrate(client);
      for (const day of ['2026-01-01', '2026-01-02']) await createDay(client, day);
      await client.query(FILL);
    });
    await database.close();
  });
  afterAll(() => postgres?.stop());

  it.each([
    ['of a lock', STORED, (of: Database) => eventsOfLock(of, 'busy', ALL)],
    ['up to a number', 40_000, (of: Database) => eventsOfLock(of, 'busy', { ...ALL, lastNumber: 40_000 })],
    ['of a principal', STORED, (of: Database) => eventsOfPrincipal(of, 'ci', ALL)],
  ])('%s costs one page', async (_, newest, query) => {
    const database = new Database(postgres.url);
    const borrow = vi.spyOn(database, 'borrow');
    const events = query(database);
    onTestFinished(() => events.return(undefined).then(() => database.close()));

    expect((await events.next()).value).toBe(String(newest));

    const client: PoolClient = await borrow.mock.results.at(-1)!.value;
    const [{ read }] = (await client.query(ROWS_READ)).rows;
    expect(read).toBeGreaterThan(0);
    expect(read).toBeLessThan(STORED / 10);
  });
});
