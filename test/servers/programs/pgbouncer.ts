/** A real PgBouncer in transaction mode. Debian's package is unpacked if the machine has none. */
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Child } from '../../../src/cli/dev/servers/children.ts';
import { unpackPackage } from '../../../src/cli/dev/programs/debian-package.ts';
import { freePorts } from '../../../src/cli/dev/servers/etcd.ts';
import { cacheFolder, sayOnStderr, works } from '../../../src/cli/dev/programs/provide.ts';

/** Returns the program. @throws Error: this machine can't have it */
export async function providePgbouncer(): Promise<string> {
  for (const path of ['pgbouncer', '/usr/sbin/pgbouncer']) if (await works(path, ['--version'])) return path;
  const target = join(cacheFolder('pgbouncer'), 'pgbouncer');
  if (!existsSync(target))
    await unpackPackage({ name: 'pgbouncer', program: 'usr/sbin/pgbouncer', target }, sayOnStderr);
  return target;
}

/** Resolves when it listens. It has a single connection to each database, which all its clients share. */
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
    // It does not run as root.
    ...(process.getuid?.() === 0 ? ['user = nobody'] : []),
  ];
  const settings = join(folder, 'pgbouncer.ini');
  await writeFile(settings, `${lines.join('\n')}\n`);
  const child = new Child({ command: program, args: [settings], stdio: ['ignore', 'ignore', 'pipe'] });
  let log = '';
  await new Promise<void>((resolve, reject) => {
    child.process.stderr!.on(
      'data',
      (text: Buffer) => (log += String(text)).includes('process up') && resolve(),
    );
    void child.ended.then((how) => reject(new Error(`PgBouncer ended (${how}): ${log}`)));
  });
  return { port, stop: () => child.stop(0) };
}
