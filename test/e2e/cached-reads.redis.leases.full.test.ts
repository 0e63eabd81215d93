/** Cached reads over two processes and a real Redis, as clients see them. */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import { localTls } from '../../src/cli/dev/local-authority.ts';
import type { RedisServer } from '../../src/cli/dev/servers/redis.ts';
import { etcdMissing } from '../servers/missing/etcd.ts';
import { PROVISION_MS, startTestShards, type EtcdCluster } from '../../harness/servers/etcd.ts';
import { startHoldfast, temporaryFolder } from '../../harness/servers/holdfast.ts';
import { Processes } from '../../harness/servers/processes.ts';
import { redisMissing } from '../servers/missing/redis.ts';
import { onRedis, startRedis } from '../../harness/servers/redis.ts';
import { HttpClient, lockPath, type HttpResponse } from './http.ts';
import { JsonSocket } from '../../harness/sockets.ts';
import { until } from '../../harness/patience.ts';

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let shards: EtcdCluster[] = [];
let redis: RedisServer;
let processes: Processes;
let https: HttpClient[] = [];

const cached = (http: HttpClient, name: string): Promise<HttpResponse> =>
  http.call('GET', `${lockPath(name)}?consistency=cached`);

async function metric(http: HttpClient, name: string): Promise<number> {
  const text = String((await http.call('GET', '/metrics')).body);
  const line = text.split('\n').find((one) => one.startsWith(`${name} `));
  return Number(line?.slice(name.length + 1));
}

describe.skipIf(etcdMissing || redisMissing)('two processes with one Redis', () => {
  beforeAll(async () => {
    folder = await temporaryFolder();
    [redis, shards] = await Promise.all([startRedis(folder.path), startTestShards([1])]);
    processes = await Processes.start({
      count: 2,
      etcd: shards.map((shard) => shard.endpoints),
      folder: folder.path,
      args: ['--redis', `redis://127.0.0.1:${redis.port}`, '--cache-check', '1'],
    });
    https = processes.places.map((place) => new HttpClient(place.url));
    await until(() => {
      for (const { server } of processes.places) expect(server.output).toContain('cached reads are kept');
    });
  }, PROVISION_MS);

  afterAll(async () => {
    await processes?.kill();
    await redis?.stop();
    await Promise.all(shards.map((shard) => shard.stop()));
    await folder.remove();
  });

  test('a second read comes from the cache, with its age and the times that are left', async () => {
    const [http] = https;
    // An entry may be too old by the second read, so continue until ten reads have come from the cache.
    for (let i = 0, fromCache = 0; fromCache < 10; i++) {
      expect(i, 'reads do not come from the cache').toBeLessThan(200);
      const name = `read-${i}`;
      await http.acquire(name, { owner: 'me', ttlMs: 20_000, metadata: { of: i } });
      const strong = (await http.get(name)).body;
      expect(strong).toMatchObject({ held: true, source: 'shard', ageMs: 0 });
      await cached(http, name);
      const { body } = await cached(http, name);
      if (body.source === 'cache') fromCache++;
      expect(body).toMatchObject({
        ...strong,
        source: expect.any(String),
        ageMs: expect.any(Number),
        revision: expect.any(Number),
        holders: [{ ...strong.holders[0], expiresInMs: expect.any(Number) }],
      });
      expect(body.ageMs).toBeLessThanOrEqual(900);
      expect(body.holders[0].expiresInMs).toBeLessThanOrEqual(strong.holders[0].expiresInMs);
    }
  });

  test('a gateway serves reads from the cache, and sees a release', async () => {
    const args = ['--role', 'gateway', '--redis', `redis://127.0.0.1:${redis.port}`];
    const gateway = await startHoldfast({ folder: folder.path, etcd: [shards[0].endpoints], args });
    onTestFinished(() => gateway.kill());
    const http = new HttpClient(gateway.url);
    const { lockToken } = (await http.acquire('by-gateway', { ttlMs: 600_000 })).body;
    const isCachedAs = (held: boolean) => async () =>
      expect((await cached(http, 'by-gateway')).body).toMatchObject({ held, source: 'cache' });
    await until(isCachedAs(true));
    await http.release('by-gateway', lockToken);
    await until(isCachedAs(false));
  });

  test('a release is seen by all processes long before the entry is too old', async () => {
    // Only a round that ends before its entries expire proves invalidation, so other rounds are not counted.
    for (let i = 0, proofs = 0; proofs < 12; i++) {
      expect(i, 'entries are not invalidated').toBeLessThan(100);
      const name = `released-${i}`;
      const { lockToken } = (await https[0].acquire(name)).body;
      const readAt = performance.now();
      for (const http of [...https, ...https]) expect((await cached(http, name)).body.held).toBe(true);
      await https[1].release(name, lockToken);
      await until(
        async () => {
          for (const http of https) expect((await cached(http, name)).body.held).toBe(false);
        },
        { interval: 5 },
      );
      if (performance.now() - readAt < 600) proofs++;
    }
  });

  test('WebSockets have them too', async () => {
    const { body } = await https[0].acquire('by-socket', { owner: 'me' });
    const socket = await JsonSocket.open(processes.places[1].wsUrl);
    const get = { op: 'get', name: 'by-socket', consistency: 'cached' };
    const { fencingToken } = body;
    await until(async () =>
      expect(await socket.ask(get)).toMatchObject({
        status: 200,
        source: 'cache',
        holders: [{ owner: 'me', fencingToken }],
      }),
    );
    socket.socket.close();
  });

  test('a frozen Redis delays nothing but the first reads', async () => {
    const [http] = https;
    redis.pause();
    // Redis stays frozen until all of these requests have responses, so none of them can have waited for it.
    for (let i = 0; i < 40; i++) {
      const name = `frozen-${i}`;
      const { status, body } = await http.acquire(name);
      expect(status).toBe(201);
      expect((await cached(http, name)).body.held).toBe(true);
      expect((await http.release(name, body.lockToken)).status).toBe(204);
    }
    await until(async () => expect(await metric(http, 'holdfast_cache_up')).toBe(0));
    redis.resume();
    await until(async () => expect(await metric(http, 'holdfast_cache_up')).toBe(1));
  });

  test("every cached response was compared with the owner's", async () => {
    const counts = { same: 0, newer: 0, different: 0, old: 0 };
    for (const http of https) {
      for (const result of Object.keys(counts) as (keyof typeof counts)[])
        counts[result] += await metric(http, `holdfast_cache_checks_total{result="${result}"}`);
    }
    expect(counts).toMatchObject({ different: 0, old: 0 });
    expect(counts.same).toBeGreaterThan(50);
  });

  test('only names that somebody reads are in Redis', async () => {
    await onRedis(redis.port, async (client) => {
      await https[0].acquire('never-read');
      const keys = await client.keys('*');
      expect(keys.filter((key) => key.includes('never-read'))).toEqual([]);
    });
  });
});

test.skipIf(redisMissing)('one process with a Redis that requires TLS and a password', async () => {
  const own = await temporaryFolder();
  const { ca, cert, key } = await localTls(join(own.path, 'tls'), Date.now());
  const [port] = await freePorts(1);
  const files = ['--tls-cert-file', cert, '--tls-key-file', key, '--tls-ca-cert-file', ca];
  const flags = ['--tls-port', String(port), '--tls-auth-clients', 'no', '--requirepass', 'geheim'];
  const server = await startRedis(own.path, [...flags, ...files]);
  const holdfast = await startHoldfast({
    folder: own.path,
    env: { HOLDFAST_REDIS: `rediss://:geheim@localhost:${port}`, NODE_EXTRA_CA_CERTS: ca },
  });
  try {
    await until(() => expect(holdfast.output).toContain('cached reads are kept in Redis'));
    expect(holdfast.output).not.toContain('geheim');
  } finally {
    await holdfast.kill();
    await server.stop();
    await own.remove();
  }
});
