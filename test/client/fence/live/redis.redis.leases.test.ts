/** A holder that lost its lock writes late to a real Redis. */
import { Redis } from 'ioredis';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import type { RedisServer } from '../../../../src/cli/dev/servers/redis.ts';
import { fencedCommand, RedisTokens } from '../../../../src/client/fence/index.ts';
import { temporaryFolder } from '../../../../harness/servers/holdfast.ts';
import { redisMissing } from '../../../servers/missing/redis.ts';
import { startRedis } from '../../../../harness/servers/redis.ts';
import { NEW_TOKEN, printed, raceDeposits, runPrinted, STALE } from '../deposits.ts';

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let server: RedisServer | undefined;
let redis: Redis;

beforeAll(async () => {
  folder = await temporaryFolder();
  if (redisMissing) return;
  server = await startRedis(folder.path);
  redis = new Redis({ port: server.port, host: '127.0.0.1', protocol: 2 });
});

afterAll(async () => {
  redis?.disconnect();
  await server?.stop();
  await folder.remove();
});

beforeEach(async ({ skip }) => {
  skip(server === undefined, 'no Redis');
  await redis.flushall();
});

test('without the fence a late writer corrupts the data', async () => {
  await redis.set('account', 'new');
  await redis.set('account', 'late');
  expect(await redis.get('account')).toBe('late');
});

test('with the fence the late writer is rejected', async () => {
  const write = (token: number, name: string): Promise<unknown> =>
    fencedCommand(redis, 'fence:account', token, ['SET', 'account', name]);
  expect(await write(10, 'new')).toBe('OK');
  await expect(write(9, 'late')).rejects.toMatchObject({ code: 'stale_fencing_token', highestToken: 10 });
  expect(await redis.get('account')).toBe('new');
  expect(await write(10, 'same holder')).toBe('OK');
});

test('a write between the next holder’s read and write is rejected', async () => {
  await redis.set('account', 100);
  const late = await raceDeposits(async (token, change) => {
    const balance = Number(await fencedCommand(redis, 'fence:account', token, ['GET', 'account']));
    await fencedCommand(redis, 'fence:account', token, ['SET', 'account', await change(balance)]);
  });
  expect(late).toMatchObject(STALE);
  expect(await redis.mget('account', 'fence:account')).toEqual(['125', String(NEW_TOKEN)]);
});

test('the token and the data can’t share a key', async () => {
  await expect(fencedCommand(redis, 'account', 1, ['GET', 'account'])).rejects.toThrow('a key of its own');
  expect(await redis.dbsize()).toBe(0);
});

test('the reply is the command’s own reply', async () => {
  expect(await fencedCommand(redis, 'fence', 1, ['RPUSH', 'list', 'a', 'b'])).toBe(2);
  expect(await fencedCommand(redis, 'fence', 1, ['LPOP', 'nothing'])).toBeNull();
  await expect(fencedCommand(redis, 'fence', 1, ['INCR', 'list'])).rejects.toThrow('WRONGTYPE');
});

test('it stores tokens for the HTTP middleware without losing precision', async () => {
  const tokens = new RedisTokens(redis);
  expect(await tokens.raise('account', Number.MAX_SAFE_INTEGER)).toBe(Number.MAX_SAFE_INTEGER);
  expect(await tokens.raise('account', Number.MAX_SAFE_INTEGER - 1)).toBe(Number.MAX_SAFE_INTEGER);
  await expect(tokens.raise('account', 0)).rejects.toThrow(RangeError);
});

const numbers = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1);
const ITEMS = numbers(9_000);
const PAIRS = ITEMS.flatMap((i) => [i % 7, `m${i % 8_500}`]);
const FIELDS = ITEMS.flatMap((i) => [`f${i % 8_500}`, i]);

test.for<[name: string, values: (string | number)[], before: [string, ...(string | number)[]][]]>([
  ['SADD', numbers(7_997), []],
  ['SADD', numbers(7_998), []],
  ['sadd', numbers(100_000), [['SADD', 5]]],
  ['SREM', ITEMS, [['SADD', ...numbers(9_100)]]],
  ['RPUSH', numbers(12_000), [['RPUSH', 'first']]],
  ['LPUSH', ITEMS, []],
  ['RPUSHX', ITEMS, []],
  ['LPUSHX', ITEMS, [['RPUSH', 'first']]],
  ['HSET', FIELDS, []],
  ['HMSET', FIELDS, []],
  ['HDEL', ITEMS, [['HSET', 1, 'a', 8_999, 'b', 'other', 'c']]],
  ['ZADD', PAIRS, []],
  ['ZADD', ['GT', 'ch', '-inf', 'least', ...PAIRS], [['ZADD', 3, 'm8000']]],
  ['ZREM', ITEMS, [['ZADD', 1, 1, 2, 8_999, 3, 'other']]],
  ['GEOADD', ['NX', ...ITEMS.flatMap((i) => [i / 100, i / 200, `m${i}`])], []],
  ['PFADD', ITEMS, []],
  [
    'XDEL',
    ITEMS,
    [
      ['XADD', 8_999, 'a', 1],
      ['XADD', 9_500, 'a', 1],
    ],
  ],
])('a long %s (%#) has the same reply and effect as without the fence', async ([name, values, before]) => {
  for (const key of ['plain', 'fenced'])
    for (const [command, ...rest] of before) await redis.call(command, [key, ...rest]);
  const reply = await redis.call(name, ['plain', ...values]);
  expect(await fencedCommand(redis, 'fence', 2, [name, 'fenced', ...values])).toEqual(reply);
  await expect(fencedCommand(redis, 'fence', 1, [name, 'fenced', ...values])).rejects.toThrow('is stale');
  expect(await contentOf('fenced')).toEqual(await contentOf('plain'));
});

async function contentOf(key: string): Promise<unknown> {
  const readers: Record<string, () => Promise<unknown>> = {
    none: async () => null,
    set: async () => (await redis.smembers(key)).sort().join(),
    list: () => redis.lrange(key, 0, -1),
    hash: () => redis.hgetall(key),
    zset: () => redis.call('ZRANGE', key, 0, -1, 'WITHSCORES'),
    string: () => redis.pfcount(key),
    stream: () => redis.xrange(key, '-', '+'),
  };
  return readers[await redis.type(key)]();
}

test.for<[string, (string | number)[], RegExp]>([
  ['XADD', ['*', ...FIELDS], /XADD can have at most 7997 values, not 18001/],
  ['SADD', numbers(100_001), /at most 100000 values/],
  ['HSET', [...FIELDS, 'odd'], /groups of 2/],
  ['ZADD', [...PAIRS, 'high', 'last'], /"high"/],
])('a long %s that cannot be written completely writes nothing', async ([name, values, message]) => {
  await expect(fencedCommand(redis, 'fence', 1, [name, 'key', ...values])).rejects.toThrow(message);
  expect(await redis.dbsize()).toBe(0);
});

test('the error for a string token says that it is a string', async () => {
  const writing = fencedCommand(redis, 'fence', '7' as unknown as number, ['SET', 'key', 1]);
  await expect(writing).rejects.toThrow('not the string "7"');
});

test('neighbouring tokens of 16 digits, as after a restore, are told apart', async () => {
  const highestToken = 1_798_441_234_567_891;
  const write = (token: number) => fencedCommand(redis, 'fence:account', token, ['SET', 'account', token]);
  await write(highestToken - 1);
  await write(highestToken);
  await expect(write(highestToken - 1)).rejects.toMatchObject({ highestToken });
});

test.for([
  [undefined, '25'],
  ['9007199254740993', '9007199254741018'],
])("the guide's deposit on %s is exact", async ([before, after]) => {
  if (before !== undefined) await redis.set('account-7', before);
  await runPrinted(printed('Redis')[0], { redis, lock: { fencingToken: NEW_TOKEN } });
  expect(await redis.get('account-7')).toBe(after);
});
