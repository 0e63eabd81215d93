/** `holdfast doctor` against a real Redis. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { RedisServer } from '../../../src/cli/dev/servers/redis.ts';
import { redisMissing } from '../../servers/missing/redis.ts';
import { onRedis, startRedis } from '../../../harness/servers/redis.ts';
import { doctor, matching } from './report.ts';
import { useFolder } from '../../folder.ts';

describe.skipIf(redisMissing)('holdfast doctor with Redis', () => {
  const folder = useFolder();
  let server: RedisServer;
  beforeAll(async () => {
    server = await startRedis(folder);
  });
  afterAll(() => server.stop());

  it('tells a working user from one without scripts and a wrong password, and leaves no key', async () => {
    await onRedis(server.port, async (redis) => {
      await redis.call('ACL', 'SETUSER', 'full', 'on', '>sesame', '~holdfast1:*', '+@all');
      await redis.call('ACL', 'SETUSER', 'plain', 'on', '>sesame', '~*', '+@all', '-@scripting');
    });
    const reports = await Promise.all(
      ['full:sesame', 'plain:sesame', 'full:sesame2'].map((login) =>
        doctor([], folder, { HOLDFAST_REDIS: `redis://${login}@127.0.0.1:${server.port}` }),
      ),
    );
    expect(reports.flatMap((report) => report.lines('redis'))).toEqual(
      matching(
        /^ok /,
        /^fail .*NOPERM.*allowed to run scripts.*holdfast1:\*/,
        /^fail .*WRONGPASS.*correct the user/,
      ),
    );
    for (const { output } of reports) expect(output).not.toContain('sesame');
    expect(await onRedis(server.port, (redis) => redis.dbsize())).toBe(0);
  });
});
