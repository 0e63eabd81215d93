import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ConfigError } from '../../../src/platform/config/error.ts';
import { parseRedisUrl, type RedisAddress } from '../../../src/platform/config/urls/redis-url.ts';
import { readSettings } from '../../../src/platform/config/settings.ts';

const PLAIN: RedisAddress = {
  kind: 'server',
  hosts: [{ host: 'redis', port: 6_379 }],
  tls: false,
  username: '',
  password: '',
  database: 0,
  master: '',
};

test.each<[string, Partial<RedisAddress>]>([
  ['redis://redis', {}],
  ['redis://redis/', {}],
  ['rediss://redis:6380/3', { tls: true, hosts: [{ host: 'redis', port: 6_380 }], database: 3 }],
  ['redis://:p%40ss@redis', { password: 'p@ss' }],
  ['redis://me:p%3A%2F@[::1]:7', { username: 'me', password: 'p:/', hosts: [{ host: '::1', port: 7 }] }],
  ['redis://[::1]', { hosts: [{ host: '::1', port: 6_379 }] }],
  [
    'rediss+cluster://u:p@a:1,b:2',
    {
      kind: 'cluster',
      tls: true,
      username: 'u',
      password: 'p',
      hosts: [
        { host: 'a', port: 1 },
        { host: 'b', port: 2 },
      ],
    },
  ],
  [
    'redis+sentinel://a,b:2/main/1',
    {
      kind: 'sentinel',
      master: 'main',
      database: 1,
      hosts: [
        { host: 'a', port: 26_379 },
        { host: 'b', port: 2 },
      ],
    },
  ],
])('reads %s', (url, expected) => {
  expect(parseRedisUrl(url)).toEqual({ ...PLAIN, ...expected });
});

test.each([
  '',
  'redis',
  'redis:',
  'redis://',
  'http://redis',
  'redis://a:0',
  'redis://a:65536',
  'redis://a,b',
  'redis://a b',
  'redis://a/x',
  'redis://a/1/2',
  'redis://a?ssl=true',
  'redis://:%zz@a',
  'redis+cluster://a/1',
  'redis+sentinel://a',
  'redis+sentinel://a/',
  'redis+cluster://a,,b',
])('rejects %j', (url) => {
  expect(parseRedisUrl(url)).toBe(undefined);
});

test('preserves any user name and password', async () => {
  const text = fc.string({ unit: 'binary', maxLength: 20 });
  await fc.assert(
    fc.property(text, text, (username, password) => {
      const user = `${encodeURIComponent(username)}:${encodeURIComponent(password)}`;
      expect(parseRedisUrl(`redis://${user}@redis`)).toEqual({ ...PLAIN, username, password });
    }),
  );
});

test('the error for a wrong URL does not show its password', () => {
  for (const url of ['redis://me:secret@a/x', 'redis+claster://me:secret@a:1', 'redis://me:sec@ret@a']) {
    try {
      readSettings({ redis: url }, {});
      expect.unreachable();
    } catch (error) {
      expect(error).toBeInstanceOf(ConfigError);
      expect((error as Error).message).toMatch(/^--redis is "/);
      expect((error as Error).message).not.toMatch(/sec|ret@/);
    }
  }
});
