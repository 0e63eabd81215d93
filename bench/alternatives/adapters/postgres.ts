/** One row per lock in PostgreSQL, through `pg`, with synchronous_commit, a fencing token and an expiry time. */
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
}

export const POSTGRES: Alternative = {
  key: 'postgres-rows',
  name: 'PostgreSQL, one row per lock',
  client: import.meta.url,
  locksPerBlock: 1,
  concurrencies: [1, 8, 32, 128],
  start,
};

async function start(cluster: Cluster): Promise<RunningAlternative> {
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
  const target: Target = { port: server.port };
  return { pids: new Map([['postgres', server.pid!]]), target };
}

/** Opens one connection per block in flight. */
export async function connect(target: unknown, shape: Shape): Promise<LockClient> {
  const { port } = target as Target;
  const count = Math.max(CONNECTIONS_MIN, shape.concurrency);
  const clients = Array.from(
    { length: count },
    () => new Client({ port, host: '127.0.0.1', user: USER, database: USER }),
  );
  await Promise.all(clients.map((client) => client.connect()));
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
    async close() {
      await Promise.all(clients.map((client) => client.end()));
    },
  };
}
