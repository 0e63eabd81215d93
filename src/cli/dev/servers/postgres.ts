/** A PostgreSQL on 127.0.0.1, for `holdfast up --full` and the tests. Like the local etcd, it needs no password. */
import { execFile } from 'node:child_process';
import { chownSync, existsSync, mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { Client } from 'pg';
import type { Binary } from '../programs/provisioner.ts';
import { postgresEnvironment } from '../programs/table.ts';
import { Supervisor, type Launch } from './supervisor.ts';

const run = promisify(execFile);
const USER = 'postgres';

export class PostgresServer extends Supervisor {
  readonly port: number;
  readonly url: string;

  /**
   * @param folder for the data. PostgreSQL doesn't run as root, so another user must be able to reach it.
   * @param settings such as `shared_buffers=1GB`
   */
  constructor(binary: Binary, folder: string, port: number, settings: readonly string[] = []) {
    const url = `postgres://${USER}@127.0.0.1:${port}/postgres`;
    super({
      name: `PostgreSQL on port ${port}`,
      log: join(folder, 'postgres.log'),
      prepare: () => prepare(binary.path, folder, port, settings),
      isReady: () => acceptsConnections(url),
      // SIGTERM would wait for clients to disconnect, and SIGKILL would leave the server's own children running.
      stopSignal: 'SIGINT',
      killSignal: 'SIGQUIT',
      stopMs: 15_000,
    });
    this.port = port;
    this.url = url;
  }
}

/** Creates the database at the first start. */
async function prepare(
  bin: string,
  folder: string,
  port: number,
  settings: readonly string[],
): Promise<Launch> {
  const ids = process.getuid?.() === 0 ? await unprivilegedIds() : undefined;
  const data = join(folder, 'data');
  // Only the last folder is private: the server's user must be able to traverse its parents.
  mkdirSync(dirname(folder), { recursive: true });
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  if (ids !== undefined) chownSync(folder, ids.uid, ids.gid);
  const options = { ...ids, env: postgresEnvironment(bin), cwd: folder };
  if (!existsSync(join(data, 'PG_VERSION'))) {
    const flags = ['-U', USER, '--auth=trust', '--no-sync', '--encoding=UTF8', '--locale=C'];
    await run(join(bin, 'initdb'), ['-D', data, ...flags], options);
  }
  const all = ['listen_addresses=127.0.0.1', 'unix_socket_directories=', ...settings];
  const args = ['-D', data, '-p', String(port), ...all.flatMap((setting) => ['-c', setting])];
  return { command: join(bin, 'postgres'), args, ...options };
}

async function acceptsConnections(url: string): Promise<boolean> {
  const client = new Client({ connectionString: url });
  client.on('error', () => {});
  await client.connect();
  await client.end();
  return true;
}

/** Returns the ids of the user `postgres`, or else of `nobody`. */
async function unprivilegedIds(): Promise<{ uid: number; gid: number }> {
  for (const name of [USER, 'nobody']) {
    try {
      const id = async (flag: string): Promise<number> => Number((await run('id', [flag, name])).stdout);
      return { uid: await id('-u'), gid: await id('-g') };
    } catch {
      // The system has no such user.
    }
  }
  throw new Error('PostgreSQL does not run as root, and there is no user postgres');
}
