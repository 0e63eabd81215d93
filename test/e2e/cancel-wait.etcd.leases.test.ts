/** `holdfast cancel-wait` and its route, sent to a gateway, so that the query and the ops are forwarded. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { until } from '../../harness/patience.ts';
import { PROVISION_MS } from '../../harness/servers/etcd.ts';
import type { HoldfastServer } from '../../harness/servers/holdfast.ts';
import { JsonSocket } from '../../harness/sockets.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { holdfast } from '../cli/command.ts';
import { etcdMissing } from '../servers/missing/etcd.ts';
import { HttpClient, lockPath } from './http.ts';
import { Stage } from './stores.ts';

const LONG = { ttlMs: 600_000 };
const COMMON = ['--workers', '1', '--failure-timeout', '10s'];

describe.skipIf(etcdMissing)('cancelling waits', () => {
  const stage = new Stage('etcd', [1]);
  let owner: HoldfastServer;
  let gateway: HoldfastServer;
  let http: HttpClient;
  let socket: JsonSocket;

  beforeAll(async () => {
    await stage.open();
    owner = await stage.start({ args: [...COMMON, '--audit', 'audit'] });
    gateway = await stage.start({ args: [...COMMON, '--role', 'gateway'] });
    http = new HttpClient(gateway.url);
    socket = await JsonSocket.open(owner.wsUrl);
  }, PROVISION_MS);

  afterAll(() => {
    socket?.close();
    return stage.close();
  });

  const cancel = (name: string, body: object) => http.call('POST', `${lockPath(name)}/cancel-wait`, { body });
  const command = (...args: string[]) => holdfast(args, stage.folder, { HOLDFAST_URL: gateway.url });
  const wait = (name: string, fields: object) =>
    socket.begin({ op: 'acquire', name, waitMs: 300_000, ...fields }, 300_000).response;
  const queued = (name: string, count: number) =>
    until(async () => (await http.get(name)).body.queueLength === count);

  it("ends all of an owner's waits in a full queue, and grants none of them on the way", async () => {
    const name = 'x'.repeat(LIMITS.nameBytesMax);
    await http.acquire(name, { ...LONG, mode: 'shared', owner: 'stuck' });
    // Only the first waiter keeps the others from sharing the lock.
    const own = Array.from({ length: LIMITS.waitersMax - 1 }, (_, i) =>
      wait(name, { owner: 'stuck', mode: i === 0 ? 'exclusive' : 'shared' }),
    );
    const other = wait(name, { ...LONG, owner: 'other', mode: 'shared' });
    await queued(name, LIMITS.waitersMax);
    expect((await cancel(name, { owner: 'stuck', reason: 'a test' })).body).toEqual({
      cancelled: own.length,
      waits: own.map(() => ({ waitId: expect.any(Number), owner: 'stuck' })),
    });
    for (const response of await Promise.all(own))
      expect(response).toMatchObject({ status: 409, code: 'cancelled_by_admin', retryable: false });
    expect((await other).status).toBe(201);
    expect((await http.get(name)).body.holders).toMatchObject([{ owner: 'stuck' }, { owner: 'other' }]);
  });

  it('selects waiters by the owner that reports show: their own, or else that of their session', async () => {
    const { sessionId } = (await http.call('POST', '/v1/sessions', { body: { ...LONG, owner: 'pod' } })).body;
    await http.acquire('named', LONG);
    const waits = {
      pod: wait('named', { sessionId }),
      task: wait('named', { sessionId, owner: 'task' }),
      '': wait('named', {}),
    };
    await queued('named', 3);
    for (const [label, response] of Object.entries(waits)) {
      expect((await cancel('named', { owner: label, reason: 'a test' })).body).toMatchObject({
        waits: [{ owner: label }],
      });
      expect((await response).code).toBe('cancelled_by_admin');
    }
  });

  it('ends only the wait with the given id, which must also have the given owner', async () => {
    await http.acquire('single', LONG);
    const [, second] = [wait('single', { owner: 'twin ü' }), wait('single', { owner: 'twin ü' })];
    await queued('single', 2);
    const ids = async (): Promise<number[]> =>
      (await http.call('GET', '/v1/locks/single?waiters=true')).body.waiters.map((one: any) => one.waitId);
    const [kept, waitId] = await ids();
    expect((await cancel('single', { waitId, owner: 'other', reason: 'a test' })).body.cancelled).toBe(0);
    const cancelling = ['cancel-wait', 'single', '--wait-id', String(waitId), '--reason', 'a test'];
    expect(await command(...cancelling)).toEqual({ code: 0, stdout: `${waitId}\ttwin ü\n`, stderr: '' });
    expect((await second).code).toBe('cancelled_by_admin');
    expect((await command(...cancelling)).stderr).toBe(`holdfast: no wait ${waitId} remains for "single"\n`);
    expect(await ids()).toEqual([kept]);
    expect((await command('cancel-wait', 'single', '--reason', 'a test')).code).toBe(64);
  });

  it('has an author in the history without keys, so that no reason looks like a timeout', async () => {
    await http.acquire('recorded', LONG);
    const waiting = wait('recorded', { owner: 'a' });
    await queued('recorded', 1);
    await cancel('recorded', { owner: 'a', reason: 'timeout' });
    await waiting;
    const [newest] = (await http.call('GET', '/v1/locks/recorded/history')).body.events;
    expect(newest).toMatchObject({ event: 'withdrawn', by: 'anonymous', why: 'timeout' });
  });

  it.each([
    [{ reason: 'a test' }, '/owner'],
    [{ owner: 7, reason: 'a test' }, '/owner'],
    [{ waitId: '7', reason: 'a test' }, '/waitId'],
    [{ waitId: null, owner: 'a', reason: 'a test' }, '/waitId'],
    [{ owner: null, reason: 'a test' }, '/owner'],
    [{ owner: 'a' }, '/reason'],
    [{ owner: 'a', reason: '  ' }, '/reason'],
    [{ owner: 'a', reason: null }, '/reason'],
    [{ owner: 'a', reason: 'a test', force: true }, '/force'],
  ])('rejects %j', async (body, pointer) => {
    expect(await cancel('named', body)).toMatchObject({ status: 400, body: { errors: [{ pointer }] } });
  });

  it('ends a holdfast run that waits without a limit, with 75', async () => {
    await http.acquire('deploy', LONG);
    const running = command('run', 'deploy', '--owner', 'cron', '--', 'true');
    await queued('deploy', 1);
    const cancelling = ['cancel-wait', 'deploy', '--owner', 'cron', '--reason', 'a test'];
    expect(await command(...cancelling)).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^\d+\tcron\n$/),
    });
    expect(await running).toMatchObject({
      code: 75,
      stderr: expect.stringContaining('An admin has cancelled'),
    });
    const stderr = 'holdfast: "cron" is not waiting for "deploy"\n';
    expect(await command(...cancelling)).toEqual({ code: 0, stdout: '', stderr });
  });
});
