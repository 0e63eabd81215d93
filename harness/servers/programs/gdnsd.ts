/** Real DNS servers for tests of `holdfast dns`, and `dig` to query them. */
import { execFile } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { startServer, type Supervisor } from '../../../src/cli/dev/servers/supervisor.ts';
import { provideTool } from './table.ts';

const run = promisify(execFile);

export interface DnsPrograms {
  readonly gdnsd: string;
  readonly dig: string;
}

export async function provideDns(): Promise<DnsPrograms> {
  return { gdnsd: (await provideTool('gdnsd')).path, dig: (await provideTool('dig')).path };
}

/** Not 127.0.0.1, where `freePorts` binds the UDP port. */
export const DNS_ADDRESS = '127.0.0.10';

/** Starts gdnsd with the files in `folder`, after adding the port to its configuration. */
export async function startGdnsd({ gdnsd }: DnsPrograms, folder: string, port: number): Promise<Supervisor> {
  const config = join(folder, 'config');
  const own = `options => { listen => ${DNS_ADDRESS}, dns_port => ${port}, run_dir => ${folder}, state_dir => ${folder} }\n`;
  await writeFile(config, own + (await readFile(config, 'utf8')));
  const log = join(folder, 'gdnsd.log');
  return startServer({
    name: 'gdnsd',
    log,
    prepare: () => ({ command: gdnsd, args: ['-c', folder, 'start'] }),
    isReady: async () => (await readFile(log, 'utf8')).includes('DNS listeners started'),
  });
}

/** Sends one query for each client network. Returns the addresses in the responses, in the order of the queries. */
export async function dig(
  { dig }: DnsPrograms,
  port: number,
  name: string,
  networks: readonly string[],
): Promise<string[]> {
  const queries = networks.flatMap((network) => [name, 'A', `+subnet=${network}`]);
  const { stdout } = await run(dig, [`@${DNS_ADDRESS}`, '-p', String(port), '+short', ...queries]);
  return stdout.trim().split('\n');
}
