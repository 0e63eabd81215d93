/** Tests that the console shows the truth about locks, and releases only the claims that it has shown. */
import { randomUUID } from 'node:crypto';
import { expect, onTestFinished, test } from 'vitest';
import { until } from '../../../harness/patience.ts';
import type { Claim } from '../http.ts';
import { barriersOn, pressByKeyboard } from './browser.ts';
import { useScene } from './scene.ts';

const LONG = { ttlMs: 600_000 };
const SEMAPHORE = { ...LONG, mode: 'semaphore', limit: 2 };

const scene = useScene();
const { open } = scene;

async function acquire(name: string, body: object): Promise<Claim> {
  const response = await scene.http.acquire(name, body);
  expect(response.status, JSON.stringify(response.body)).toBe(201);
  return response.body;
}

/** Resolves once the client is in the queue. It stays there until the server ends. */
async function enqueue(name: string, body: object): Promise<void> {
  const { queueLength } = (await scene.http.get(name)).body;
  const request = { body: { ...body, waitMs: 300_000 }, timeoutMs: 300_000 };
  scene.http.call('POST', `/v1/locks/${name}`, request).catch(() => {});
  await until(async () => (await scene.http.get(name)).body.queueLength > queueLength);
}

async function ownersOf(name: string): Promise<string[]> {
  return (await scene.http.get(name)).body.holders.map(({ owner }: { owner: string }) => owner);
}

// It comes first, because the ranking has only the oldest locks, and the other tests leave many.
test('a lock in a session shows the owner of the session wherever its holder appears', async () => {
  const session = await scene.http.call('POST', '/v1/sessions', { body: { ...LONG, owner: 'worker-7' } });
  await acquire('bound', { sessionId: session.body.sessionId });
  const page = await open('#/locks');
  await page.getByRole('table', { name: 'Longest held' }).getByText('worker-7').waitFor();
  await page.getByLabel('Owner is').fill('worker-7');
  const found = page.getByRole('table', { name: '1 lock', exact: true });
  await found.getByText('worker-7').waitFor();
  await pressByKeyboard(found.getByRole('link', { name: 'bound' }));
  await page.getByRole('table', { name: 'Holder' }).getByText('worker-7').waitFor();
  await page.getByRole('button', { name: 'Release by force' }).click();
  await page.getByRole('dialog').getByText('worker-7').waitFor();
  await page.keyboard.press('Escape');
  await page.locator('button:focus', { hasText: 'Release by force…' }).waitFor();
});

test('a forced release spares a holder that the dialog has not shown, and names the claim that had ended', async () => {
  const first = await acquire('pool', { ...SEMAPHORE, owner: 'first' });
  await acquire('pool', { ...SEMAPHORE, owner: 'second' });
  const page = await open('#/lock/pool');
  await pressByKeyboard(page.getByRole('button', { name: 'Release all 2' }));
  await page.getByRole('dialog').getByText(`fencing token ${first.fencingToken}`).waitFor();
  await scene.http.release('pool', first.lockToken);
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

test('the button beside a waiter ends only that wait, and a repetition says that none remains', async () => {
  await scene.http.acquire('awaited', { ...LONG, owner: 'keeper' });
  for (let i = 0; i < 3; i++) await enqueue('awaited', { ...LONG, owner: 'impatient' });
  const ids = async (): Promise<number[]> =>
    (await scene.http.call('GET', '/v1/locks/awaited?waiters=true')).body.waiters.map(
      (one: any) => one.waitId,
    );
  const [first, second, third] = await ids();
  const page = await open('#/lock/awaited');
  const buttons = page.getByRole('table', { name: 'Queue' }).getByRole('button', { name: 'Cancel wait' });
  await pressByKeyboard(buttons.nth(1));
  await page.getByRole('dialog').getByText(`wait ${second}`).waitFor();
  expect(await barriersOn(page)).toEqual([]);
  await page.getByLabel('Reason').fill('a deadlock');
  await page.keyboard.press('Enter');
  await page.locator('[role=status]:focus', { hasText: '1 wait cancelled:' }).waitFor();
  expect([await ids(), await ownersOf('awaited')]).toEqual([[first, third], ['keeper']]);

  await buttons.first().click();
  await scene.http.call('POST', '/v1/locks/awaited/cancel-wait', {
    body: { waitId: first, reason: 'earlier' },
  });
  await page.getByLabel('Reason').fill('again');
  await page.keyboard.press('Enter');
  await page.getByText('No such wait remains.').waitFor();
  expect(await ids()).toEqual([third]);
  await scene.http.call('POST', '/v1/locks/awaited/cancel-wait', { body: { waitId: third, reason: 'done' } });
});

test("a deadlock's banner ends a wait in the cycle, and not that of an older bystander", async () => {
  await acquire('left', { ...LONG, owner: 'alice' });
  await acquire('right', { ...LONG, owner: 'bob' });
  await enqueue('left', { ...LONG, owner: 'bystander' });
  await enqueue('left', { ...LONG, owner: 'bob' });
  await enqueue('right', { ...LONG, owner: 'alice' });
  const page = await open('#/locks');
  await pressByKeyboard(page.getByRole('button', { name: 'Cancel wait of bob' }));
  await page.getByRole('list', { name: 'The waits that end' }).getByText('bob').waitFor();
  expect(await barriersOn(page)).toEqual([]);
  await page.getByLabel('Reason').fill('a deadlock');
  await page.keyboard.press('Enter');
  await page.getByRole('list', { name: 'The waits that have ended' }).getByText('bob').waitFor();
  const { body } = await scene.http.call('GET', '/v1/locks/left?waiters=true');
  expect(body.waiters).toMatchObject([{ owner: 'bystander' }]);
  for (const [name, owner] of Object.entries({ left: 'bystander', right: 'alice' }))
    await scene.http.call('POST', `/v1/locks/${name}/cancel-wait`, { body: { owner, reason: 'done' } });
});

test('a double click releases the holders once, and not the waiters who follow them', async () => {
  for (const owner of ['a', 'b']) await acquire('clicks', { ...SEMAPHORE, owner });
  for (const owner of ['c', 'd']) await enqueue('clicks', { ...SEMAPHORE, owner });
  const page = await open('#/lock/clicks');
  const releases: string[] = [];
  page.on('request', (request) => void (request.method() === 'DELETE' && releases.push(request.url())));
  await page.getByRole('button', { name: 'Release all 2' }).click();
  await page.getByLabel('Reason').fill('they hang');
  await page.evaluate(
    `{ const button = document.querySelector('.danger'); button.click(); button.click(); }`,
  );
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
  await page.getByText('it is unknown what ended it.').waitFor();
  expect(await page.getByText('released by force.').count()).toBe(0);
  expect(await ownersOf('retried')).toEqual(['next']);
});

test('the old holder is gone by the time that a forced release is reported', async () => {
  await acquire('gone', { ...LONG, owner: 'old holder' });
  const page = await open('#/lock/gone');
  await page.getByRole('button', { name: 'Release by force' }).click();
  await page.route('**/v1/locks/gone?waiters=true', () => {});
  await page.getByLabel('Reason').fill('it hangs');
  await page.keyboard.press('Enter');
  await page.getByText('1 claim released by force.').waitFor();
  expect(await page.getByRole('table', { name: 'Holder' }).count()).toBe(0);
});

test('"With waiters" finds a waiter that came after the list was loaded', async () => {
  await acquire('late', { ...LONG, owner: 'early' });
  const page = await open('#/locks?prefix=late');
  await page.getByRole('table', { name: '1 lock' }).waitFor();
  await enqueue('late', LONG);
  await page.getByLabel('With waiters').check();
  await page.getByRole('row', { name: /^late early .* 1$/ }).waitFor({ timeout: 10_000 });
  expect(await barriersOn(page)).toEqual([]);
});

test('the pager leaves the focus on the link that was pressed', async () => {
  await scene.http.batch(
    Array.from({ length: 120 }, (_, i) => ({ op: 'acquire', name: `paged-${i}`, ...LONG })),
  );
  const page = await open('#/locks?prefix=paged-');
  await page.getByRole('link', { name: 'Next' }).focus();
  for (const shown of ['Page 2 of 3', 'Page 3 of 3']) {
    await page.keyboard.press('Enter');
    await page.getByText(shown).waitFor();
    expect(await page.locator(':focus').textContent()).toBe('Next');
  }
  expect(await barriersOn(page)).toEqual([]);
});

test.for(['team/db', 'team?db', 'team 100%'])('a typed address opens the lock %s', async (name) => {
  await acquire(name, { ...LONG, owner: 'the right one' });
  const page = await open(`#/lock/${name}`);
  expect(await page.getByRole('heading', { level: 1 }).textContent()).toBe(name);
  await page.getByRole('table', { name: 'Holder' }).getByText('the right one').waitFor();
});

test('sorting by age keeps the focus, and each holder shows its age', async () => {
  for (const owner of ['a', 'b']) await acquire('aged', { ...LONG, mode: 'shared', owner });
  const page = await open('#/locks?prefix=aged');
  await pressByKeyboard(page.getByRole('link', { name: 'Held for' }));
  await page.locator('th[aria-sort=descending] a:focus').waitFor();
  await page.getByRole('link', { name: 'aged', exact: true }).click();
  await page
    .getByRole('table', { name: 'Holders' })
    .getByRole('row', { name: /^b \d+ s \d+ min/ })
    .waitFor();
  await page.getByRole('button', { name: 'Release all 2' }).click();
  await page.getByLabel('Reason').fill('  ');
  await page.keyboard.press('Enter');
  await page.locator('#reason:invalid').waitFor();
  expect(await ownersOf('aged')).toEqual(['a', 'b']);
});

test('a ranked lock does not age beyond its data, and a new search drops it once it is released', async () => {
  const page = await open('#/locks');
  const holders = [{ owner: 'gone', fencingToken: 1, mode: 'exclusive', expiresInMs: 1_000 }];
  const json = { locks: [{ name: 'ended', heldMs: 5_000, queueLength: 0, holders }], missing: [] };
  await page.route('**/v1/top?by=held*', (route) => route.fulfill({ json }));
  await page.reload();
  const row = page.getByRole('row', { name: /^ended/ });
  await row.waitFor();
  await page
    .getByText(/As of .*\(([2-9]|\d\d) s ago\)/)
    .last()
    .waitFor();
  expect(await row.innerText()).toMatch(/^ended\s+5 s/);
  json.locks = [];
  await page.getByRole('button', { name: 'Search again' }).click();
  await page.getByText('Longest held: none').waitFor();
});

test('a session is looked up without its id in a URL', async () => {
  const { sessionId } = (await scene.http.call('POST', '/v1/sessions', { body: { owner: 'worker-8' } })).body;
  const page = await open('#/access');
  const request = page.waitForRequest(/v1\/sessions/);
  await page.getByLabel('Look up a session').fill(sessionId);
  await page.keyboard.press('Enter');
  expect((await request).url()).not.toContain(sessionId);
  await page.getByText('worker-8: the session ends at').waitFor();
  await page.getByLabel('Look up a session').fill(randomUUID());
  await page.keyboard.press('Enter');
  await page.getByText('or belongs to another principal').waitFor();
});

test('the search offers the page of a free lock, whose history loads to its end', async () => {
  const ops = Array.from({ length: 60 }, () => randomUUID()).flatMap((lockToken) => [
    { op: 'acquire', name: 'free', lockToken },
    { op: 'release', name: 'free', lockToken },
  ]);
  await scene.http.batch(ops);
  const page = await open('#/locks?search');
  await page.locator('#prefix:focus').waitFor();
  await page.keyboard.type('free');
  await pressByKeyboard(page.getByRole('link', { name: 'free', exact: true }));
  const older = page.getByRole('button', { name: 'Load older events' });
  await page.getByText('Only the newest 50 events').waitFor();
  await pressByKeyboard(older);
  await page.getByText('Only the newest 100 events').waitFor();
  await pressByKeyboard(older);
  await page.getByText('All 120 events').waitFor();
  await page.getByText('Not updated since').waitFor();
  expect(await page.getByRole('cell', { name: 'granted' }).count()).toBe(60);
  expect(await barriersOn(page)).toEqual([]);
  await pressByKeyboard(page.getByRole('button', { name: 'Show the newest' }));
  await page.getByText('Only the newest 50 events').waitFor();
});

test('names that differ only in their spaces look different', async () => {
  const names = ['s p', 's p ', ' s p', 's  p', 's   p', 's\u00a0p'];
  for (const name of names) await acquire(name, { ...LONG, owner: 'spaces' });
  const page = await open('#/locks?owner=spaces');
  const links = page.getByRole('table', { name: '6 locks' }).getByRole('rowheader').getByRole('link');
  await links.first().waitFor();
  expect((await links.allTextContents()).sort()).toEqual(names.sort());
  const pictures = new Set<string>();
  for (const link of await links.all()) pictures.add((await link.screenshot()).toString('base64'));
  expect(pictures.size).toBe(names.length);
  expect(await page.locator('tbody .space').count()).toBe(8);
  expect(await barriersOn(page)).toEqual([]);
});

test('a time that is only a lower bound says so', async () => {
  await acquire('old', LONG);
  await enqueue('old', LONG);
  const page = await open('#/locks?prefix=old');
  // Only the claims of an older version lack their time.
  const state = (await scene.http.call('GET', '/v1/locks/old?waiters=true')).body;
  const json = { ...state, heldAtLeast: true, waiters: [{ ...state.waiters[0], waitedAtLeast: true }] };
  await page.route('**/v1/locks/old?*', (route) => route.fulfill({ json }));
  await page.getByRole('link', { name: 'old', exact: true }).click();
  await page.getByText(/^Held for at least \d+ s/).waitFor();
  await page.getByRole('table', { name: 'Queue' }).getByText('at least').waitFor();
});

test('a busy lock whose next grant is being stored is not shown as free', async () => {
  const page = await open('#/locks');
  const waiters = [{ owner: 'next', mode: 'exclusive', waitedMs: 2_000 }];
  const locks = [{ name: 'hot', holders: [], holderCount: 1, waiters, queueLength: 1 }];
  const json = { locks, cycles: [], truncated: false, missing: [] };
  await page.route('**/v1/waits?*', (route) => route.fulfill({ json }));
  await page
    .getByRole('table', { name: 'Longest waits' })
    .getByText('changing hands', { exact: true })
    .waitFor();
});

test('while the server is frozen, every table is marked with its age, and its times stand still', async () => {
  await acquire('stuck', { ...LONG, owner: 'holder' });
  await enqueue('stuck', { ...LONG, owner: 'waiter' });
  const [list, lock] = [await open('#/locks'), await open('#/lock/stuck')];
  const tables = [
    ...['Most contended', 'Longest held', /^\d+ locks?/].map((name) => list.getByRole('table', { name })),
    ...['Holder', 'Queue', 'History'].map((name) => lock.getByRole('table', { name })),
  ];
  for (const table of tables) await table.waitFor();
  scene.server.signal('SIGSTOP');
  onTestFinished(() => scene.server.signal('SIGCONT'));
  for (const table of tables) await table.getByText(/out of date: \d+ s old/).waitFor();
  const queue = lock.getByRole('table', { name: 'Queue' });
  const [age, waited] = [queue.locator('caption'), queue.locator('tbody')];
  const before = [await age.textContent(), await waited.textContent()];
  await until(async () => (await age.textContent()) !== before[0]);
  expect(await waited.textContent()).toBe(before[1]);
  for (const page of [list, lock]) expect(await barriersOn(page)).toEqual([]);
  scene.server.signal('SIGCONT');
  for (const page of [list, lock])
    await until(async () => (await page.getByText('out of date').count()) === 0);
});
