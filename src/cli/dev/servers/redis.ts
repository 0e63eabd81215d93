/** A redis-server on 127.0.0.1, for `holdfast up --redis` and the tests. */
import { createConnection } from 'node:net';
import { join } from 'node:path';
import type { Binary } from '../programs/provisioner.ts';
import { Supervisor } from './supervisor.ts';

export class RedisServer extends Supervisor {
  readonly port: number;

  /**
   * @param folder for the log; no data is saved
   * @param settings arguments such as `--maxmemory`, `2mb`; the first may be the path of a configuration file
   * @param env is added to this process's environment
   */
  constructor(
    binary: Binary,
    folder: string,
    port: number,
    settings: readonly string[] = [],
    env: NodeJS.ProcessEnv = {},
  ) {
    const args = [...settings, '--port', String(port), '--bind', '127.0.0.1', '--dir', folder, '--save', ''];
    super({
      name: `redis-server on port ${port}`,
      log: join(folder, 'redis.log'),
      prepare: () => ({ command: binary.path, args, env: { ...process.env, ...env } }),
      isReady: () => respondsToPing(port),
      stopMs: 5_000,
    });
    this.port = port;
  }
}

/** Any reply except LOADING means that the server is ready, even the error for a missing password. */
function respondsToPing(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createConnection({ port, host: '127.0.0.1', timeout: 1_000 });
    const end = (isReady: boolean): void => {
      socket.destroy();
      resolve(isReady);
    };
    socket.once('connect', () => socket.write('PING\r\n'));
    socket.once('data', (data) => end(!data.toString().startsWith('-LOADING')));
    socket.once('error', () => end(false));
    socket.once('timeout', () => end(false));
  });
}
