/** Starts a real redis-server on a free port. If there is none in PATH, it installs Debian's package. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { Redis } from 'ioredis';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import { killAtExit } from '../../src/cli/dev/servers/children.ts';
import { aptInstall } from '../../src/cli/dev/programs/apt.ts';
import { printToStderr, works } from '../../src/cli/dev/programs/provide.ts';

const PROGRAM = 'redis-server';

export interface RedisServer {
  readonly port: number;
  readonly pid: number;
  stop(): Promise<void>;
}

/** @param appendfsync with `always`, Redis syncs to disk before it responds; with `everysec` it does not */
export async function startRedis(folder: string, appendfsync: 'always' | 'everysec'): Promise<RedisServer> {
  await provideRedis();
  const [port] = await freePorts(1);
  const settings = ['--port', String(port), '--bind', '127.0.0.1', '--dir', folder, '--save', ''];
  const child = spawn(PROGRAM, [...settings, '--appendonly', 'yes', '--appendfsync', appendfsync], {
    stdio: 'ignore',
  });
  killAtExit(child);
  await untilReady(port, child);
  return {
    port,
    pid: child.pid!,
    async stop() {
      child.kill('SIGTERM');
      if (child.exitCode === null) await once(child, 'exit');
    },
  };
}

async function provideRedis(): Promise<void> {
  if (await works(PROGRAM, ['--version'])) return;
  printToStderr('installing the package redis-server');
  await aptInstall(PROGRAM);
}

async function untilReady(port: number, child: ChildProcess): Promise<void> {
  const redis = new Redis({ port, host: '127.0.0.1', retryStrategy: () => 20, maxRetriesPerRequest: null });
  redis.on('error', () => {});
  const died = once(child, 'exit').then(() =>
    Promise.reject(new Error('redis-server exited while starting')),
  );
  await Promise.race([redis.ping(), died]);
  died.catch(() => {});
  redis.disconnect();
}
