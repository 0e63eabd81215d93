/** The TypeScript client and the commands of the latest release work against this version's server. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type * as Client from '../../../src/client/index.ts';
import { until } from '../../../harness/patience.ts';
import { type HoldfastServer, startHoldfast } from '../../../harness/servers/holdfast.ts';
import { holdfastOf, LATEST_RELEASE, provideRelease } from '../../../harness/servers/release.ts';
import { HttpClient, lockPath } from '../http.ts';
import { useFolder } from '../../folder.ts';
import { releaseMissing } from '../../servers/missing/release.ts';

const LONG = { ttlMs: 600_000 };

describe.skipIf(releaseMissing)('against this server', () => {
  const folder = useFolder();
  let server: HoldfastServer;
  let program: string;
  beforeAll(async () => {
    ({ path: program } = await provideRelease(LATEST_RELEASE));
    server = await startHoldfast({ folder, args: ['--workers', '1', '--audit', 'audit'] });
  });
  afterAll(() => server?.kill());

  describe.each(['WebSocket', 'HTTP'])('the released client over %s', (over) => {
    async function open(): Promise<Client.Holdfast> {
      const load = (file: string) => import(pathToFileURL(join(program, 'dist/client', file)).href);
      const { Holdfast }: typeof Client = await load('index.js');
      const transport = over === 'HTTP' ? { transport: (await load('http-link.js')).http } : {};
      const client = new Holdfast({ url: server.url, owner: 'released', ...transport });
      onTestFinished(() => client.close());
      return client;
    }

    it('acquires, reads, renews, waits and releases', async () => {
      const [client, name] = [await open(), `${over}/lock`];
      const lock = await client.acquire(name, { ...LONG, metadata: { job: 7 } });
      const { fencingToken } = lock;
      await expect(client.acquire(name, { waitMs: 0 })).rejects.toMatchObject({ code: 'lock_held' });
      expect(await client.verify(name, fencingToken)).toMatchObject({ current: true });
      expect(await client.renew(name, lock.lockToken)).toMatchObject(LONG);
      const holders = [{ owner: 'released', fencingToken, metadata: { job: 7 } }];
      expect((await client.list({ prefix: name })).locks).toMatchObject([{ name, holders }]);
      const next = client.acquire(name, { ...LONG, waitMs: 60_000 });
      for await (const { queueLength } of client.watch(name)) if (queueLength === 1) break;
      await lock.release();
      expect((await next).fencingToken).toBeGreaterThan(fencingToken);
      expect(await client.forceRelease(name, { reason: 'a test' })).toBe(1);
    });

    it('shares locks and permits, and takes a group', async () => {
      const client = await open();
      for (const options of [{ mode: 'shared' }, { mode: 'semaphore', limit: 4, permits: 2 }] as const) {
        const name = `${over}/${options.mode}`;
        for (let i = 0; i < 2; i++) await client.acquire(name, { ...LONG, ...options });
        expect((await client.get(name)).holders).toHaveLength(2);
      }
      const names = [`${over}/from`, `${over}/to`];
      await client.acquireAll(names, LONG);
      for (const name of names) expect(await client.get(name)).toMatchObject({ held: true });
    });

    it('keeps a session alive, and ends its locks with it', async () => {
      const [client, name] = [await open(), `${over}/in-session`];
      const session = await client.session({ ttlMs: 9_000 });
      const lock = await session.acquire(name);
      await until(async () => (await client.get(name)).holders[0].expiresInMs < 8_000);
      await until(async () => (await client.get(name)).holders[0].expiresInMs > 8_000);
      expect(lock.signal.aborted).toBe(false);
      await session.end();
      expect(await client.get(name)).toMatchObject({ held: false });
    });

    it.each(['an acquire', 'a group', 'a session', 'an election'] as const)(
      'gives up %s whose wait an admin cancels',
      async (what) => {
        const [client, name, http] = [await open(), `${over}/cancelled/${what}`, new HttpClient(server.url)];
        await client.acquire(name, LONG);
        const wait = { waitMs: 300_000 };
        const calls = {
          'an acquire': () => client.acquire(name, wait),
          'a group': () => client.acquireAll([`${over}/before`, name], wait),
          'a session': async () => (await client.session()).acquire(name, wait),
          'an election': () => client.elect(name),
        };
        const failure = calls[what]().catch((error: unknown) => error);
        await until(async () => (await client.get(name)).queueLength === 1);
        await http.call('POST', `${lockPath(name)}/cancel-wait`, {
          body: { owner: 'released', reason: 'a test' },
        });
        const message = expect.stringContaining('An admin has cancelled this wait');
        expect(await failure).toMatchObject({ message, retryable: false });
        expect(await client.get(name)).toMatchObject({ held: true, queueLength: 0 });
      },
    );

    it('hands a lock over, and runs a firing once', async () => {
      const [first, second] = [await open(), await open()];
      const lock = await first.acquire(`${over}/handed`, LONG);
      expect((await second.adopt(lock.detach())).fencingToken).toBe(lock.fencingToken);
      const fire = (client: Client.Holdfast) => client.once(`${over}/job`, 'monday', {}, () => 1);
      expect([await fire(first), await fire(second)]).toMatchObject([{ ran: true }, { ran: false }]);
    });
  });

  it.each([
    ['run deploy -- printenv HOLDFAST_LOCK', /^deploy$/m],
    ['acquire held --ttl 10m --owner script', /^\S+$/m],
    ['ls hel --owner script', /^held\texclusive\tscript\t/],
    ['top --prefix held', /^held\t/],
    ['audit history held', /\tgranted\theld\t/],
    ['shards status', /^s0\tembedded\t/],
    ['wait', /has settled/],
  ])('the released command holdfast %s works', async (line, output) => {
    const env = { HOLDFAST_URL: server.url };
    expect(await holdfastOf(program, line.split(' '), folder, env)).toMatch(output);
  });
});
