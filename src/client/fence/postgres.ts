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

/** Keeps the highest tokens in the table, for the HTTP middleware of several processes. */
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
 * Call this first in a transaction, on the transaction's own connection. It blocks other writers of the
 * resource until the transaction ends. Rejects with StaleTokenError if a higher token was seen; the
 * caller must then roll back.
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

export interface FencedUpdate {
  /** `orders`, or `['shop', 'orders']` with its schema. */
  readonly table: string | readonly string[];
  /** Columns and values that identify one row. */
  readonly where: Readonly<Record<string, unknown>>;
  readonly set: Readonly<Record<string, unknown>>;
  readonly fencingToken: number;
  /** The bigint column that stores the row's highest token. Default `fencing_token`. */
  readonly column?: string;
}

/**
 * Updates one row unless it has seen a higher token. Returns false if there is no such row. Rejects
 * with StaleTokenError for a stale writer.
 */
export async function fencedUpdate(client: PostgresClient, update: FencedUpdate): Promise<boolean> {
  const { where, set, fencingToken } = update;
  checkToken(fencingToken);
  if (Object.keys(where).length === 0) throw new TypeError('`where` must name at least one column');
  const table = [update.table].flat().map(quote).join('.');
  const column = quote(update.column ?? 'fencing_token');
  const pairs = (values: Readonly<Record<string, unknown>>, from: number): string[] =>
    Object.keys(values).map((name, i) => `${quote(name)} = $${from + i}`);
  const key = Object.values(where);
  const row = pairs(where, 1).join(' AND ');
  const token = `$${key.length + 1}`;
  const changes = [`${column} = ${token}`, ...pairs(set, key.length + 2)].join(', ');
  const written = await client.query(
    `UPDATE ${table} SET ${changes} WHERE ${row} AND (${column} IS NULL OR ${column} <= ${token}) RETURNING 1`,
    [...key, fencingToken, ...Object.values(set)],
  );
  if (written.rows.length > 0) return true;
  const { rows } = await client.query(`SELECT ${column} AS token FROM ${table} WHERE ${row}`, key);
  if (rows.length === 0) return false;
  const highest = Number((rows[0] as { token: unknown }).token);
  throw new StaleTokenError(`${table} ${JSON.stringify(where)}`, fencingToken, highest);
}

function quote(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}
