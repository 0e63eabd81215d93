/**
 * Rejects stale writers in PostgreSQL, using any client with `query(text, values)`. The highest token
 * is stored either in a column of the written row, or in a separate table, which works for every kind
 * of write.
 */
import { checkToken, StaleTokenError, type TokenStore } from './token.ts';

/** The part of `pg`'s Client, PoolClient and Pool that is used here. */
export interface PostgresClient {
  query(text: string, values?: unknown[]): Promise<{ readonly rows: readonly unknown[] }>;
}

/** Creates the table of the highest tokens. Run it once, with your migrations. */
export const POSTGRES_FENCE_TABLE =
  'CREATE TABLE IF NOT EXISTS holdfast_fence (resource text PRIMARY KEY, token bigint NOT NULL)';

const RAISE = `INSERT INTO holdfast_fence AS seen VALUES ($1, $2)
  ON CONFLICT (resource) DO UPDATE SET token = greatest(seen.token, excluded.token) RETURNING token`;

/** Keeps the highest tokens of `fenceRequests` through a restart. It does not make several processes safe. */
export class PostgresTokens implements TokenStore {
  readonly #client: PostgresClient;

  constructor(client: PostgresClient) {
    this.#client = client;
  }

  async raise(resource: string, token: number): Promise<number> {
    checkToken(token);
    const { rows } = await this.#client.query(RAISE, [resource, token]);
    return Number((rows[0] as { token: unknown }).token);
  }
}

/**
 * Call this first in a transaction, before any read, on the transaction's own connection. It blocks other
 * writers of the resource until the transaction ends. Rejects with StaleTokenError if a higher token was
 * seen; the caller must then roll back.
 */
export async function fenceTransaction(
  client: PostgresClient,
  resource: string,
  fencingToken: number,
): Promise<void> {
  checkToken(fencingToken);
  // This statement fails outside a transaction, where the check would not protect the write.
  await client.query('LOCK TABLE holdfast_fence IN ROW EXCLUSIVE MODE');
  const highest = await new PostgresTokens(client).raise(resource, fencingToken);
  if (highest > fencingToken) throw new StaleTokenError(resource, fencingToken, highest);
}

type Columns = Readonly<Record<string, unknown>>;

/** The row's columns are `unknown` by default, because `pg` returns `bigint` and `numeric` as strings. */
export interface FencedUpdate<Row = Columns> {
  /** `orders`, or `['shop', 'orders']` with its schema. */
  readonly table: string | readonly string[];
  /** Columns and values that identify one row. */
  readonly where: Columns;
  /**
   * A function that gets the row and returns the columns to change. It is called once, when earlier
   * holders can no longer write. Pass the columns themselves only if they don't depend on the row.
   */
  readonly set: ((row: Row) => Columns | Promise<Columns>) | Columns;
  readonly fencingToken: number;
  /** The bigint column that stores the row's highest token. Default `fencing_token`. */
  readonly column?: string;
}

/**
 * Updates one row unless it has seen a higher token. Returns false if there is no such row. Rejects
 * with StaleTokenError for a stale writer.
 */
export async function fencedUpdate<Row = Columns>(
  client: PostgresClient,
  update: FencedUpdate<Row>,
): Promise<boolean> {
  const { table, where, set, fencingToken, column = 'fencing_token' } = update;
  checkToken(fencingToken);
  if (Object.keys(where).length === 0) throw new TypeError('`where` must name at least one column');
  const target = { table: [table].flat().map(quote).join('.'), where, column: quote(column), fencingToken };
  if (typeof set !== 'function') return (await write(client, target, set, '1')).length > 0;
  // The statement that reads the row also stores the token. After a plain read, an earlier holder's
  // write could still arrive, and ours would overwrite it.
  const rows = await write(client, target, {}, '*');
  if (rows.length === 0) return false;
  if (rows.length > 1) throw new TypeError(`\`where\` must identify one row, but matches ${rows.length}`);
  const { [column]: _token, ...row } = rows[0] as Columns;
  return (await write(client, target, await set(row as Row), '1')).length > 0;
}

/** The names of the table and the column are quoted. */
interface Target {
  readonly table: string;
  readonly where: Columns;
  readonly column: string;
  readonly fencingToken: number;
}

/** Stores the token and `set` in one statement. Returns no rows if the row does not exist. */
async function write(
  client: PostgresClient,
  { table, where, column, fencingToken }: Target,
  set: Columns,
  returning: '1' | '*',
): Promise<readonly unknown[]> {
  const pairs = (values: Columns, from: number): string[] =>
    Object.keys(values).map((name, i) => `${quote(name)} = $${from + i}`);
  const key = Object.values(where);
  const row = pairs(where, 1).join(' AND ');
  // With the cast, a text column is an error. It would rank the token 9 above 10.
  const token = `$${key.length + 1}::bigint`;
  const changes = [`${column} = ${token}`, ...pairs(set, key.length + 2)].join(', ');
  const isNotStale = `(${column} IS NULL OR ${column} <= ${token})`;
  const written = await client.query(
    `UPDATE ${table} SET ${changes} WHERE ${row} AND ${isNotStale} RETURNING ${returning}`,
    [...key, fencingToken, ...Object.values(set)],
  );
  if (written.rows.length > 0) return written.rows;
  const { rows } = await client.query(
    `SELECT ${column} AS token FROM ${table} WHERE ${row} AND ${column} > ${token}`,
    [...key, fencingToken],
  );
  if (rows.length === 0) return [];
  const highest = Number((rows[0] as { token: unknown }).token);
  const shown = JSON.stringify(where, (_, value: unknown) =>
    typeof value === 'bigint' ? String(value) : value,
  );
  throw new StaleTokenError(`${table} ${shown}`, fencingToken, highest);
}

function quote(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}
