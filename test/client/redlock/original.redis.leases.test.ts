/** The scenarios that holdfast/redlock passes, with the package redlock on a real Redis. */
import { createRequire } from 'node:module';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe } from 'vitest';
import type { RedisServer } from '../../../src/cli/dev/servers/redis.ts';
import { temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { redisMissing } from '../../servers/missing/redis.ts';
import { startRedis } from '../../../harness/servers/redis.ts';
import { describeScenarios } from './scenarios.ts';

// The package does not export its types.
const original = createRequire(import.meta.url)('redlock');

describe.skipIf(redisMissing)('on Redis', () => {
  let folder: Awaited<ReturnType<typeof temporaryFolder>>;
  let server: RedisServer;
  const connections: Redis[] = [];

  function connect(): Redis {
    connections.push(new Redis({ port: server.port, host: '127.0.0.1', protocol: 2 }));
    return connections.at(-1)!;
  }

  beforeAll(async () => {
    folder = await temporaryFolder();
    server = await startRedis(folder.path);
  });

  afterAll(async () => {
    for (const connection of connections) connection.disconnect();
    await server?.stop();
    await folder?.remove();
  });

  describeScenarios('redlock', {
    module: original,
    create: (settings) => new original.default([connect()], settings),
    takeAway: (resource) => connect().del(resource),
  });
});
