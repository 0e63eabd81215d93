/** Tests the lock console in a real browser, against a real server under load. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { exportJWK, generateKeyPair, SignJWT } from 'jose';
import type { Browser, Page, Route } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { Holdfast, type Lock } from '../../src/client/index.ts';
import type { ProcessActivity, ClusterActivity } from '../../src/protocol/responses.ts';
import { makeKey } from '../../src/platform/config/access/keys.ts';
import { openChromium } from '../../harness/servers/programs/chromium.ts';
import { type HoldfastServer, startHoldfast, temporaryFolder } from '../../harness/servers/holdfast.ts';
import { nginxMissing, startNginx } from '../../harness/servers/nginx.ts';
import { until } from '../../harness/patience.ts';
import { barriersOn, openConsole, pressByKeyboard, signIn } from './console/browser.ts';

/** The size limit of all files together, compressed. */
const BYTES_MAX = 150_000;
const EVIL = '<img src=x onerror=alert(1)>';
const BUSY = 'report/nightly';
const WAITERS = ['first in line', 'second in line'];

const keys = { admin: makeKey(), reader: makeKey(), worker: makeKey(), operator: makeKey() };

/** An access token from an identity provider. */
let token = '';
let expiredToken = '';
let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let server: HoldfastServer;
let browser: Browser | undefined;
let client: Holdfast;
let held: Lock;
let waits: Promise<Lock>[];
let isOver = false;
let load: Promise<void>;

beforeAll(async () => {
  folder = await temporaryFolder();
  const path = join(folder.path, 'keys.yaml');
  const entry = ({ id, hash }: ReturnType<typeof makeKey>, principal: string, right: string) => ({
    ...{ id, hash, principal, rights: [right] },
  });
  const entries = [
    entry(keys.admin, 'night shift', 'admin'),
    entry(keys.reader, 'visitor', 'read'),
    entry(keys.operator, 'day shift', 'operate'),
    entry(keys.worker, 'worker', 'lock'),
  ];
  const limits = [{ principal: '*', locks: 10_000 }];
  const issuer = await trustedIssuer(join(folder.path, 'jwks.json'));
  await writeFile(path, JSON.stringify({ keys: entries, limits, issuers: [issuer] }));
  const args = ['--keys', path, '--audit', join(folder.path, 'audit')];
  server = await startHoldfast({ folder: folder.path, args, apiKey: keys.admin.key });
  client = new Holdfast({ url: server.url, apiKey: keys.admin.key });
  held = await client.acquire(BUSY, { owner: EVIL, ttlMs: 60_000 });
  waits = [];
  for (const [i, owner] of WAITERS.entries()) {
    waits.push(client.acquire(BUSY, { owner, waitMs: 300_000, ttlMs: 60_000 }));
    // The second one still waits at the end.
    waits[i].catch(() => {});
    await until(async () => expect((await client.get(BUSY)).queueLength).toBe(i + 1), { timeout: 20_000 });
  }
  await client.acquire(EVIL, { owner: 'mallory', ttlMs: 60_000 });
  load = work();
  browser = await openChromium();
});

afterAll(async () => {
  isOver = true;
  await load;
  await browser?.close();
  await client?.close();
  await server?.kill();
  await folder?.remove();
});

/** Makes the tokens, and returns the entry of their issuer for the keys file. */
async function trustedIssuer(jwks: string): Promise<object> {
  const { publicKey, privateKey } = await generateKeyPair('ES256');
  await writeFile(jwks, JSON.stringify({ keys: [{ ...(await exportJWK(publicKey)), kid: 'one' }] }));
  const [issuer, audience] = ['https://id.example', 'holdfast'];
  const sign = (expiry: string): Promise<string> =>
    new SignJWT({ groups: ['visitors'] })
      .setProtectedHeader({ alg: 'ES256', kid: 'one' })
      .setIssuer(issuer)
      .setAudience(audience)
      .setSubject('visitor from elsewhere')
      .setExpirationTime(expiry)
      .sign(privateKey);
  [token, expiredToken] = [await sign('1h'), await sign('1h ago')];
  return { issuer, audience, jwks, rules: [{ claims: { groups: 'visitors' }, rights: ['read'] }] };
}

async function work(): Promise<void> {
  for (let i = 0; !isOver; i++) await client.using(`order-${i % 20}`, {}, async () => {});
}

function openPage(hash: string, url = server.url): Promise<Page> {
  return openConsole(browser!, url, hash);
}

/** Changes the activity counters that the page receives, so that health does not depend on this machine's speed. */
async function editActivity(
  page: Page,
  change: (activity: ProcessActivity) => Partial<ProcessActivity>,
): Promise<void> {
  await page.route('**/v1/activity?*', async (route) => {
    // The page may be closed while the request is under way.
    const response = await route.fetch().catch(() => undefined);
    const body = (await response?.json().catch(() => undefined)) as ClusterActivity | undefined;
    const processes = body?.processes.map((one) => ({ ...one, ...change(one) }));
    await route.fulfill({ json: { ...body, processes } }).catch(() => {});
  });
}

/** Counters in which all requests took as long as the histogram's `bucket`, and no commit was slow. */
function withLatency(
  { latencies = [], shards = [] }: ProcessActivity,
  bucket: number,
): Partial<ProcessActivity> {
  const total = latencies.reduce((sum, count) => sum + count, 0);
  return {
    latencies: latencies.map((_, i) => (i === bucket ? total : 0)),
    shards: shards.map((shard) => ({ ...shard, commits: [] })),
  };
}

async function post(path: string, body: object, { key } = keys.admin): Promise<Record<string, unknown>> {
  const headers = { authorization: `Bearer ${key}`, 'content-type': 'application/json' };
  const response = await fetch(server.url + path, { method: 'POST', headers, body: JSON.stringify(body) });
  const reply = (await response.json()) as Record<string, unknown>;
  expect(response.status, JSON.stringify(reply)).toBe(200);
  return reply;
}

test('the console is small, cacheable, and allows no external resources', async () => {
  let bytes = 0;
  for (const path of ['/console', '/console/main.js', '/console/main.css', '/console/icon.svg']) {
    const response = await fetch(server.url + path, { headers: { 'accept-encoding': 'gzip' } });
    expect([path, response.status]).toEqual([path, 200]);
    expect(response.headers.get('content-encoding')).toBe('gzip');
    bytes += Number(response.headers.get('content-length'));
    const policy = response.headers.get('content-security-policy')!;
    expect(policy).toMatch(/^default-src 'none'; script-src 'self'; style-src 'self';/);
    expect(policy).not.toContain('unsafe');
    const etag = response.headers.get('etag')!;
    const again = await fetch(server.url + path, {
      headers: { 'accept-encoding': 'gzip', 'if-none-match': etag },
    });
    expect(again.status).toBe(304);
    expect(await fetch(server.url + path, { headers: { 'accept-encoding': 'identity' } })).toMatchObject({
      status: 200,
    });
  }
  expect(bytes).toBeGreaterThan(10_000);
  expect(bytes).toBeLessThan(BYTES_MAX);
});

test('/ redirects browsers to the console, and returns 404 to other clients', async () => {
  const home = await fetch(server.url, { headers: { accept: 'text/html,*/*' }, redirect: 'manual' });
  expect(home.headers.get('location')).toBe('/console');
  expect(await home.text()).toContain('href="/console"');
  expect((await fetch(`${server.url}/console/`)).url).toBe(`${server.url}/console`);
  const program = await fetch(server.url);
  expect(program.status).toBe(404);
  expect(await program.json()).toMatchObject({ code: 'not_found' });
});

test('an admin looks around, and releases a lock by force', async ({ skip }) => {
  if (browser === undefined) return skip('no browser');
  const page = await openPage('');
  await editActivity(page, (activity) => withLatency(activity, 0));
  await signIn(page, makeKey());
  await page.getByText('does not accept this key').waitFor();
  expect(await barriersOn(page)).toEqual([]);
  await signIn(page, keys.admin);
  await page.getByText('No problem found').waitFor();
  await page.getByText('in the only process').waitFor();
  // The current request rate.
  await page
    .locator('figcaption b', { hasText: /^[1-9]/ })
    .first()
    .waitFor();
  expect(await barriersOn(page)).toEqual([]);

  await page.keyboard.press('/');
  await page.getByRole('table', { name: 'Most contended' }).getByRole('link', { name: BUSY }).waitFor();
  await page.getByLabel('Name begins with').fill('<img');
  const found = page.getByRole('table', { name: '1 lock', exact: true });
  await found.getByRole('link', { name: EVIL }).waitFor();
  await found.getByRole('cell', { name: 'mallory' }).waitFor();
  expect(await barriersOn(page)).toEqual([]);
  await page.getByLabel('Name begins with').fill(BUSY);
  await found.getByRole('link', { name: BUSY }).click();

  await page.getByRole('heading', { name: BUSY }).waitFor();
  const queue = page.getByRole('table', { name: 'Queue' }).getByRole('rowheader');
  await until(async () => expect(await queue.allTextContents()).toEqual(WAITERS));
  await page.getByRole('table', { name: 'History' }).getByText('granted').waitFor();
  expect(await barriersOn(page)).toEqual([]);
  await page.getByRole('button', { name: 'Release by force' }).click();
  const dialog = page.getByRole('dialog');
  await dialog.getByText(EVIL).waitFor();
  expect(await barriersOn(page)).toEqual([]);
  await dialog.getByLabel('Reason').fill('it hangs');
  await dialog.getByRole('button', { name: 'Release by force' }).click();
  await page.getByText('1 claim released by force.').waitFor();
  expect((await waits[0]).fencingToken).toBeGreaterThan(held.fencingToken);
  await page.getByText('by night shift: it hangs').waitFor();
  expect(await page.locator('img').count()).toBe(0);

  await pressByKeyboard(page.getByRole('link', { name: 'Contention' }));
  await page.getByRole('gridcell', { selected: true }).waitFor();
  await page.getByRole('group', { name: 'Legend' }).locator('.level-5').waitFor();
  // The minute in which the waiters began to wait.
  await page.getByRole('row', { name: BUSY }).locator('[role=gridcell]:not(.level-0)').first().click();
  await page.getByRole('table', { name: 'Locks at' }).getByRole('link', { name: BUSY }).waitFor();
  expect(await barriersOn(page)).toEqual([]);
  await page.getByRole('link', { name: 'Access' }).click();
  await page
    .getByRole('table', { name: 'API keys' })
    .getByRole('row', { name: /visitor.*file valid/ })
    .waitFor();
  expect(await barriersOn(page)).toEqual([]);
});

test('behind the supplied nginx, an admin releases a lock by force', async ({ skip }) => {
  if (browser === undefined || nginxMissing) return skip('no browser or no nginx');
  const nginx = await startNginx({ folder: folder.path, ports: [server.port] });
  onTestFinished(() => nginx.stop());
  const { name } = await client.acquire('/behind//nginx', { ttlMs: 60_000 });
  const page = await openPage(`#/lock/${encodeURIComponent(name)}`, nginx.url);
  await signIn(page, keys.admin);
  await page.getByRole('button', { name: 'Release by force' }).click();
  const dialog = page.getByRole('dialog');
  await dialog.getByLabel('Reason').fill('it hangs');
  await dialog.getByRole('button', { name: 'Release by force' }).click();
  await page.getByText('1 claim released by force.').waitFor();
  expect((await client.get(name)).holders).toEqual([]);
});

test('a reader with an access token sees the lock and is offered no forced release', async ({ skip }) => {
  if (browser === undefined) return skip('no browser');
  const page = await openPage(`#/lock/${encodeURIComponent(BUSY)}`);
  await signIn(page, { key: expiredToken });
  await page.getByText(/This access token was rejected: .*expired/).waitFor();
  await signIn(page, { key: `${token}…` });
  await page.getByText('This is not a key or token').waitFor();
  await signIn(page, { key: token });
  await page.getByRole('table', { name: 'Holder' }).waitFor();
  expect(await page.getByRole('button', { name: 'by force' }).count()).toBe(0);
  await page.getByRole('link', { name: 'Access' }).click();
  await page.getByText('visitor from elsewhere').first().waitFor();
  expect(await page.getByRole('table', { name: 'API keys' }).count()).toBe(0);
  await pressByKeyboard(page.getByRole('button', { name: 'Sign out' }));
  await page.getByLabel('API key or access token').waitFor();
});

test('a user whose token expires is signed out, and told why', async ({ skip }) => {
  if (browser === undefined) return skip('no browser');
  const page = await openPage(`#/lock/${encodeURIComponent(BUSY)}`);
  await signIn(page, { key: token });
  await page.getByRole('table', { name: 'Holder' }).waitFor();
  const headers = { authorization: `Bearer ${expiredToken}` };
  await page.route('**/v1/locks/*', (route) => route.continue({ headers }), { times: 1 });
  await page.getByText(/You have been signed out.*expired/).waitFor();
  await signIn(page, { key: token });
  await page.getByRole('heading', { name: BUSY }).waitFor();
});

test('a reader sees a job, and is offered no reset', async ({ skip }) => {
  if (browser === undefined) return skip('no browser');
  const headers = { authorization: `Bearer ${keys.admin.key}`, 'content-type': 'application/json' };
  await fetch(`${server.url}/v1/jobs/backup/skip`, { method: 'POST', headers, body: '{"key":"monday"}' });
  const page = await openPage('#/job/backup');
  await signIn(page, { key: token });
  await page.getByRole('cell', { name: 'skipped by night shift' }).waitFor();
  expect(await page.getByRole('main').getByRole('button').count()).toBe(0);
});

test.for(['**/v1/cluster', '**/v1/activity?*'])(
  'a worker is told once which right it lacks, without waiting for %s, and finds locks',
  async (stalled, { skip }) => {
    if (browser === undefined) return skip('no browser');
    const page = await openPage('');
    await page.route(stalled, () => {});
    await signIn(page, keys.worker);
    await page.getByText(/Could not load the overview.*lacks the right read/).waitFor();
    expect(await page.getByRole('alert').count()).toBe(1);
    expect(await page.locator('figure').count()).toBe(0);
    await page.getByRole('link', { name: 'Locks' }).click();
    await page.getByRole('link', { name: EVIL }).first().waitFor();
  },
);

test('the overview lists the gateways', async ({ skip }) => {
  if (browser === undefined) return skip('no browser');
  const page = await openPage('');
  const headers = { authorization: `Bearer ${keys.reader.key}` };
  const cluster = (await (await fetch(`${server.url}/v1/cluster`, { headers })).json()) as object;
  const gateways = [{ id: 'g', address: 'gateway-1:7420', version: '9.9.9', state: 'serving' }];
  await page.route('**/v1/cluster', (route) => route.fulfill({ json: { ...cluster, gateways } }));
  await signIn(page, keys.reader);
  await page.getByRole('table', { name: 'Gateways' }).getByText('gateway-1:7420').waitFor();
});

test('the overview names the alert whose condition holds, and keeps its range in the URL', async ({
  skip,
}) => {
  if (browser === undefined) return skip('no browser');
  const page = await openPage('');
  await editActivity(page, (activity) => withLatency(activity, activity.durations.boundsMs.indexOf(2_500)));
  const shortest = page.waitForResponse('**/v1/activity/history?rangeMs=300000');
  await signIn(page, keys.reader);
  expect((await (await shortest).json()).steps).not.toEqual([]);
  await page
    .getByRole('listitem')
    .filter({ hasText: /P95 was 2\.4 s.*HoldfastSlow/ })
    .waitFor();
  expect(await page.getByText('No problem found').count()).toBe(0);
  const lastDay = page.waitForResponse('**/v1/activity/history?rangeMs=86400000');
  await pressByKeyboard(page.getByRole('link', { name: '24 hours' }));
  expect([(await lastDay).status(), new URL(page.url()).hash]).toEqual([200, '#/?range=24h']);
});

test('the lock list is sorted and paged as its URL says, and admits when it is partial', async ({ skip }) => {
  if (browser === undefined) return skip('no browser');
  const acquire = (from: number, count: number) => {
    const op = (i: number) => ({
      op: 'acquire',
      name: `job-${i}`,
      ttlMs: 600_000,
      mode: i === 7 ? 'shared' : 'exclusive',
    });
    return post('/v1/batch', { ops: Array.from({ length: count }, (_, i) => op(from + i)) });
  };
  await acquire(1, 120);
  const page = await openPage('#/locks?prefix=job-&sort=-name&page=3');
  await signIn(page, keys.reader);
  const first = () => page.getByRole('rowheader').first().textContent();
  await until(async () => expect(await first()).toBe('job-20'));
  await page.getByRole('link', { name: 'Previous' }).click();
  await until(async () => expect(await first()).toBe('job-70'));
  await pressByKeyboard(page.getByRole('link', { name: 'Held for' }));
  await page.getByText('Page 1 of 3').waitFor();
  expect(new URL(page.url()).hash).toBe('#/locks?prefix=job-&sort=-held');
  await page.getByLabel('Mode').selectOption('shared');
  await until(async () =>
    expect(await page.getByRole('rowheader').allTextContents()).toEqual(['job-7 shared']),
  );
  await page.getByLabel('Name begins with').fill('nothing');
  await page.getByText('No held lock matches.').waitFor();
  await page.goBack();
  await until(async () => expect(await page.getByLabel('Name begins with').inputValue()).toBe('job-'));

  for (let from = 121; from < 5_000; from += 1_000) await acquire(from, 1_000);
  await page.goto(`${server.url}/console#/locks?prefix=job`);
  await page.getByText('only a part of the list: 5,000 matches').waitFor();
  await page.getByRole('link', { name: 'Next part' }).click();
  await page.getByText('only a part of the list: 120 matches').waitFor();
});

test('a section shows that it is loading, why it failed, and recovers', async ({ skip }) => {
  if (browser === undefined) return skip('no browser');
  const page = await openPage('#/contention');
  const next = () =>
    new Promise<Route>((resolve) => void page.route('**/v1/top/history?*', resolve, { times: 1 }));
  const stalled = next();
  await signIn(page, keys.reader);
  await page.getByRole('status').getByText('Loading the heat map').waitFor();
  const first = await stalled;
  const retried = next();
  await first.abort();
  await page
    .getByRole('alert')
    .getByText('Could not load the heat map. The service does not respond.')
    .waitFor();
  // The page retries by itself, and that request hangs.
  await retried;
  await page.getByRole('button', { name: 'Try again' }).click();
  await page.getByRole('grid').waitFor();
  await page.getByRole('gridcell', { name: 'unknown' }).first().waitFor();
  expect(await page.getByRole('alert').count()).toBe(0);

  await page.getByRole('link', { name: 'Overview' }).click();
  await page.getByText('in the only process').waitFor();
  await page.route('**/v1/activity?*', (route) => route.abort());
  await page.getByText('Health is unknown').waitFor();
  await page
    .getByRole('alert')
    .getByText(/Could not update the current activity.*Showing data from/)
    .waitFor();
});

test('the shards page shows owners, sizes and the progress of a move', async ({ skip }) => {
  if (browser === undefined) return skip('no browser');
  const page = await openPage('#/shards');
  await signIn(page, keys.reader);
  await page.getByText('No slots are moving').waitFor();
  await page
    .getByRole('table', { name: 'Slot owners' })
    .getByText(`127.0.0.1:${server.port}`)
    .first()
    .waitFor();
  await page.getByRole('table', { name: 'Shards' }).getByText('(no quota)').first().waitFor();
  const names = await page.getByRole('table', { name: 'Shards' }).getByRole('rowheader').allTextContents();
  const shards = [...names.map((text) => text.split(' ')[0]), 'added'].map((name) => ({
    name,
    engine: 'embedded',
  }));
  const wanted = { slots: 4_096, shards, movesPerSecond: 5 };
  const total = (
    (await post('/v1/shards/plan', wanted, keys.operator))['slotsToMove'] as number
  ).toLocaleString('en');
  await post('/v1/shards/apply', wanted, keys.operator);
  await page.getByRole('link', { name: 'Access' }).click();
  await page.getByRole('link', { name: 'Shards' }).click();
  await page.getByText(new RegExp(`^[1-9][\\d,]* of ${total} slots moved.*by day shift`)).waitFor();
  await page.getByRole('progressbar', { name: 'Slots are moving' }).waitFor();
  await post('/v1/shards/pause', {}, keys.operator);
  await page.getByRole('heading', { name: 'Move paused' }).waitFor();
  expect(await barriersOn(page)).toEqual([]);
});
