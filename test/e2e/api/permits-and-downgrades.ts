/** Tests weighted semaphores and downgrades in each protocol. */
import { expect, test } from 'vitest';
import { http as overHttp } from '../../../src/client/http-link.ts';
import { Holdfast } from '../../../src/client/index.ts';
import { lockPath } from '../http.ts';
import { JsonSocket } from '../../../harness/sockets.ts';
import type { Suite } from '../stores.ts';

const OF_FIVE = { mode: 'semaphore', limit: 5 };

const permitsOf = (claims: readonly { permits?: number }[]) => claims.map(({ permits }) => permits);

export const permitsAndDowngrades: Suite = (stage) => {
  test('grants, holders and waiters show their permits, unless they have one', async () => {
    const { http } = stage;
    const name = 'permits/shown';
    const socket = await JsonSocket.open(stage.server.wsUrl);
    const first = (await http.acquire(name, { ...OF_FIVE, permits: 2 })).body;
    const second = (await http.acquire(name, { ...OF_FIVE, permits: 1 })).body;
    const third = await socket.ask({ op: 'acquire', name, ...OF_FIVE, permits: 2 });
    const renewed = (await http.renew(name, first.lockToken)).body;
    expect(permitsOf([first, second, third, renewed])).toEqual([2, undefined, 2, 2]);
    expect((await http.acquire(name, OF_FIVE)).body).toMatchObject({
      code: 'lock_held',
      holder: { permits: 2 },
    });
    const waiter = socket.begin({ op: 'acquire', name, ...OF_FIVE, permits: 3, waitMs: 60_000 });
    await socket.event({ event: 'queued', id: waiter.id });
    await socket.ask({ op: 'watch', name });
    const states = [
      (await http.call('GET', `${lockPath(name)}?waiters=true`)).body,
      (await http.call('GET', `${lockPath(name)}?consistency=cached`)).body,
      (await http.call('GET', `/v1/locks?prefix=${name}`)).body.locks[0],
      (await http.batch([{ op: 'get', name }])).body.results[0],
      await socket.event({ event: 'changed', name }),
    ];
    for (const { holders } of states) expect(permitsOf(holders)).toEqual([2, undefined, 2]);
    expect(permitsOf(states[0].waiters)).toEqual([3]);
    for (const { lockToken } of [first, second]) await http.release(name, lockToken);
    expect(await waiter.response).toMatchObject({ status: 201, permits: 3 });
    socket.close();
  });

  test('atomic batches and sessions take permits', async () => {
    const { http } = stage;
    const { sessionId } = (await http.call('POST', '/v1/sessions', { body: {} })).body;
    const op = { op: 'acquire', ...OF_FIVE, permits: 3 };
    const ops = [
      { ...op, name: 'permits/atomic' },
      { ...op, name: 'permits/atomic-in-session', sessionId },
    ];
    expect(permitsOf((await http.batch(ops, { atomic: true })).body.results)).toEqual([3, 3]);
    expect((await http.batch(ops, { atomic: true })).body).toMatchObject({
      code: 'lock_held',
      holder: { permits: 3 },
    });
    const bound = await http.acquire('permits/in-session', { ...OF_FIVE, permits: 4, sessionId });
    expect(bound.body).toMatchObject({ permits: 4, sessionId });
    expect((await http.get('permits/in-session')).body.holders).toMatchObject([{ permits: 4 }]);
  });

  test.each([
    [{ permits: 1 }, 'only a semaphore can have permits'],
    [{ mode: 'shared', permits: 2 }, 'only a semaphore can have permits'],
    [{ ...OF_FIVE, permits: 6 }, 'permits must be at most the limit of 5, not 6'],
    [{ ...OF_FIVE, permits: 0 }, 'permits must be an integer from 1 to 10000, not 0'],
    [{ ...OF_FIVE, permits: '2' }, 'permits must be a number, not the string "2"'],
  ])('%j is rejected', async (fields, detail) => {
    const { status, body } = await stage.http.acquire('permits/invalid', fields);
    expect([status, body.errors]).toEqual([400, [{ pointer: '/permits', detail }]]);
  });

  test.each(['HTTP', 'a batch', 'the JSON WebSocket'])(
    'a downgrade over %s admits a reader, and can be retried',
    async (path) => {
      const { http } = stage;
      const name = `downgrade/${path}`;
      const socket = await JsonSocket.open(stage.server.wsUrl);
      const { lockToken, fencingToken } = (await http.acquire(name, { owner: 'writer' })).body;
      const reader = socket.begin({ op: 'acquire', name, mode: 'shared', waitMs: 60_000 });
      await socket.event({ event: 'queued', id: reader.id });
      const op = { op: 'downgrade', name, lockToken };
      const downgrade = async (): Promise<object> => {
        if (path === 'a batch') return (await http.batch([op])).body.results[0];
        if (path !== 'HTTP') return socket.ask(op);
        const { status, body } = await http.downgrade(name, lockToken);
        return { status, ...body };
      };
      const claim = { status: 200, name, lockToken, fencingToken, mode: 'shared', owner: 'writer' };
      expect([await downgrade(), await downgrade()]).toMatchObject([claim, claim]);
      expect(await reader.response).toMatchObject({ status: 201, mode: 'shared' });
      await http.release(name, lockToken);
      expect(await downgrade()).toMatchObject({ status: 410, code: 'not_held' });
      socket.close();
    },
  );

  test('a downgrade needs a lock token and has no other fields', async () => {
    const { http } = stage;
    const name = 'downgrade/invalid';
    const { lockToken } = (await http.acquire(name)).body;
    const headers = { 'holdfast-lock-token': lockToken };
    const responses = [
      await http.call('POST', `${lockPath(name)}/downgrade`),
      await http.call('POST', `${lockPath(name)}/downgrade`, { headers, body: { ttlMs: 5_000 } }),
      await http.batch([{ op: 'downgrade', name }]),
    ];
    const pointers = responses.map(({ body }) => body.errors[0].pointer);
    expect(pointers).toEqual(['header/Holdfast-Lock-Token', '/ttlMs', '/ops/0/lockToken']);
    expect((await http.get(name)).body.mode).toBe('exclusive');
  });

  test.each([
    ['WebSocket', {}],
    ['HTTP', { transport: overHttp }],
  ])('the client downgrades the lock of a session over %s', async (path, options) => {
    await using holdfast = new Holdfast({ url: stage.server.url, ...options });
    await using session = await holdfast.session();
    const lock = await session.acquire(`downgrade/session over ${path}`);
    await lock.downgrade();
    expect(await holdfast.get(lock.name)).toMatchObject({ mode: 'shared', holders: [{ mode: 'shared' }] });
  });
};
