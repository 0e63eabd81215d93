/** The Redis servers of the redlock and pipeline rows. */
import type { RedisServer } from '../../../src/cli/dev/servers/redis.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { startDurableRedis } from '../../../harness/servers/redis.ts';
import { Unavailable, type RunningAlternative } from '../alternative.ts';

export type Appendfsync = 'always' | 'everysec';

export interface RedisTarget {
  readonly ports: readonly number[];
}

/** Starts `count` independent Redis servers, as Redlock requires. */
export async function startRedises(
  cluster: Cluster,
  count: number,
  appendfsync: Appendfsync,
): Promise<RunningAlternative> {
  const servers: RedisServer[] = [];
  try {
    for (let i = 0; i < count; i++)
      servers.push(cluster.stopLater(await startDurableRedis(cluster.folder, appendfsync)));
  } catch (error) {
    throw new Unavailable((error as Error).message, error);
  }
  const pids = new Map(servers.map((server, i) => [count === 1 ? 'redis' : `redis ${i}`, server.pid!]));
  const target: RedisTarget = { ports: servers.map(({ port }) => port) };
  return { pids, target };
}

export const DURABLE: Readonly<Record<Appendfsync, string>> = {
  always: 'yes: appendfsync always',
  everysec: 'no: appendfsync everysec, up to a second is lost',
};
