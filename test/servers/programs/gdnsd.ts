/**
 * Real DNS servers for tests of `holdfast dns`, and `dig` to ask them. Debian's packages are
 * unpacked once into the cache, not installed: that would start a server on port 53.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Child } from '../../../src/cli/dev/servers/children.ts';
import { unpackPackage } from '../../../src/cli/dev/programs/debian-package.ts';
import { cacheFolder, sayOnStderr } from '../../../src/cli/dev/programs/provide.ts';

const run = promisify(execFile);
const STOP_MS = 5_000;

export interface DnsPrograms {
  readonly gdnsd: string;
  readonly dig: string;
}

export async function provideDns(): Promise<DnsPrograms> {
  const provide = async (name: string, program: string): Promise<string> => {
    const target = join(cacheFolder(name), program.split('/').at(-1)!);
    if (!existsSync(target)) await unpackPackage({ name, program, target }, sayOnStderr);
    return target;
  };
  return {
    gdnsd: await provide('gdnsd', 'usr/sbin/gdnsd'),
    dig: await provide('bind9-dnsutils', 'usr/bin/dig'),
  };
}

/** Starts gdnsd on 127.0.0.1 with the files in `folder`, which get the port. */
export async function startGdnsd({ gdnsd }: DnsPrograms, folder: string, port: number): Promise<Child> {
  const config = join(folder, 'config');
  const own = `options => { listen => 127.0.0.1, dns_port => ${port}, run_dir => ${folder}, state_dir => ${folder} }\n`;
  await writeFile(config, own + (await readFile(config, 'utf8')));
  const args = ['-c', folder, 'start'];
  const child = new Child({ command: gdnsd, args, stdio: ['ignore', 'ignore', 'pipe'] });
  let said = '';
  await new Promise<void>((resolve, reject) => {
    child.process.stderr!.setEncoding('utf8').on('data', (text: string) => {
      said += text;
      if (said.includes('DNS listeners started')) resolve();
    });
    void child.ended.then((how) => reject(new Error(`gdnsd ended with ${how}: ${said}`)));
  });
  return child;
}

export const stopGdnsd = (child: Child): Promise<void> => child.stop(STOP_MS);

/** Asks once for each of these client networks. Returns the addresses of each answer, sorted. */
export async function dig(
  { dig }: DnsPrograms,
  port: number,
  name: string,
  networks: readonly string[],
): Promise<string[]> {
  const queries = networks.flatMap((network) => [name, 'A', `+subnet=${network}`]);
  const { stdout } = await run(dig, ['@127.0.0.1', '-p', String(port), '+short', ...queries]);
  return stdout.trim().split('\n');
}
