/** The npm package redlock over ioredis, on one Redis. */
import { Redis } from 'ioredis';
import Redlock, { type Lock } from 'redlock';
import type { LockClient, Alternative, Shape } from '../alternative.ts';
import { startOneRedis, type RedisTarget } from './redis.ts';

const TTL_MS = 30_000;

export const REDLOCK: Alternative = {
  key: 'redlock-always',
  name: 'redlock, one Redis, always',
  client: import.meta.url,
  locksPerBlock: 1,
  concurrencies: [8, 64, 256, 1_024],
  target: 20,
  start: startOneRedis,
};

export async function connect(target: unknown, shape: Shape): Promise<LockClient> {
  const redis = new Redis({ port: (target as RedisTarget).port, host: '127.0.0.1' });
  const locks = new Redlock([redis], { retryCount: 0, automaticExtensionThreshold: 0 });
  locks.on('error', () => {});
  const held = new Map<number, Lock>();
  return {
    async acquire(block) {
      held.set(block, await locks.acquire([shape.nameOf(block)], TTL_MS));
    },
    async release(block) {
      await held.get(block)!.release();
      held.delete(block);
    },
    async close() {
      redis.disconnect();
    },
  };
}
