/**
 * A real PostgreSQL as a child process on 127.0.0.1, for `holdfast up --full` and the
 * tests. It asks for no password, as etcd beside it.
 *
 *   stopped ─ start ─► running ─ stop (SIGINT), kill (SIGKILL) ─► stopped
 */
import { execFile } from 'node:child_process';
import { chownSync, closeSync, existsSync, mkdirSync, openSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Client } from 'pg';
import { Child } from './children.ts';
import { type PostgresBinary, postgresEnvironment } from '../programs/postgres-binary.ts';

const run = promisify(execFile);
const READY_MS = 60_000;
const LOOK_AGAIN_MS = 50;
const STOP_MS = 15_000;
const USER = 'postgres';

interface Ids {
  readonly uid: number;
  readonly gid: number;
}

export class PostgresServer {
  readonly port: number;
  readonly url: string;
  private readonly binary: PostgresBinary;
  private readonly folder: string;
  private readonly settings: readonly string[];
  private child: Child | undefined;

  /**
   * @param folder for its data; whoever runs it must reach it: PostgreSQL doesn't run as root
   * @param settings such as `shared_buffers=1GB`
   */
  constructor(binary: PostgresBinary, folder: string, port: number, settings: readonly string[] = []) {
    this.binary = binary;
    this.folder = folder;
    this.port = port;
    this.url = `postgres://${USER}@127.0.0.1:${port}/postgres`;
    this.settings = settings;
  }

  get pid(): number | undefined {
    return this.child?.pid;
  }

  private get log(): string {
    return join(this.folder, 'postgres.log');
  }

  /** Resolves once it answers. */
  async start(): Promise<void> {
    const ids = process.getuid?.() === 0 ? await idsForRoot() : undefined;
    const env = postgresEnvironment(this.binary.path);
    const data = join(this.folder, 'data');
    // The mode is for the last folder alone: another user has to pass the others.
    mkdirSync(dirname(this.folder), { recursive: true });
    mkdirSync(this.folder, { recursive: true, mode: 0o700 });
    if (ids !== undefined) chownSync(this.folder, ids.uid, ids.gid);
    const options = { ...ids, env, cwd: this.folder };
    if (!existsSync(join(data, 'PG_VERSION'))) {
      const how = ['-U', USER, '--auth=trust', '--no-sync', '--encoding=UTF8', '--locale=C'];
      await run(join(this.binary.path, 'initdb'), ['-D', data, ...how], options);
    }
    const log = openSync(this.log, 'a');
    const settings = ['listen_addresses=127.0.0.1', 'unix_socket_directories=', ...this.settings];
    const child = new Child({
      command: join(this.binary.path, 'postgres'),
      args: ['-D', data, '-p', String(this.port), ...settings.flatMap((setting) => ['-c', setting])],
      stdio: ['ignore', log, log],
      ...options,
    });
    closeSync(log);
    this.child = child;
    for (const until = Date.now() + READY_MS; !(await this.responses()); await pause(LOOK_AGAIN_MS)) {
      if (child.isRunning && Date.now() < until) continue;
      await this.stop();
      const words = (await readFile(this.log, 'utf8')).trim().split('\n').slice(-3).join(' · ');
      throw new Error(`PostgreSQL on port ${this.port} did not start. Its log ends with: ${words}`);
    }
  }

  /** Ends its sessions, and then the server. */
  async stop(): Promise<void> {
    await this.child?.stop(STOP_MS, 'SIGINT');
  }

  /** As in a crash. */
  async kill(): Promise<void> {
    await this.child?.stop(STOP_MS, 'SIGQUIT');
  }

  private async responses(): Promise<boolean> {
    const client = new Client({ connectionString: this.url });
    client.on('error', () => {});
    try {
      await client.connect();
      await client.end();
      return true;
    } catch {
      return false;
    }
  }
}

/** The user of the system's package, or else the one that owns nothing. */
async function idsForRoot(): Promise<Ids> {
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
