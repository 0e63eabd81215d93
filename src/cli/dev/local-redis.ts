/** The Redis of `holdfast up --redis`. It keeps nothing: what was in it is read again from the shards. */
import { join } from 'node:path';
import { endedBySignals, reportExit } from './servers/children.ts';
import { freePorts } from './servers/etcd.ts';
import { isFree } from './local-shards.ts';
import type { Say } from './programs/provide.ts';
import { provideRedis } from './programs/redis-binary.ts';
import { RedisServer } from './servers/redis.ts';

const USUAL_PORT = 6_379;

export interface LocalRedis {
  readonly url: string;
  stop(): Promise<void>;
}

/** @param folder its log is in a subfolder */
export async function startLocalRedis(folder: string, say: Say): Promise<LocalRedis> {
  return endedBySignals(async () => {
    const binary = await provideRedis(say);
    const port = (await isFree(USUAL_PORT)) ? USUAL_PORT : (await freePorts(1))[0];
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
