/** Cached reads during various Redis failures. All tests run concurrently. */
import { afterAll, describe, expect, test as base } from 'vitest';
import type { RedisServer } from '../../../../src/cli/dev/servers/redis.ts';
import { pause } from '../../../../harness/servers/holdfast.ts';
import { redisMissing } from '../../../servers/missing/redis.ts';
import {
  onRedis,
  joinRedisCluster,
  startClusterNodes,
  startRedises,
  startSentinel,
} from '../../../../harness/servers/redis.ts';
import { World } from './world.ts';
import { until } from '../../../../harness/patience.ts';
import { useFolder } from '../../../folder.ts';

const test = base.concurrent;
const folder = useFolder();
const servers: RedisServer[] = [];

afterAll(() => Promise.all(servers.map((server) => server.stop())));

async function start(count: number, settings: readonly string[] = []): Promise<RedisServer[]> {
  const started = await startRedises(count, folder, settings);
  servers.push(...started);
  return started;
}

const urlOf = ({ port }: RedisServer): string => `redis://127.0.0.1:${port}`;

/** Waits until reads are served from Redis. */
async function hits(world: World): Promise<void> {
  const before = world.reader.hits;
  await until(() => expect(world.reader.hits).toBeGreaterThan(before + 200), {
    timeout: 40_000,
    interval: 20,
  });
}

/** Waits until Redis is marked as down, and checks that reads are still served. */
async function isDown(world: World): Promise<void> {
  await until(() => expect(world.reader.isUp).toBe(false), { timeout: 40_000, interval: 5 });
  const before = world.responded;
  await until(() => expect(world.responded).toBeGreaterThan(before + 500), { timeout: 40_000 });
}

/** Runs `fault` while cached reads continue, and checks all responses. */
async function during(url: string, fault: (world: World) => Promise<void>): Promise<void> {
  const world = new World(url);
  try {
    await hits(world);
    await fault(world);
    await hits(world);
  } finally {
    await world.stop();
  }
  expect(world.responded).toBe(world.asked);
  expect(world.staleness.tooOld, `the oldest response was ${world.staleness.maxMs} ms old`).toBe(0);
}

describe.skipIf(redisMissing)('cached reads while Redis is', () => {
  test('stopped, and started again', async () => {
    const [server] = await start(1);
    await during(urlOf(server), async (world) => {
      await server.kill();
      await isDown(world);
      await server.start();
    });
  });

  test('frozen: the writes that it had received are too old when it resumes', async () => {
    const [server] = await start(1);
    await during(urlOf(server), async (world) => {
      for (const ms of [300, 1_200, 2_500]) {
        server.pause();
        await isDown(world);
        await pause(ms);
        server.resume();
        await hits(world);
      }
    });
  });

  test('flushed, including its scripts', async () => {
    const [server] = await start(1);
    await during(urlOf(server), async () => {
      await onRedis(server.port, async (redis) => {
        for (let i = 0; i < 20; i++) {
          await redis.flushall();
          await redis.script('FLUSH');
          await pause(20);
        }
      });
    });
  });

  test('full, without eviction', async () => {
    const [server] = await start(1, ['--maxmemory', '4mb', '--maxmemory-policy', 'noeviction']);
    await during(urlOf(server), async (world) => {
      await onRedis(server.port, async (redis) => {
        for (let i = 0; i < 40; i++) await redis.set(`other-${i}`, 'x'.repeat(50_000));
        await redis.config('SET', 'maxmemory', '2mb');
        await isDown(world);
        await redis.flushall();
      });
    });
  });

  test('full, and evicting old entries', async () => {
    const [server] = await start(1, ['--maxmemory', '4mb', '--maxmemory-policy', 'allkeys-lru']);
    await during(urlOf(server), async (world) => {
      await onRedis(server.port, async (redis) => {
        for (let i = 0; i < 500; i++) await redis.set(`other-${i}`, 'x'.repeat(50_000));
      });
      await hits(world);
      expect(world.log.join()).not.toContain('OOM');
    });
  });

  test('demoted to a read-only replica', async () => {
    const [server, other] = await start(2);
    await during(urlOf(server), async (world) => {
      await onRedis(server.port, (redis) => redis.replicaof('127.0.0.1', other.port));
      await isDown(world);
      await onRedis(server.port, (redis) => redis.replicaof('NO', 'ONE'));
    });
  });

  test('failed over by its sentinel', async () => {
    const [master, replica] = await start(2);
    await onRedis(replica.port, (redis) => redis.replicaof('127.0.0.1', master.port));
    // A sentinel asks the master for its replicas when it starts, and then only every 10 s.
    await until(async () =>
      expect(await onRedis(master.port, (redis) => redis.info('replication'))).toContain(
        'connected_slaves:1',
      ),
    );
    const sentinel = await startSentinel(folder, master.port);
    servers.push(sentinel);
    await during(`redis+sentinel://127.0.0.1:${sentinel.port}/main`, async (world) => {
      await master.kill();
      await isDown(world);
    });
    expect(await onRedis(replica.port, (redis) => redis.role())).toContain('master');
  });

  test('a cluster of three that migrates keys and loses a server', async () => {
    const cluster = await startClusterNodes(3, folder, ['--cluster-require-full-coverage', 'no']);
    servers.push(...cluster);
    const { reshard, close } = await joinRedisCluster(cluster);
    const url = `redis+cluster://${cluster.map(({ port }) => `127.0.0.1:${port}`).join(',')}`;
    await during(url, async (world) => {
      const before = world.reader.hits;
      await reshard();
      expect(world.reader.hits).toBeGreaterThan(before);
      cluster[2].pause();
      await isDown(world);
      await hits(world);
      cluster[2].resume();
      await until(() => expect(world.reader.isUp).toBe(true), { timeout: 40_000 });
    }).finally(close);
  });
});
