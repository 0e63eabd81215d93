/**
 * The PostgreSQL of the archive: connections, transactions and bulk inserts. All work happens in transactions that
 * set what they rely on and leave nothing in the session, so it works behind a pooler in transaction mode and with
 * any defaults of the server, the database or the role.
 */
import { pipeline } from 'node:stream/promises';
import { Client, type ClientBase, type ClientConfig, DatabaseError, Pool, type PoolClient } from 'pg';
import { parse } from 'pg-connection-string';
import { from as copyFrom } from 'pg-copy-streams';
import { LIMITS } from '../../../platform/limits.ts';
import { withDeadline } from '../../../platform/deadline.ts';
import { lastUsable } from '../../../platform/secrets/last-usable.ts';
import { checkClientTls, type ClientTls } from '../../../platform/secrets/validity.ts';
import { createDay } from './days.ts';
import { type ArchivedEvent, COLUMNS, COPY, rowsOf } from './rows.ts';
import { EVENTS, migrate, SCHEMA } from './schema.ts';

/** Without a connect timeout, an unreachable server would block a sink silently. */
const POSTGRES_CONNECT_MS = 10_000;

/** Skips events that are already stored. Equal ids imply equal primary keys. */
const INSERT_NEW = `INSERT INTO ${EVENTS} (${COLUMNS})
  SELECT one.time, split_part(id, '/', 1), slot, number, place, one.event, namespace, coalesce(lock, ''), principal, "by", text
  FROM unnest(string_to_array($1::text, chr(10))) AS text,
    jsonb_to_record(text::jsonb) AS one (id text, time timestamptz, event text, slot integer, number bigint,
      place integer, namespace text, lock text, principal text, "by" text)
  ON CONFLICT DO NOTHING`;

const UNIQUE_VIOLATION = '23505';
const INSUFFICIENT_PRIVILEGE = '42501';

const PERMISSIONS =
  `the sink and restore need CREATE on the database or an existing schema ${SCHEMA} that they own, and own its tables; ` +
  'queries need USAGE on the schema and SELECT on its tables';

/** Whether PostgreSQL can never store one of the events: a value is wrong, missing, or too large for an index. */
export function isBadValue(error: unknown): boolean {
  if (!(error instanceof DatabaseError)) return false;
  const { code = '', routine = '' } = error;
  // A server that stops writes to prevent a wraparound of transaction ids also responds with 54000.
  if (code === '54000') return /^(?:index_form_tuple|_bt_check_third_page)/.test(routine);
  return /^(?:22|23502|54001)/.test(code);
}

export function daysOf(events: readonly ArchivedEvent[]): Set<string> {
  return new Set(events.map(({ time }) => time.slice(0, 10)));
}

/** Adds the required permissions to an error that says that one is missing. */
export function withPermissions(error: unknown): unknown {
  const isDenied = error instanceof DatabaseError && error.code === INSUFFICIENT_PRIVILEGE;
  return isDenied ? new Error(`${error.message} (${PERMISSIONS})`, { cause: error }) : error;
}

/** @param limitMs the timeout of each statement and of each pause between statements; 0 for none */
export function begin(access: 'READ ONLY' | 'READ WRITE', limitMs: number): string {
  return `BEGIN ISOLATION LEVEL READ COMMITTED, ${access};
    SET LOCAL statement_timeout = ${limitMs};
    SET LOCAL idle_in_transaction_session_timeout = ${limitMs};
    SET LOCAL lock_timeout = 0;
    SET LOCAL search_path = pg_catalog;
    SET LOCAL DateStyle = 'ISO, YMD';
    SET LOCAL TimeZone = 'UTC';
    SELECT set_config('transaction_timeout', '0', true) WHERE current_setting('transaction_timeout', true) <> '0';
    SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'`;
}

/** Given a URL, pg would read its certificate files for each connection, even in the middle of a renewal. */
function clientFor(url: string): new () => Client {
  const settings = lastUsable(
    () => parse(url) as unknown as ClientConfig,
    ({ ssl }) => checkClientTls(typeof ssl === 'object' ? (ssl as ClientTls) : {}),
  );
  return class extends Client {
    constructor(options?: ClientConfig) {
      super({ ...options, ...settings() });
    }
  };
}

export class Database {
  private readonly pool: Pool;
  private isReady = false;
  /** Days that have a table. */
  private readonly days = new Set<string>();
  /**
   * Whether the last insert contained duplicates, in which case the next one may too. Duplicates are likely
   * after a start.
   */
  private hasDuplicates = true;

  constructor(url: string) {
    this.pool = new Pool({
      Client: clientFor(url),
      application_name: 'holdfast audit',
      connectionTimeoutMillis: POSTGRES_CONNECT_MS,
      keepAlive: true,
      max: 4,
    });
    // An idle connection was lost. The next query opens another.
    this.pool.on('error', () => {});
  }

  /** The caller must call `release` on the client. */
  async borrow(): Promise<PoolClient> {
    const client = await this.pool.connect();
    // Losing the connection also fails the running query, which reports the error.
    if (client.listenerCount('error') === 0) client.on('error', () => {});
    return client;
  }

  /** Commits when `work` resolves. After an error the connection is closed, which rolls back. */
  async transaction<Result>(
    work: (client: ClientBase) => Promise<Result>,
    limitMs: number = LIMITS.postgresTransactionMs,
  ): Promise<Result> {
    const client = await this.borrow();
    let failed = true;
    try {
      const late = `a transaction took more than ${limitMs} ms: the server is hung or overloaded, or a lock blocks it`;
      const result = await withDeadline(limitMs, late, async () => {
        await client.query(begin('READ WRITE', limitMs));
        const value = await work(client);
        await client.query('COMMIT');
        return value;
      });
      failed = false;
      return result;
    } catch (error) {
      throw withPermissions(error);
    } finally {
      client.release(failed);
    }
  }

  /** Creates or migrates the tables, once. @throws ConfigError if the database cannot store every event */
  async prepare(): Promise<void> {
    if (!this.isReady) await this.transaction(migrate);
    this.isReady = true;
  }

  /** Creates the tables of these days, if they don't exist. */
  async createDays(days: Iterable<string>): Promise<void> {
    await this.prepare();
    for (const day of days) {
      if (this.days.has(day)) continue;
      await this.transaction((client) => createDay(client, day));
      this.days.add(day);
    }
  }

  /** Clears the cache of existing days. A day may have been dropped, possibly by another process. */
  forgetDays(): void {
    this.days.clear();
  }

  /** Inserts the events that are not yet stored. Resolves when all of them are durable. */
  async insert(events: readonly ArchivedEvent[]): Promise<void> {
    try {
      await this.createDays(daysOf(events));
      if (this.hasDuplicates || !(await this.copy(events))) await this.insertNew(events);
    } catch (error) {
      this.forgetDays();
      throw error;
    }
  }

  /** Costs half as much as `insertNew`. Returns false, and inserts nothing, if any event is a duplicate. */
  private async copy(events: readonly ArchivedEvent[]): Promise<boolean> {
    try {
      await this.transaction((client) => pipeline([rowsOf(events)], client.query(copyFrom(COPY))));
      return true;
    } catch (error) {
      if ((error as { code?: string }).code !== UNIQUE_VIOLATION) throw error;
      return false;
    }
  }

  private async insertNew(events: readonly ArchivedEvent[]): Promise<void> {
    // `readArchived` guarantees that no event contains a line break.
    const values = [events.map(({ text }) => text).join('\n')];
    const { rowCount } = await this.transaction((client) => client.query(INSERT_NEW, values));
    this.hasDuplicates = rowCount !== events.length;
  }

  async close(): Promise<void> {
    await this.pool.end();
  }
}
