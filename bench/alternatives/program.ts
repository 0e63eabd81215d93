/** Installs and starts the servers that only the comparison needs. */
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Cluster } from '../../harness/servers/cluster.ts';
import { aptInstall } from '../../harness/servers/programs/apt.ts';
import { oneAtATime, printToStderr, works } from '../../src/cli/dev/programs/provide.ts';
import { Unavailable } from './alternative.ts';
import { startServer, type Supervisor } from '../../src/cli/dev/servers/supervisor.ts';

/** Resolves when the program accepts connections on this port of 127.0.0.1. */
export async function startProgram(
  cluster: Cluster,
  command: string,
  args: readonly string[],
  port: number,
): Promise<Supervisor> {
  const server = await startServer({
    name: command,
    log: join(cluster.folder, 'output.log'),
    prepare: () => ({ command, args, cwd: cluster.folder }),
    isReady: () => takesConnections(port),
  });
  return cluster.stopLater(server);
}

function takesConnections(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ port, host: '127.0.0.1' });
    const done = (response: boolean): void => {
      socket.destroy();
      resolve(response);
    };
    socket.once('connect', () => done(true));
    socket.once('error', () => done(false));
  });
}

/** Installs a system package unless `isThere`. Throws Unavailable with the reason if that fails. */
export async function providePackage(name: string, isThere: () => Promise<boolean>): Promise<void> {
  if (await isThere()) return;
  if (process.getuid?.() !== 0)
    throw new Unavailable(`the package ${name} is not installed, and installing it requires root`);
  if (!(await works('apt-get', ['--version'])))
    throw new Unavailable(`${name} is not installed, and there is no apt-get`);
  const failed = await oneAtATime(
    join(tmpdir(), `holdfast-apt-${name}.lock`),
    `installing ${name}`,
    printToStderr,
    async () => {
      if (await isThere()) return undefined;
      printToStderr(`installing the package ${name}`);
      return aptInstall(name).then(
        () => undefined,
        (error: Error) => error.message,
      );
    },
  );
  if (!(await isThere()))
    throw new Unavailable(
      `the package ${name} could not be installed: ${failed ?? 'it does not contain the program'}`,
    );
}
