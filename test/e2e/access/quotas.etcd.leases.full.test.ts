/** Tests quotas. They are exact within one worker; usage elsewhere is reported every half second. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { makeKey } from '../../../src/platform/config/access/keys.ts';
import { etcdMissing } from '../../servers/missing/etcd.ts';
import { PROVISION_MS } from '../../../harness/servers/etcd.ts';
import { HttpClient } from '../http.ts';
import { BinarySocket, JsonSocket } from '../../../harness/sockets.ts';
import { Stage } from '../stores.ts';
import { until } from '../../../harness/patience.ts';

/** Polling options for waiting until other workers have learned of a claim. */
const POLLED = { interval: 100 };

const made = { small: makeKey(), other: makeKey(), tenant: makeKey(), second: makeKey(), admin: makeKey() };
type Who = keyof typeof made;
const NAMESPACES: Partial<Record<Who, string>> = { tenant: 't', second: 't' };

const keys = Object.entries(made).map(([who, { id, hash }]) => {
  const rights = [who === 'admin' ? 'admin' : 'lock'];
  return { id, hash, principal: who, namespace: NAMESPACES[who as Who] ?? 'default', rights };
});
const limits = [
  { principal: 'small', locks: 5, waiters: 2, sessions: 2, sockets: 2 },
  { namespace: 't', locks: 4 },
  { principal: 'admin', locks: 1_000_000 },
];

describe.skipIf(etcdMissing)('quotas', () => {
  const stage = new Stage('etcd');
  beforeAll(() => stage.open(), PROVISION_MS);
  afterAll(() => stage.close());

  const as = (who: Who, server = stage.server) => new HttpClient(server.url, made[who].key);
  const bearer = (who: Who) => ({ authorization: `Bearer ${made[who].key}` });
  const save = (some: readonly object[]) =>
    writeFileSync(join(stage.folder, 'keys.yaml'), JSON.stringify({ keys, limits: some }));
  const options = () => ({
    args: ['--keys', join(stage.folder, 'keys.yaml'), '--workers', '1'],
    apiKey: made.admin.key,
  });

  const end = async (...names: readonly string[]): Promise<void> => {
    for (const name of names) await as('admin').call('DELETE', `/v1/locks/${name}?force=true&reason=x`);
  };

  test("locks: one too many is rejected with the quota's name, a retry is not, and a release frees capacity", async () => {
    save(limits);
    await stage.start(options());
    const small = as('small');
    const taken = [];
    for (let i = 0; i < 5; i++) taken.push((await small.acquire(`q${i}`)).body);
    const rejected = await small.acquire('q5');
    expect([rejected.status, rejected.body.code]).toEqual([429, 'quota_exceeded']);
    expect(rejected.body.detail).toBe(
      'The principal small has used up its quota of locks (5). Nothing was changed.',
    );
    expect(rejected.body.retryAfterMs).toBeGreaterThan(0);
    expect((await small.acquire('q0', { lockToken: taken[0].lockToken })).status).toBe(200);
    expect((await small.renew('q0', taken[0].lockToken)).status).toBe(200);
    expect((await as('other').acquire('q5')).status).toBe(201);
    const socket = await BinarySocket.open(stage.server.wsUrl, bearer('small'));
    expect(await socket.ask({ op: 'acquire', name: 'q6' })).toMatchObject({ status: 429 });
    socket.close();
    expect((await small.release('q0', taken[0].lockToken)).status).toBe(204);
    expect((await small.acquire('q6')).status).toBe(201);
    await end('q1', 'q2', 'q3', 'q4', 'q5', 'q6');
    expect((await small.acquire('q7', { ttlMs: 1_000 })).status).toBe(201);
  });

  test('waiters and sessions have quotas of their own', async () => {
    const small = as('small');
    const { lockToken } = (await as('other').acquire('w')).body;
    const waits = [small.acquire('w', { waitMs: 20_000 }), small.acquire('w', { waitMs: 20_000 })];
    await until(async () => expect((await small.get('w')).body.queueLength).toBe(2), POLLED);
    const third = await small.acquire('w', { waitMs: 20_000 });
    expect([third.status, third.body.detail]).toEqual([429, expect.stringContaining('quota of waiters (2)')]);
    expect((await small.acquire('w')).body.code).toBe('lock_held');
    expect((await as('other').release('w', lockToken)).status).toBe(204);
    const first = await Promise.race(waits);
    await small.release('w', first.body.lockToken);
    for (const wait of waits) expect((await wait).status).toBe(201);
    await end('w');

    const open = () => small.call('POST', '/v1/sessions', { body: { ttlMs: 60_000 } });
    const sessions = [await open(), await open()];
    expect(sessions.map(({ status }) => status)).toEqual([201, 201]);
    const rejected = await open();
    expect([rejected.status, rejected.body.detail]).toEqual([
      429,
      expect.stringContaining('quota of sessions (2)'),
    ]);
    await small.session('DELETE', sessions[0].body.sessionId);
    expect((await open()).status).toBe(201);
  });

  test('a namespace has one quota for all its principals', async () => {
    const statuses = [];
    for (let i = 0; i < 6; i++)
      statuses.push((await as(i % 2 ? 'tenant' : 'second').acquire(`n${i}`)).status);
    expect(statuses).toEqual([201, 201, 201, 201, 429, 429]);
  });

  test('sockets', async () => {
    const open = () => JsonSocket.open(stage.server.wsUrl, { headers: bearer('small') });
    const sockets = [await open(), await open()];
    await expect(open()).rejects.toThrow('refused with 429');
    sockets[0].close();
    await sockets[0].closed;
    const third = await until(open, POLLED);
    for (const socket of [third, sockets[1]]) socket.close();
  });

  test('apply again after a restart, and change with the keys file', async () => {
    await stage.server.stop();
    await stage.start(options());
    expect((await as('tenant').acquire('n9')).status).toBe(429);
    save([{ namespace: '*', locks: 6 }]);
    stage.server.signal('SIGHUP');
    await until(async () => expect((await as('tenant').acquire('n9')).status).toBe(201), POLLED);
    expect((await as('tenant').acquire('n10')).status).toBe(201);
    expect((await as('tenant').acquire('n11')).status).toBe(429);
    save(limits);
    stage.server.signal('SIGHUP');
    await until(async () => expect((await as('tenant').acquire('n11')).body.detail).toContain('(4)'), POLLED);
  });

  test('apply across processes, except for very recent grants elsewhere', async () => {
    // The quota is filled while it is exact. The locks of a slot that moves count twice until the next report.
    await end('q7');
    const names = Array.from({ length: 5 }, (_, i) => `{a}${i}`);
    for (const name of names) expect((await as('small').acquire(name, { ttlMs: 600_000 })).status).toBe(201);
    const second = await stage.join(options());
    const small = as('small', second);
    // Names with the same {tag} belong to one worker. With many tags, some belong to the other process.
    await until(async () => {
      for (let i = 0; i < 16; i++) {
        const { status, body } = await small.acquire(`{b${i}}`);
        if (status === 201) await small.release(`{b${i}}`, body.lockToken);
        expect(status).toBe(429);
      }
    }, POLLED);
    // No count stays behind in either process.
    await end(...names);
    for (let i = 0; i < 5; i++)
      await until(async () => expect((await small.acquire(`{b${i}}`)).status).toBe(201), POLLED);
    const sockets = [
      await JsonSocket.open(second.wsUrl, { headers: bearer('small') }),
      await JsonSocket.open(second.wsUrl, { headers: bearer('small') }),
    ];
    await until(async () => {
      const socket = JsonSocket.open(stage.server.wsUrl, { headers: bearer('small') });
      await expect(socket.then((one) => one.close())).rejects.toThrow('refused with 429');
    }, POLLED);
    for (const socket of sockets) socket.close();
  });
});
