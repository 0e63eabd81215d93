/** The Redis server of the redlock and pipeline rows. */
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { startDurableRedis } from '../../../harness/servers/redis.ts';
import { Unavailable, type RunningAlternative } from '../alternative.ts';

export interface RedisTarget {
  readonly port: number;
}

export async function startOneRedis(cluster: Cluster): Promise<RunningAlternative> {
  const server = await startDurableRedis(cluster.folder).catch((error: Error) => {
    throw new Unavailable(error.message, error);
  });
  cluster.stopLater(server);
  return { pids: new Map([['redis', server.pid!]]), target: { port: server.port } satisfies RedisTarget };
}
