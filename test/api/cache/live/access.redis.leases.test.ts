/** Tests TLS in each topology, and users with few rights. */
import { writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import tls from 'node:tls';
import { afterAll, beforeAll, describe, it, type TestContext, vi } from 'vitest';
import { selfSigned } from '../../../../harness/servers/self-signed.ts';
import { connectRedis } from '../../../../src/api/cache/redis-link.ts';
import { freePorts } from '../../../../src/cli/dev/servers/ports.ts';
import type { RedisServer } from '../../../../src/cli/dev/servers/redis.ts';
import { parseRedisUrl } from '../../../../src/platform/config/urls/redis-url.ts';
import { redisMissing } from '../../../servers/missing/redis.ts';
import { joinRedisCluster, onRedis, startRedis } from '../../../../harness/servers/redis.ts';
import { World } from './world.ts';
import { until } from '../../../../harness/patience.ts';
import { useFolder } from '../../../folder.ts';

const PATIENT = { timeout: 40_000 };

const folder = useFolder();
const servers: RedisServer[] = [];
const trusted: string[] = [];

beforeAll(() => {
  // Replaces NODE_EXTRA_CA_CERTS, which Node reads only at startup.
  const { connect } = tls;
  const trusting = (options: tls.ConnectionOptions) => connect({ ...options, ca: trusted });
  vi.spyOn(tls, 'connect').mockImplementation(trusting as typeof connect);
  syncBuiltinESMExports();
});

afterAll(async () => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
  await Promise.all(servers.map((server) => server.stop()));
});

async function start(settings: readonly string[]): Promise<RedisServer> {
  const server = await startRedis(folder, settings);
  servers.push(server);
  return server;
}

/** Starts a server whose certificate has one host name and no address. Returns its port for TLS. */
async function startWithTls(topology: string, name: string, isTrusted = true): Promise<number> {
  const [port, other] = await freePorts(2);
  const made = await selfSigned(`redis ${port}`, { hosts: [name], isAuthority: true });
  if (isTrusted) trusted.push(made.cert);
  const pem = join(folder, `${port}.pem`);
  writeFileSync(pem, `${made.cert}\n${made.key}`);
  const files = ['--tls-cert-file', pem, '--tls-key-file', pem, '--tls-ca-cert-file', pem];
  const on = (tlsPort: number) => [...files, '--tls-auth-clients', 'no', '--tls-port', `${tlsPort}`];
  if (topology.startsWith('cluster')) {
    const cluster = ['--cluster-enabled', 'yes', '--tls-cluster', 'yes', '--cluster-port', `${other}`];
    const byName = [
      '--cluster-announce-hostname',
      'localhost',
      '--cluster-preferred-endpoint-type',
      'hostname',
    ];
    const announced = topology === 'cluster' ? ['--cluster-announce-ip', '127.0.0.1'] : byName;
    const node = await start([...on(port), ...cluster, ...announced]);
    (await joinRedisCluster([node])).close();
  } else if (topology === 'sentinel') {
    const config = join(folder, `${port}.conf`);
    writeFileSync(config, `sentinel monitor main 127.0.0.1 ${other} 1\n`);
    await start(on(other));
    await start([config, '--sentinel', ...on(port), '--tls-replication', 'yes']);
  } else await start(on(port));
  return port;
}

function use(url: string, { onTestFinished }: TestContext): World {
  const world = new World(url);
  onTestFinished(() => world.stop());
  return world;
}

const URLS: Readonly<Record<string, (port: number) => string>> = {
  server: (port) => `rediss://localhost:${port}`,
  cluster: (port) => `rediss+cluster://localhost:${port}`,
  'cluster of host names': (port) => `rediss+cluster://localhost:${port}`,
  sentinel: (port) => `rediss+sentinel://localhost:${port}/main`,
};

describe.skipIf(redisMissing).concurrent('a Redis', () => {
  for (const [topology, urlOf] of Object.entries(URLS)) {
    it(`${topology} is used with a certificate that has only a host name`, async (context) => {
      const world = use(urlOf(await startWithTls(topology, 'localhost')), context);
      await until(() => context.expect(world.reader.hits).toBeGreaterThan(0), PATIENT);
    });

    for (const [name, isTrusted, cause] of [
      ['other.test', true, /altnames/],
      ['localhost', false, /self.signed/],
    ] as const) {
      it(`${topology} is not used if its certificate fails with ${cause}`, async (context) => {
        const world = use(urlOf(await startWithTls(topology, name, isTrusted)), context);
        await until(() => context.expect(world.log.join('\n')).toMatch(cause), PATIENT);
        context.expect(world.log).not.toContain('cached reads are kept in Redis');
      });
    }
  }

  it('whose connections are closed during their handshakes raises no uncaught error', async () => {
    const url = URLS['server'](await startWithTls('server', 'localhost'));
    for (let turns = 0; turns < 20; turns++) {
      const link = connectRedis(parseRedisUrl(url)!);
      for (let i = 0; i < turns; i++) await nextTurn();
      link.close();
      await link.probe('key').catch(() => undefined);
    }
  });

  for (const denied of ['-@scripting', '-evalsha', '-time', '-getrange', '-mget']) {
    it(`whose user has ${denied} stays down, with one error, until that is granted`, async (context) => {
      const { expect } = context;
      const { port } = await start([
        '--user',
        'app',
        'on',
        '>secret',
        '~holdfast1:*',
        '+@all',
        '-info',
        denied,
      ]);
      const world = use(`redis://app:secret@127.0.0.1:${port}`, context);
      const rejections = async () => {
        const [entry = []] = (await onRedis(port, (redis) => redis.call('ACL', 'LOG'))) as unknown[][];
        return Number(entry[1] ?? 0);
      };
      await until(async () => (await rejections()) >= 8);
      // One line from each of the two caches.
      const errors = () => world.log.filter((line) => line.includes('must be allowed to run scripts'));
      await until(async () => expect(await errors()).toHaveLength(2), PATIENT);
      expect(world.log).not.toContain('cached reads are kept in Redis');
      await onRedis(port, (redis) => redis.call('ACL', 'SETUSER', 'app', `+${denied.slice(1)}`));
      await until(() => expect(world.reader.hits).toBeGreaterThan(0), PATIENT);
    });
  }
});
