/** The faults that are injected into Redis, one after another, during cached reads. */
import { setTimeout as pause } from 'node:timers/promises';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import type { RedisServer } from '../../../src/cli/dev/servers/redis.ts';
import {
  joinRedisCluster,
  onRedis,
  startClusterNodes,
  startRedises,
  startSentinel,
} from '../../../harness/servers/redis.ts';
import { until } from '../../../harness/patience.ts';

export interface Fault {
  readonly name: string;
  run(): Promise<void>;
}

export interface FaultyRedis {
  readonly url: string;
  readonly faults: readonly Fault[];
  stop(): Promise<unknown>;
}

/** A single Redis server. */
async function startFaultyServer(folder: string): Promise<FaultyRedis> {
  const [server] = await startRedises(1, folder, ['--maxmemory', '64mb']);
  const { port } = server;
  const [nobody] = await freePorts(1);
  const faults: Fault[] = [
    {
      name: 'stopped',
      async run() {
        await server.kill();
        await pause(1_000);
        await server.start();
      },
    },
    { name: 'frozen', run: () => freeze(server, 2_500) },
    {
      name: 'emptied',
      run: () =>
        onRedis(port, async (redis) => {
          await redis.flushall();
          await redis.script('FLUSH');
        }),
    },
    {
      name: 'full',
      run: () =>
        onRedis(port, async (redis) => {
          await redis.config('SET', 'maxmemory', '500kb');
          await pause(1_500);
          await redis.config('SET', 'maxmemory', '64mb');
        }),
    },
    {
      name: 'read-only',
      run: () =>
        onRedis(port, async (redis) => {
          await redis.replicaof('127.0.0.1', nobody);
          await pause(1_500);
          await redis.replicaof('NO', 'ONE');
        }),
    },
  ];
  return { url: `redis://127.0.0.1:${port}`, faults, stop: () => server.stop() };
}

/** A Redis Cluster with three nodes. */
async function startFaultyCluster(folder: string): Promise<FaultyRedis> {
  const servers = await startClusterNodes(3, folder);
  const { reshard, close } = await joinRedisCluster(servers);
  const faults: Fault[] = [
    { name: 'resharding', run: reshard },
    { name: 'one of three frozen', run: () => freeze(servers[1], 2_500) },
  ];
  return {
    url: `redis+cluster://${servers.map(({ port }) => `127.0.0.1:${port}`).join(',')}`,
    faults,
    async stop() {
      close();
      await Promise.all(servers.map((server) => server.stop()));
    },
  };
}

/** A master and a replica that swap roles: the sentinel promotes the replica when the master dies. */
async function startFaultyPair(folder: string): Promise<FaultyRedis> {
  const servers = await startRedises(2, folder, ['--maxmemory', '64mb']);
  let [master, replica] = servers;
  const follow = (): Promise<unknown> =>
    onRedis(replica.port, (redis) => redis.replicaof('127.0.0.1', master.port));
  await follow();
  const sentinel = await startSentinel(folder, master.port);
  const failOver = async (): Promise<void> => {
    await master.kill();
    [master, replica] = [replica, master];
    await until(async () => (await onRedis(master.port, (redis) => redis.role())).includes('master'));
    await replica.start();
    await follow();
  };
  return {
    url: `redis+sentinel://127.0.0.1:${sentinel.port}/main`,
    faults: [{ name: 'failed over', run: failOver }],
    stop: () => Promise.all([sentinel, ...servers].map((server) => server.stop())),
  };
}

export const FAULTY = { server: startFaultyServer, sentinel: startFaultyPair, cluster: startFaultyCluster };

async function freeze(server: RedisServer, ms: number): Promise<void> {
  server.pause();
  await pause(ms);
  server.resume();
}
