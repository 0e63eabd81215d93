/** A real PostgreSQL for tests, on a free port and with data in a temporary folder. */
import { chmod } from 'node:fs/promises';
import { join } from 'node:path';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import { provideProgram } from '../../src/cli/dev/programs/table.ts';
import { PostgresServer } from '../../src/cli/dev/servers/postgres.ts';

/**
 * @param folder must be directly in the system's temporary folder, because PostgreSQL runs as an unprivileged
 * user
 */
export async function startPostgres(
  folder: string,
  settings: readonly string[] = [],
): Promise<PostgresServer> {
  const binary = await provideProgram('postgres');
  const [port] = await freePorts(1);
  await chmod(folder, 0o711);
  const server = new PostgresServer(binary, join(folder, 'postgres'), port, settings);
  await server.start();
  return server;
}
