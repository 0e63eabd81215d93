/** Services let locks expire and give up waits, and the metrics and the log say which. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { until } from '../../harness/patience.ts';
import { type HoldfastServer, startHoldfast } from '../../harness/servers/holdfast.ts';
import { makeKey } from '../../src/platform/config/access/keys.ts';
import { useFolder } from '../folder.ts';
import { HttpClient, lockPath } from './http.ts';

const CALLERS = {
  orders: { rights: ['lock', 'read'], prefixes: ['order/'] },
  lägerhaus: { rights: ['lock'] },
  narrow: { rights: ['lock'] },
  wide: { rights: ['lock'] },
  tenant: { rights: ['admin'], namespace: 'other' },
  reader: { rights: ['read'] },
  prometheus: { rights: ['operate'] },
};
type Caller = keyof typeof CALLERS;
const keys = new Map(Object.keys(CALLERS).map((caller) => [caller, makeKey()]));
const folder = useFolder();
let server: HoldfastServer;

const as = (caller: Caller): HttpClient => new HttpClient(server.url, keys.get(caller)!.key);

async function countsFor(caller: Caller, metric: string): Promise<Record<string, number>> {
  const text: string = (await as(caller).call('GET', '/metrics')).body;
  const lines = text.matchAll(new RegExp(`^${metric}{lock_namespace="(.*)",principal="(.*)"} (\\d+)$`, 'gm'));
  return Object.fromEntries(lines.map(([, namespace, who, count]) => [`${namespace}/${who}`, Number(count)]));
}

async function abandonSession(caller: Caller, locks: number): Promise<void> {
  const { sessionId } = (await as(caller).call('POST', '/v1/sessions', { body: { ttlMs: 5_000 } })).body;
  const ops = Array.from({ length: locks }, (_, i) => ({ op: 'acquire', name: `${caller}/${i}`, sessionId }));
  const { results } = (await as(caller).call('POST', '/v1/batch', { body: { ops } })).body;
  expect(results.filter(({ status }: { status: number }) => status !== 201)).toEqual([]);
}

beforeAll(async () => {
  const entries = Object.entries(CALLERS).map(([principal, grants]) => {
    const { id, hash } = keys.get(principal)!;
    return { id, hash, principal, ...grants };
  });
  const file = join(folder, 'keys.yaml');
  await writeFile(file, JSON.stringify({ keys: entries }));
  server = await startHoldfast({ folder, args: ['--keys', file], apiKey: keys.get('tenant')!.key });
});
afterAll(() => server.stop());

test('waits that time out are counted for the waiter, unless it is a standby', async () => {
  await as('lägerhaus').acquire('order/held', { ttlMs: 600_000 });
  const body = { ttlMs: 1_000, waitMs: 50 };
  const headers = { 'holdfast-standby': 'true' };
  const standby = await as('narrow').call('POST', lockPath('order/held'), { body, headers });
  const waiter = await as('orders').acquire('order/held', body);
  expect([standby.body.code, waiter.body.code]).toEqual(['wait_timeout', 'wait_timeout']);
  await until(async () =>
    expect(await countsFor('prometheus', 'holdfast_wait_timeouts_total')).toMatchObject({
      'default/orders': 1,
      'default/lägerhaus': 0,
      'default/narrow': 0,
    }),
  );
});

test('expiries are counted for the holder, and each scraper gets what it may see', async () => {
  await Promise.all([abandonSession('narrow', 3), abandonSession('wide', 60)]);
  await as('orders').acquire('order/42', { ttlMs: 1_000, owner: 'web-2' });
  for (const _ of [1, 2]) await as('lägerhaus').acquire('regal', { ttlMs: 1_000, mode: 'shared' });
  await as('tenant').acquire('größe', { ttlMs: 1_000 });
  const here = { 'default/orders': 1, 'default/lägerhaus': 2, 'default/narrow': 3, 'default/wide': 60 };
  const expired = (caller: Caller) => countsFor(caller, 'holdfast_expired_total');
  await until(async () => expect(await expired('prometheus')).toEqual({ ...here, 'other/tenant': 1 }));
  expect(await expired('reader')).toEqual(here);
  expect(await expired('orders')).toEqual({ 'default/orders': 1 });
  expect(await expired('tenant')).toEqual({ 'other/tenant': 1 });
});

test('the log has a sample of each principal', async () => {
  await until(() => {
    expect(server.output).toMatch(
      /a lock expired(?=.*order\/42)(?=.*web-2)|order\/42.*web-2.*a lock expired/,
    );
    expect(server.output).toContain('größe');
    expect(server.output.match(/a lock expired with its session/g)).toHaveLength(3 + 3);
  });
});
