/**
 * redlock in `npm run bench:waiters`. Its clients poll, by default every 200 ms with up to 200 ms of jitter.
 * It uses a single Redis that syncs to disk before it responds. With three or five, each hand-off would take
 * longer.
 */
import { Redis } from 'ioredis';
import Redlock from 'redlock';
import type { RedisServer } from '../../../src/cli/dev/servers/redis.ts';
import { startDurableRedis } from '../../../harness/servers/redis.ts';
import { hold, type LockService, type Turn } from './turns.ts';

const NAME = 'the-one-lock';
const TTL_MS = 30_000;

export class RedlockService implements LockService {
  readonly name = 'redlock, polling';
  readonly durability = 'yes (appendfsync always)';
  private readonly server: RedisServer;
  private readonly redis: Redis;

  private constructor(server: RedisServer) {
    this.server = server;
    this.redis = new Redis({ port: server.port, host: '127.0.0.1' });
  }

  static async start(folder: string): Promise<RedlockService> {
    return new RedlockService(await startDurableRedis(folder, 'always'));
  }

  async run(clients: number, holdMs: number): Promise<readonly Turn[]> {
    const locks = new Redlock([this.redis], { retryCount: -1, automaticExtensionThreshold: 0 });
    locks.on('error', () => {});
    const first = await locks.acquire([NAME], TTL_MS);
    const turns = Array.from({ length: clients }, async (_, i): Promise<Turn> => {
      const lock = await locks.acquire([NAME], TTL_MS);
      const grantedAt = performance.now();
      await hold(holdMs);
      const releasedAt = performance.now();
      await lock.release();
      return { position: i + 1, grantedAt, releasedAt };
    });
    await first.release();
    return Promise.all(turns);
  }

  async stop(): Promise<void> {
    this.redis.disconnect();
    await this.server.stop();
  }
}
