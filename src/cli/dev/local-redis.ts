/**
 * The Redis of `holdfast up --redis`. It saves nothing to disk: lost entries are read again from the shards.
 */
import { join } from 'node:path';
import { endedBySignals, reportExit } from './servers/children.ts';
import { portOrAnyFree } from './servers/ports.ts';
import type { Say } from './programs/provide.ts';
import { provideProgram } from './programs/table.ts';
import { RedisServer } from './servers/redis.ts';

const USUAL_PORT = 6_379;

export interface LocalRedis {
  readonly url: string;
  stop(): Promise<void>;
}

/** @param folder the log is written to a subfolder of it */
export async function startLocalRedis(folder: string, say: Say): Promise<LocalRedis> {
  return endedBySignals(async () => {
    const binary = await provideProgram('redis', say);
    const port = await portOrAnyFree(USUAL_PORT);
    const server = new RedisServer(binary, join(folder, 'redis'), port);
    await server.start();
    const url = `redis://127.0.0.1:${port}`;
    say(`Redis ${binary.version} for cached reads: ${url}`);
    reportExit(
      server.pid,
      'Redis',
      `cached reads go to the shards. Its log is in ${join(folder, 'redis')}`,
      say,
    );
    return { url, stop: () => server.stop() };
  });
}
