/**
 * Two kinds of lock on PostgreSQL, through `pg`. Advisory locks live in the server's memory and end with the
 * session. Row locks are one row per lock, written with synchronous_commit, with a fencing token and an
 * expiry time.
 */
import { createHash } from 'node:crypto';
import { Client } from 'pg';
import type { LockClient, Alternative, Shape, RunningAlternative } from '../alternative.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { startPostgres } from '../../../harness/servers/postgres.ts';

const USER = 'postgres';
/** The minimum number of connections, which matters in the open model. */
const CONNECTIONS_MIN = 8;
const TTL_SECONDS = 30;

const TABLE = `CREATE TABLE IF NOT EXISTS locks
  (name text PRIMARY KEY, token text NOT NULL, fence bigint NOT NULL, until timestamptz NOT NULL);
  CREATE SEQUENCE IF NOT EXISTS fences`;
const TAKE = `INSERT INTO locks VALUES ($1, $2, nextval('fences'), now() + interval '${TTL_SECONDS} s')
  ON CONFLICT (name) DO UPDATE SET token = $2, fence = nextval('fences'), until = EXCLUDED.until
  WHERE locks.until < now() RETURNING fence`;
const RELEASE = 'DELETE FROM locks WHERE name = $1 AND token = $2';

interface Target {
  readonly port: number;
  readonly kind: 'advisory' | 'rows';
}

const COMMON = { locksPerBlock: 1, concurrencies: [1, 8, 32, 128], client: import.meta.url } as const;

export const POSTGRES: readonly Alternative[] = [
  {
    ...COMMON,
    key: 'postgres-advisory',
    name: 'PostgreSQL advisory locks',
    how: 'pg_try_advisory_lock and unlock, pg, prepared, one query at a time on each connection',
    durable: 'no: in memory, bound to the session',
    fencing: 'no',
    nodeLoss: 'no',
    expiry: 'end of the session',
    start: (cluster) => start(cluster, 'advisory'),
  },
  {
    ...COMMON,
    key: 'postgres-rows',
    name: 'PostgreSQL, one row per lock',
    how: 'INSERT … ON CONFLICT and DELETE, pg, prepared, one query at a time on each connection',
    durable: 'yes: synchronous_commit, fsync',
    fencing: 'yes (a sequence)',
    nodeLoss: 'only with a synchronous standby',
    expiry: 'a time in the row',
    start: (cluster) => start(cluster, 'rows'),
  },
];

async function start(cluster: Cluster, kind: Target['kind']): Promise<RunningAlternative> {
  const server = await startPostgres(cluster.folder, [
    'fsync=on',
    'synchronous_commit=on',
    'max_connections=300',
    'shared_buffers=256MB',
    'wal_level=minimal',
    'max_wal_senders=0',
    'max_wal_size=4GB',
  ]);
  cluster.stopLater(server);
  const target: Target = { port: server.port, kind };
  return { pids: new Map([['postgres', server.pid!]]), target };
}

/** Opens one connection per block in flight. A block always uses the same one, as a session lock requires. */
export async function connect(target: unknown, shape: Shape): Promise<LockClient> {
  const { port, kind } = target as Target;
  const count = Math.max(CONNECTIONS_MIN, shape.concurrency);
  const clients = Array.from(
    { length: count },
    () => new Client({ port, host: '127.0.0.1', user: USER, database: USER }),
  );
  await Promise.all(clients.map((client) => client.connect()));
  return kind === 'rows' ? rowLocks(clients, shape) : advisoryLocks(clients, shape);
}

function advisoryLocks(clients: readonly Client[], shape: Shape): LockClient {
  const query = async (name: string, block: number): Promise<void> => {
    const text =
      name === 'take' ? 'SELECT pg_try_advisory_lock($1) AS done' : 'SELECT pg_advisory_unlock($1) AS done';
    const values = [keyOf(shape.nameOf(block))];
    const { rows } = await clients[block % clients.length].query<{ done: boolean }>({ name, text, values });
    if (!rows[0].done) throw new Error(`${name}: not done`);
  };
  return {
    acquire: (block) => query('take', block),
    release: (block) => query('release', block),
    close: () => closeAll(clients),
  };
}

/** Advisory locks are named by 64-bit integers. */
function keyOf(name: string): string {
  return createHash('sha1').update(name).digest().readBigInt64LE(0).toString();
}

async function rowLocks(clients: readonly Client[], shape: Shape): Promise<LockClient> {
  await clients[0].query(TABLE);
  const tokens = new Map<number, string>();
  let claims = 0;
  const query = async (name: string, text: string, block: number): Promise<void> => {
    const values = [shape.nameOf(block), tokens.get(block)];
    const { rowCount } = await clients[block % clients.length].query({ name, text, values });
    if (rowCount !== 1) throw new Error(`${name}: ${rowCount} rows`);
  };
  return {
    async acquire(block) {
      tokens.set(block, `token-${++claims}`);
      await query('take', TAKE, block);
    },
    release: (block) => query('release', RELEASE, block),
    close: () => closeAll(clients),
  };
}

async function closeAll(clients: readonly Client[]): Promise<void> {
  await Promise.all(clients.map((client) => client.end()));
}
