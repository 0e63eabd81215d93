/** Two services take two locks in opposite order, and an operator follows the runbook "A lock is stuck". */
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { until } from '../../harness/patience.ts';
import { type HoldfastServer, ROOT, startHoldfast, temporaryFolder } from '../../harness/servers/holdfast.ts';
import { makeKey } from '../../src/platform/config/access/keys.ts';
import { waits } from '../../src/protocol/openapi/wait-schemas.ts';
import { HttpClient, type HttpResponse, lockPath } from './http.ts';

const CALLERS = {
  oncall: { rights: ['admin'] },
  orders: { rights: ['lock'] },
  lägerhaus: { rights: ['lock'] },
  reader: { rights: ['read'] },
  counter: { rights: ['read'], prefixes: ['stock/', 'shelf/'] },
  pooled: { rights: ['admin'], namespace: 'pooled' },
  tenant: { rights: ['admin'], namespace: 'other' },
};
type Caller = keyof typeof CALLERS;
const ORDERS = 'orders@web-2:4711';
const STOCK = 'stock@web-5:902';
const LONG = { ttlMs: 600_000 };

const keys = new Map(Object.keys(CALLERS).map((caller) => [caller, makeKey()]));
let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let server: HoldfastServer;
let ordersGetsStock: Promise<HttpResponse>;
let stockGetsOrder: Promise<HttpResponse>;

const as = (caller: Caller): HttpClient => new HttpClient(server.url, keys.get(caller)!.key);
const report = async (caller: Caller, query = '') =>
  waits.parse((await as(caller).call('GET', `/v1/waits${query}`)).body);
const namesIn = async (caller: Caller, query = '') =>
  (await report(caller, query)).locks.map(({ name }) => name);

async function holdfast(caller: Caller, ...args: string[]): Promise<string> {
  const env = { ...process.env, HOLDFAST_URL: server.url, HOLDFAST_API_KEY: keys.get(caller)!.key };
  return (await promisify(execFile)(process.execPath, [join(ROOT, 'dist/cli/main.js'), ...args], { env }))
    .stdout;
}

async function oldestWaitSeconds(): Promise<number> {
  const { body } = await as('reader').call('GET', '/metrics');
  return Number(/^holdfast_oldest_wait_seconds (\S+)$/m.exec(body)![1]);
}

/** Resolves once the acquire is in the queue. */
async function enqueue(caller: Caller, name: string, body: object, headers = {}) {
  const request = { body: { ...body, waitMs: 300_000 }, headers, timeoutMs: 300_000 };
  const response = as(caller).call('POST', lockPath(name), request);
  response.catch(() => {});
  await until(async () => (await as(caller).get(name)).body.queueLength > 0);
  return { response };
}

beforeAll(async () => {
  folder = await temporaryFolder();
  const path = join(folder.path, 'keys.yaml');
  const entries = Object.entries(CALLERS).map(([principal, more]) => {
    const { id, hash } = keys.get(principal)!;
    return { id, hash, principal, ...more };
  });
  await writeFile(path, JSON.stringify({ keys: entries }));
  server = await startHoldfast({
    folder: folder.path,
    args: ['--keys', path, '--audit', 'audit'],
    apiKey: keys.get('oncall')!.key,
  });

  // These would be a cycle too, if standbys counted.
  await as('orders').acquire('leader', { ...LONG, owner: 'a' });
  await as('orders').acquire('job', { ...LONG, owner: 'b', firing: 'today', lockToken: randomUUID() });
  await enqueue('orders', 'leader', { owner: 'b' }, { 'holdfast-standby': 'true' });
  await enqueue('orders', 'job', { owner: 'a', firing: 'today', lockToken: randomUUID() });

  // And these, if semaphores did.
  const pool = { ...LONG, mode: 'semaphore', limit: 2 };
  for (const owner of ['a', 'b']) await as('pooled').acquire('pool', { ...pool, owner });
  for (const owner of ['a', 'b']) await enqueue('pooled', 'pool', { ...pool, owner });
  await until(async () => (await as('pooled').get('pool')).body.queueLength === 2);

  // Only its session names the stock service.
  const { sessionId } = (
    await as('lägerhaus').call('POST', '/v1/sessions', { body: { ...LONG, owner: STOCK } })
  ).body;
  await as('orders').acquire('order/42', { ...LONG, owner: ORDERS });
  await as('lägerhaus').acquire('stock/7', { sessionId });
  ordersGetsStock = (await enqueue('orders', 'stock/7', { ...LONG, owner: ORDERS })).response;
  await until(async () => (await report('reader')).locks[0].waiters[0].waitedMs! > 100);
  stockGetsOrder = (await enqueue('lägerhaus', 'order/42', { sessionId })).response;
  await until(async () => (await report('reader')).cycles.length > 0, { timeout: 30_000 });
});

afterAll(async () => {
  await server?.kill();
  await folder?.remove();
});

test('the report has the longest wait first, the cycle, and no standby', async () => {
  const { locks, ...rest } = await report('reader');
  expect(locks).toMatchObject([
    {
      name: 'stock/7',
      holders: [{ owner: STOCK }],
      holderCount: 1,
      waiters: [{ owner: ORDERS }],
      queueLength: 1,
    },
    { name: 'order/42', holders: [{ owner: ORDERS }], waiters: [{ owner: STOCK }] },
  ]);
  const cycles = [{ owners: [ORDERS, STOCK], locks: ['stock/7', 'order/42'] }];
  expect(rest).toEqual({ cycles, truncated: false, missing: [] });
  expect(await report('reader', '?limit=1')).toMatchObject({
    locks: [{ name: 'stock/7' }],
    cycles,
    truncated: true,
  });
  expect(await report('reader', '?prefix=order')).toMatchObject({ locks: [{ name: 'order/42' }], cycles });
  expect(await report('reader', '?prefix=none')).toMatchObject({ locks: [], cycles: [] });
  const all = await report('reader', '?standbys=true');
  const standbys = all.locks.filter(({ waiters }) => waiters[0].standby).map(({ name }) => name);
  expect([standbys.sort(), all.cycles]).toEqual([['job', 'leader'], cycles]);
});

test('replicas that hold and await a busy semaphore are no deadlock', async () => {
  expect(await report('pooled')).toMatchObject({ locks: [{ name: 'pool' }], cycles: [], missing: [] });
  // The gauge of the oldest wait covers all namespaces.
  for (const owner of ['a', 'b'])
    await as('pooled').call('POST', '/v1/locks/pool/cancel-wait', { body: { owner, reason: 'done' } });
});

test('callers see only their own locks and cycles, and only admins see principals', async () => {
  expect(await report('counter')).toMatchObject({ locks: [{ name: 'stock/7' }], cycles: [] });
  expect((await as('counter').call('GET', '/v1/waits?prefix=order')).status).toBe(403);
  expect(await namesIn('tenant', '?standbys=true')).toEqual([]);
  for (const path of ['/v1/waits', `${lockPath('stock/7')}?waiters=true`]) {
    const { body } = await as('oncall').call('GET', path);
    const claims = { holders: [{ principal: 'lägerhaus' }], waiters: [{ principal: 'orders' }] };
    expect(body.locks?.[0] ?? body).toMatchObject(claims);
    expect(JSON.stringify((await as('orders').call('GET', path)).body)).not.toMatch(/principal|session/);
  }
});

test('the gauge and the commands lead to the wait, whose cancellation ends the deadlock', async () => {
  await until(async () => (await oldestWaitSeconds()) >= 5);
  const rowsOf = (text: string): string[][] => text.split('\n').map((row) => row.split('\t'));
  const time = expect.stringMatching(/^[\dms]+$/);
  const id = expect.stringMatching(/^\d+$/);
  expect(rowsOf(await holdfast('reader', 'blocked'))).toEqual([
    [ORDERS, time, 'stock/7', STOCK, time, '', '', id],
    [STOCK, time, 'order/42', ORDERS, time, '', '', id],
    [`Possible deadlock: ${ORDERS} → stock/7 → ${STOCK} → order/42 → ${ORDERS}`],
    [''],
  ]);
  expect(JSON.parse(await holdfast('reader', 'blocked', '--json')).cycles).toHaveLength(1);
  const [holder, waiter] = rowsOf(await holdfast('oncall', 'get', 'stock/7'));
  expect(holder).toEqual(['stock/7', 'exclusive', STOCK, expect.any(String), time, '1', time, 'lägerhaus']);
  expect(waiter).toEqual(['stock/7', 'waiting', ORDERS, '', '', '1', time, 'orders']);

  const cancelling = ['cancel-wait', 'order/42', '--owner', STOCK, '--reason', 'deadlock with orders'];
  await expect(holdfast('orders', ...cancelling)).rejects.toMatchObject({ code: 77 });
  expect(JSON.parse(await holdfast('tenant', ...cancelling, '--json'))).toEqual({ cancelled: 0, waits: [] });
  expect(rowsOf(await holdfast('oncall', ...cancelling))).toEqual([[id, STOCK, 'lägerhaus'], ['']]);
  expect((await stockGetsOrder).body).toMatchObject({ code: 'cancelled_by_admin', retryable: false });
  expect(await report('reader')).toMatchObject({
    locks: [{ name: 'stock/7', holders: [{ owner: STOCK }] }],
    cycles: [],
  });
  await until(async () => {
    const [newest] = (await as('oncall').call('GET', `${lockPath('order/42')}/history`)).body.events;
    const admin = { by: 'oncall', why: 'deadlock with orders', address: '127.0.0.1' };
    expect(newest).toMatchObject({ event: 'withdrawn', principal: 'lägerhaus', ...admin });
  });

  // Only the session's own event has its owner.
  const history = rowsOf(await holdfast('oncall', 'audit', 'history', 'order/42'));
  expect(
    history.filter(([, , lock]) => lock === 'order/42').map(([, event, , , owner]) => [event, owner]),
  ).toEqual([
    ['granted', ORDERS],
    ['queued', STOCK],
    ['withdrawn', STOCK],
  ]);

  await holdfast('oncall', 'force-release', 'stock/7', '--fencing-token', holder[3], '--reason', 'deadlock');
  expect((await ordersGetsStock).status).toBe(201);
  await until(() => {
    expect(server.output).toMatch(
      /cancelled a wait.*"lock":"order\/42".*"by":"oncall","reason":"deadlock with orders"/,
    );
    expect(server.output).toMatch(/forced a release.*"lock":"stock\/7".*"by":"oncall","reason":"deadlock"/);
  });
  await until(async () => (await oldestWaitSeconds()) === 0);
  expect(await namesIn('reader', '?standbys=true')).toHaveLength(2);
});
