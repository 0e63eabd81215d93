/** The scripts on a real Redis: entries never get older, in whatever order writes arrive. */
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ENTRY_HEAD_BYTES, entryOf, sinceOf } from '../../../../src/api/cache/entries.ts';
import { connectRedis, type RedisLink } from '../../../../src/api/cache/redis-link.ts';
import type { RedisServer } from '../../../../src/cli/dev/servers/redis.ts';
import { parseRedisUrl } from '../../../../src/platform/config/urls/redis-url.ts';
import { redisMissing } from '../../../servers/missing/redis.ts';
import { onRedis, startRedis } from '../../../../harness/servers/redis.ts';
import { until } from '../../../../harness/patience.ts';
import { useFolder } from '../../../folder.ts';

/** Longer than a test may take, so that no pause lets an entry expire. */
const LIFETIME_MS = 3_600_000;

interface Write {
  readonly revision: number;
  /** 0 stands for a change that an owner reports. */
  readonly since: number;
}

describe.skipIf(redisMissing)('entries in Redis', () => {
  const folder = useFolder();
  let server: RedisServer;
  let link: RedisLink;
  let keys = 0;

  beforeAll(async () => {
    server = await startRedis(folder, ['--requirepass', 'p@ss/word']);
    const url = `redis://:${encodeURIComponent('p@ss/word')}@127.0.0.1:${server.port}`;
    link = connectRedis(parseRedisUrl(url)!, LIFETIME_MS);
    await until(async () => (await link.probe('probe').catch(() => '')) === 'OK');
  });

  afterAll(async () => {
    link?.close();
    await server?.stop();
  });

  function write(key: string, { revision, since }: Write): Promise<unknown> {
    const state = Buffer.from(`state ${revision}`);
    return link.write([key], [entryOf(revision, since, state, 0, state.length)]);
  }

  async function read(key: string): Promise<Write & { state: string }> {
    const [entry] = await link.read([key]);
    const revision = Number(entry!.toString('latin1', 0, 16));
    return { revision, since: sinceOf(entry!), state: entry!.toString('latin1', ENTRY_HEAD_BYTES) };
  }

  test('reordered and duplicated writes never bring back an older state, or make a state look newer', async () => {
    const since = fc.oneof(fc.constant(0), fc.integer({ min: 1, max: 9 }));
    const writes = fc.array(fc.record({ revision: fc.integer({ min: 1, max: 12 }), since }), {
      minLength: 1,
      maxLength: 12,
    });
    await fc.assert(
      fc.property(writes, async (all) => {
        const key = `order-${keys++}`;
        let before: Write = { revision: 0, since: 0 };
        for (const [i, one] of all.entries()) {
          await write(key, one);
          const now = await read(key);
          expect(now.revision).toBeGreaterThanOrEqual(before.revision);
          expect(now.since).toBeGreaterThanOrEqual(before.since);
          expect(now.state).toBe(`state ${now.revision}`);
          // A state may inherit the `since` of an older state, but never that of a newer one.
          const older = all.slice(0, i + 1).filter(({ revision }) => revision <= now.revision);
          expect(now.since).toBeLessThanOrEqual(Math.max(...older.map((write) => write.since)));
          before = now;
        }
        expect(before.revision).toBe(Math.max(...all.map(({ revision }) => revision)));
      }),
      { numRuns: 150 },
    );
  });

  test('expire on their own', async () => {
    const key = 'ends';
    await write(key, { revision: 1, since: 1 });
    const leftMs = await onRedis(server.port, (redis) => redis.pttl(key), 'p@ss/word');
    expect(leftMs).toBeGreaterThan(LIFETIME_MS / 2);
    expect(leftMs).toBeLessThanOrEqual(LIFETIME_MS);
  });

  test('a call with a wrong password fails, and the reason has no password', async () => {
    const wrong = connectRedis(parseRedisUrl(`redis://:secret@127.0.0.1:${server.port}`)!);
    await until(async () =>
      expect(await wrong.probe('probe').catch((error: Error) => wrong.reasonOf(error))).toMatch(
        /WRONGPASS|NOAUTH/,
      ),
    );
    expect(await wrong.probe('p').catch((error: Error) => wrong.reasonOf(error))).not.toContain('secret');
    wrong.close();
  });
});
