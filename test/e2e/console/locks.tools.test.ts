/** Tests that the console shows the truth about locks, and releases only the claims that it has shown. */
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { type HoldfastServer, startHoldfast, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { openChromium } from '../../../harness/servers/programs/chromium.ts';
import { type Claim, HttpClient } from '../http.ts';
import { barriersOn, openConsole, pressByKeyboard } from './browser.ts';

const LONG = { ttlMs: 600_000 };
const SEMAPHORE = { ...LONG, mode: 'semaphore', limit: 2 };

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let server: HoldfastServer;
let http: HttpClient;
let browser: Browser | undefined;

beforeAll(async () => {
  folder = await temporaryFolder();
  server = await startHoldfast({ folder: folder.path, args: ['--audit', join(folder.path, 'audit')] });
  http = new HttpClient(server.url);
  browser = await openChromium();
});

beforeEach(({ skip }) => skip(browser === undefined, 'no browser'));

afterAll(async () => {
  await browser?.close();
  await server?.kill();
  await folder?.remove();
});

const open = (hash: string): Promise<Page> => openConsole(browser!, server.url, hash);

async function acquire(name: string, body: object): Promise<Claim> {
  const response = await http.acquire(name, body);
  expect(response.status, JSON.stringify(response.body)).toBe(201);
  return response.body;
}

/** Resolves once the client is in the queue. It stays there until the server ends. */
async function enqueue(name: string, body: object): Promise<void> {
  const { queueLength } = (await http.get(name)).body;
  const request = { body: { ...body, waitMs: 300_000 }, timeoutMs: 300_000 };
  http.call('POST', `/v1/locks/${name}`, request).catch(() => {});
  await until(async () => (await http.get(name)).body.queueLength > queueLength);
}

async function ownersOf(name: string): Promise<string[]> {
  return (await http.get(name)).body.holders.map(({ owner }: { owner: string }) => owner);
}

test('a forced release spares a holder that the dialog has not shown, and names the claim that had ended', async () => {
  const first = await acquire('pool', { ...SEMAPHORE, owner: 'first' });
  await acquire('pool', { ...SEMAPHORE, owner: 'second' });
  const page = await open('#/lock/pool');
  await pressByKeyboard(page.getByRole('button', { name: 'Release all 2' }));
  await page.getByRole('dialog').getByText(`fencing token ${first.fencingToken}`).waitFor();
  await http.release('pool', first.lockToken);
  await acquire('pool', { ...SEMAPHORE, owner: 'newcomer' });
  await page.getByRole('table', { name: 'Holders' }).getByText('newcomer').waitFor();
  expect(await barriersOn(page)).toEqual([]);
  await page.getByLabel('Reason').fill('they hang');
  await page.keyboard.press('Enter');
  await page.getByRole('dialog').waitFor({ state: 'detached' });
  expect(await ownersOf('pool')).toEqual(['newcomer']);
  expect(await page.locator('[role=status]:focus').textContent()).toBe(
    `1 claim released by force. 1 claim had already ended:first fencing token ${first.fencingToken}`,
  );
  expect(await barriersOn(page)).toEqual([]);
});

test('a double click releases the holders once, and not the waiters who follow them', async () => {
  for (const owner of ['a', 'b']) await acquire('clicks', { ...SEMAPHORE, owner });
  for (const owner of ['c', 'd']) await enqueue('clicks', { ...SEMAPHORE, owner });
  const page = await open('#/lock/clicks');
  const releases: string[] = [];
  page.on('request', (request) => void (request.method() === 'DELETE' && releases.push(request.url())));
  await page.getByRole('button', { name: 'Release all 2' }).click();
  await page.getByLabel('Reason').fill('they hang');
  await page.evaluate(`{ const button = document.querySelector('.danger'); button.click(); button.click(); }`);
  await page.getByText('2 claims released by force.').waitFor();
  expect(await ownersOf('clicks')).toEqual(['c', 'd']);
  expect(releases).toHaveLength(2);
});

test('a forced release whose response is lost can be retried', async () => {
  await acquire('retried', { ...LONG, owner: 'stuck' });
  await enqueue('retried', { ...LONG, owner: 'next' });
  const page = await open('#/lock/retried');
  await page.route(/force=true/, (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await page.getByRole('button', { name: 'Release by force' }).click();
  await page.getByLabel('Reason').fill('ü'.repeat(129));
  await page.keyboard.press('Enter');
  await page.getByText('The reason is too long').waitFor();
  await page.getByLabel('Reason').fill('it hangs');
  await page.keyboard.press('Enter');
  await page.getByText('1 claim may still be held. It is safe to try again.').waitFor();
  await page.keyboard.press('Enter');
  await page.getByText('1 claim released by force.').waitFor();
  expect(await ownersOf('retried')).toEqual(['next']);
});

test.for(['team/db', 'team?db', 'team 100%'])('a typed address opens the lock %s', async (name) => {
  await acquire(name, { ...LONG, owner: 'the right one' });
  const page = await open(`#/lock/${name}`);
  expect(await page.getByRole('heading', { level: 1 }).textContent()).toBe(name);
  await page.getByRole('table', { name: 'Holder' }).getByText('the right one').waitFor();
});
