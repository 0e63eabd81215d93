/** Writes that reach Redis long after their state was current must never be served. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { RedisReadCache } from '../../../../src/api/cache/read-cache.ts';
import { connectRedis, type RedisLink } from '../../../../src/api/cache/redis-link.ts';
import type { RedisServer } from '../../../../src/cli/dev/servers/redis.ts';
import { systemClock } from '../../../../src/platform/clock.ts';
import { parseRedisUrl } from '../../../../src/platform/config/urls/redis-url.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { Kind, KindFlag, Op } from '../../../../src/platform/op.ts';
import { readAge } from '../../../../src/protocol/binary/aged-response.ts';
import {
  OpResponse,
  ResponseBytes,
  readResponse,
  Section,
  writeResponse,
} from '../../../../src/protocol/binary/response.ts';
import { pause } from '../../../../harness/servers/holdfast.ts';
import { redisMissing } from '../../../servers/missing/redis.ts';
import { startRedis } from '../../../../harness/servers/redis.ts';
import { until } from '../../../../harness/patience.ts';
import { useFolder } from '../../../folder.ts';

/** The time limits of the cache and the pauses below are multiplied by this, for slow machines. */
const SCALE = 5;
const TIMES = {
  cachedAgeMsMax: LIMITS.cachedAgeMsMax * SCALE,
  cacheRenewMs: LIMITS.cacheRenewMs * SCALE,
  cacheCallMsMax: LIMITS.cacheCallMsMax * SCALE,
};

const CACHE = 1;
const CLIENT = 2;

describe.skipIf(redisMissing)('a state that reaches Redis late', () => {
  const folder = useFolder();
  let server: RedisServer;
  let link: RedisLink;
  let cache: RedisReadCache;
  /** Ids of the reads that were sent to the owner. */
  const asked: number[] = [];
  /** The age of each response to a client. */
  const responses: (number | undefined)[] = [];

  beforeAll(async () => {
    server = await startRedis(folder);
    link = connectRedis(parseRedisUrl(`redis://127.0.0.1:${server.port}`)!, TIMES.cachedAgeMsMax);
    cache = new RedisReadCache({
      link,
      cluster: 'test',
      clock: systemClock,
      times: TIMES,
      askOwner: ({ id }) => asked.push(id),
      deliver: (_connection, source, at, end) => {
        const response = new OpResponse();
        for (let next = at; next < end;) {
          next = readResponse(source, next, response);
          responses.push(readAge(response));
        }
      },
      reject: () => {},
      checker: undefined,
      log: { info: () => {}, warn: () => {}, error: () => {} },
    });
    cache.connection = CACHE;
    await until(() => expect(cache.isUp).toBe(true));
  });

  beforeEach(() => {
    asked.length = 0;
    responses.length = 0;
  });

  afterAll(async () => {
    cache?.shutDown();
    server?.resume();
    await server?.stop();
  });

  function read(name: string): void {
    const op = new Op();
    op.kind = Kind.get;
    op.flags = KindFlag.cached.bit;
    op.bytes = Buffer.from(name);
    op.keyLength = op.bytes.length;
    op.connection = CLIENT;
    expect(cache.take(op)).toBe(true);
  }

  function ownerResponses(id: number): void {
    const response = new OpResponse();
    response.id = id;
    response.status = 200;
    response.sections = Section.state;
    response.revision = 7;
    const out = new ResponseBytes();
    writeResponse(out, response);
    cache.responses(out, 0, out.length);
  }

  test('is served while it is fresh', async () => {
    read('new');
    await until(() => expect(asked).toHaveLength(1));
    ownerResponses(asked[0]);
    read('new');
    await until(() => expect(responses).toEqual([undefined, expect.any(Number)]));
  });

  test('is refreshed once when it is read close to expiry, so that it never expires', async () => {
    read('popular');
    await until(() => expect(asked).toHaveLength(1));
    ownerResponses(asked[0]);
    await pause(600 * SCALE);
    read('popular');
    read('popular');
    await until(() => expect(asked).toHaveLength(2));
    ownerResponses(asked[1]);
    await pause(600 * SCALE);
    read('popular');
    // The owner's second response was a background refresh. Clients got one response from the owner and three
    // from Redis.
    await until(() => expect(responses).toHaveLength(4));
    expect(responses[0]).toBe(undefined);
    expect(Math.max(...responses.slice(1).map(Number))).toBeLessThan(900 * SCALE);
    expect(asked).toHaveLength(3);
  });

  test('because this process stalled between the response and its write', async () => {
    read('stood-still');
    await until(() => expect(asked).toHaveLength(1));
    await pause(1_000 * SCALE);
    ownerResponses(asked[0]);
    read('stood-still');
    await until(() => expect(asked).toHaveLength(2));
    expect(responses).toEqual([undefined]);
  });

  test('because Redis stalled', async () => {
    read('frozen');
    await until(() => expect(asked).toHaveLength(1));
    server.pause();
    ownerResponses(asked[0]);
    await pause(1_000 * SCALE);
    server.resume();
    await until(() => expect(cache.isUp).toBe(true));
    read('frozen');
    await until(() => expect(asked).toHaveLength(2));
    expect(responses).toEqual([undefined]);
  });

  test('and a reply from Redis that was in transit for too long', async () => {
    const readAt = performance.now();
    read('slow-reply');
    await until(() => expect(asked).toHaveLength(1));
    ownerResponses(asked[0]);
    await pause(readAt + 850 * SCALE - performance.now());
    server.pause();
    read('slow-reply');
    await pause(10);
    // Redis replies now, while this process can't read it.
    server.resume();
    const endAt = performance.now() + 80 * SCALE;
    while (performance.now() < endAt);
    await until(() => expect(asked).toHaveLength(2));
    expect(responses).toEqual([undefined]);
  });
});
