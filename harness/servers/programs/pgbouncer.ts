/** A real PgBouncer in transaction mode. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { startServer } from '../../../src/cli/dev/servers/supervisor.ts';
import { provideTool } from './table.ts';

/** Returns the path of the program. @throws Error: it is not available on this machine */
export async function providePgbouncer(): Promise<string> {
  return (await provideTool('pgbouncer')).path;
}

/** Resolves once PgBouncer listens. All its clients share a single connection to each database. */
export async function startPgbouncer(
  program: string,
  folder: string,
  postgresPort: number,
): Promise<{ port: number; stop(): Promise<void> }> {
  const [port] = await freePorts(1);
  const lines = [
    '[databases]',
    `* = host=127.0.0.1 port=${postgresPort} user=postgres`,
    '[pgbouncer]',
    'listen_addr = 127.0.0.1',
    `listen_port = ${port}`,
    'unix_socket_dir =',
    'auth_type = any',
    'pool_mode = transaction',
    'default_pool_size = 1',
    // PgBouncer does not run as root.
    ...(process.getuid?.() === 0 ? ['user = nobody'] : []),
  ];
  const settings = join(folder, 'pgbouncer.ini');
  await writeFile(settings, `${lines.join('\n')}\n`);
  const log = join(folder, 'pgbouncer.log');
  const server = await startServer({
    name: 'PgBouncer',
    log,
    truncatesLog: true,
    prepare: () => ({ command: program, args: [settings] }),
    isReady: async () => (await readFile(log, 'utf8')).includes('process up'),
  });
  return { port, stop: () => server.kill() };
}
