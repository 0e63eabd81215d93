/** Real Redis servers for tests: single ones, a master with a replica, and a cluster. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import { provideProgram } from '../../src/cli/dev/programs/table.ts';
import { RedisServer } from '../../src/cli/dev/servers/redis.ts';
import { until } from '../patience.ts';

/** @param settings arguments such as `--maxmemory`, `2mb` */
export async function startRedis(folder: string, settings: readonly string[] = []): Promise<RedisServer> {
  const [server] = await startRedises(1, folder, settings);
  return server;
}

/** This Redis syncs to disk before it responds. */
export async function startDurableRedis(folder: string, env?: NodeJS.ProcessEnv): Promise<RedisServer> {
  const settings = ['--appendonly', 'yes', '--appendfsync', 'always'];
  const [server] = await startOn(await freePorts(1), folder, () => settings, env);
  return server;
}

export async function startRedises(
  count: number,
  folder: string,
  settings: readonly string[] = [],
): Promise<RedisServer[]> {
  return startOn(await freePorts(count), folder, () => settings);
}

/**
 * Starts servers for `joinRedisCluster`. Each gets a free port for the cluster bus, because the default may
 * be in use.
 */
export async function startClusterNodes(
  count: number,
  folder: string,
  settings: readonly string[] = [],
): Promise<RedisServer[]> {
  const ports = await freePorts(2 * count);
  const cluster = ['--cluster-enabled', 'yes', '--cluster-node-timeout', '1000', ...settings];
  return startOn(ports.slice(0, count), folder, (i) => [...cluster, '--cluster-port', `${ports[count + i]}`]);
}

async function startOn(
  ports: readonly number[],
  folder: string,
  settingsOf: (index: number) => readonly string[],
  env?: NodeJS.ProcessEnv,
): Promise<RedisServer[]> {
  const binary = await provideProgram('redis');
  const servers = ports.map(
    (port, i) => new RedisServer(binary, join(folder, `redis-${port}`), port, settingsOf(i), env),
  );
  await Promise.all(servers.map((server) => server.start()));
  return servers;
}

/** Runs commands on the server, as an operator would. */
export async function onRedis<Result>(
  port: number,
  work: (redis: Redis) => Promise<Result>,
  password = '',
): Promise<Result> {
  const redis = new Redis({ port, host: '127.0.0.1', protocol: 2, ...(password !== '' && { password }) });
  redis.on('error', () => {});
  try {
    return await work(redis);
  } finally {
    redis.disconnect();
  }
}

/** Starts a sentinel that monitors the master under the name `main`, and fails over quickly. */
export async function startSentinel(folder: string, masterPort: number): Promise<RedisServer> {
  const config = join(folder, `sentinel-${masterPort}.conf`);
  const lines = [
    `sentinel monitor main 127.0.0.1 ${masterPort} 1`,
    'sentinel down-after-milliseconds main 500',
    'sentinel failover-timeout main 3000',
  ];
  writeFileSync(config, `${lines.join('\n')}\n`);
  const [server] = await startRedises(1, folder, [config, '--sentinel']);
  return server;
}

const CLUSTER_SLOTS = 16_384;

interface ClusterNode {
  readonly port: number;
  readonly id: string;
  call(...words: (string | number)[]): Promise<unknown>;
}

/** Joins empty servers into a Redis cluster. `reshard` moves every slot that has keys to another server. */
export async function joinRedisCluster(
  servers: readonly RedisServer[],
): Promise<{ reshard(): Promise<void>; close(): void }> {
  const clients = servers.map(({ port }) => new Redis({ port, host: '127.0.0.1', protocol: 2 }));
  for (const client of clients) client.on('error', () => {});
  const [, busPort] = await clients[0].config('GET', 'cluster-port');
  const nodes: ClusterNode[] = [];
  for (const [i, client] of clients.entries()) {
    const call = (...[name, ...words]: (string | number)[]): Promise<unknown> =>
      client.call(String(name), ...words);
    const share = (part: number): number => Math.floor((CLUSTER_SLOTS * part) / servers.length);
    await call('CLUSTER', 'SET-CONFIG-EPOCH', i + 1);
    await call('CLUSTER', 'ADDSLOTSRANGE', share(i), share(i + 1) - 1);
    if (i > 0) await call('CLUSTER', 'MEET', '127.0.0.1', servers[0].port, busPort);
    nodes.push({ port: servers[i].port, id: String(await call('CLUSTER', 'MYID')), call });
  }
  for (const { call } of nodes)
    await until(async () => String(await call('CLUSTER', 'INFO')).includes('cluster_state:ok'));
  const reshard = async (): Promise<void> => {
    const used = nodes.map(async ({ call }) => {
      const keys = (await call('KEYS', '*')) as string[];
      return new Set(await Promise.all(keys.map((key) => call('CLUSTER', 'KEYSLOT', key))));
    });
    for (const [i, slots] of (await Promise.all(used)).entries()) {
      const to = nodes[(i + 1) % nodes.length];
      for (const slot of slots) await moveSlot(slot as number, nodes[i], to, nodes);
    }
  };
  return { reshard, close: () => clients.forEach((client) => client.disconnect()) };
}

/** The steps of `redis-cli --cluster reshard`. Requests get MOVED, ASK and TRYAGAIN meanwhile. */
async function moveSlot(
  slot: number,
  from: ClusterNode,
  to: ClusterNode,
  nodes: readonly ClusterNode[],
): Promise<void> {
  await to.call('CLUSTER', 'SETSLOT', slot, 'IMPORTING', from.id);
  await from.call('CLUSTER', 'SETSLOT', slot, 'MIGRATING', to.id);
  for (;;) {
    const keys = (await from.call('CLUSTER', 'GETKEYSINSLOT', slot, 100)) as string[];
    if (keys.length === 0) break;
    await from.call('MIGRATE', '127.0.0.1', to.port, '', 0, 5_000, 'REPLACE', 'KEYS', ...keys);
  }
  for (const node of [to, from, ...nodes]) await node.call('CLUSTER', 'SETSLOT', slot, 'NODE', to.id);
}
