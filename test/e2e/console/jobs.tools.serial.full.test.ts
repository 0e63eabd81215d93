/** Tests the console's pages of jobs. */
import { expect, test } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { succeed } from '../api/jobs.ts';
import { lockPath } from '../http.ts';
import { barriersOn, pressByKeyboard } from './browser.ts';
import { useScene } from './scene.ts';

const scene = useScene();

/** Without an outcome, the firing keeps running. */
async function run(name: string, firing: string, outcome?: 'succeeded' | 'failed'): Promise<void> {
  const { status, body } = await scene.http.acquire(name, { firing, owner: 'web-1', ttlMs: 600_000 });
  expect(status).toBe(201);
  const headers = { 'holdfast-lock-token': body.lockToken };
  if (outcome) await scene.http.call('DELETE', `${lockPath(name)}?outcome=${outcome}`, { headers });
}

test('the list shows failed jobs first, and leads to the firings of a job', async () => {
  await run('list/archive', '2027-01-04', 'succeeded');
  await run('list/import', '2027-01-04');
  await run('list/report', '2027-01-03', 'succeeded');
  await run('list/report', '2027-01-04', 'failed');
  await run('list/sync', '2027-01-04');
  await scene.http.call('DELETE', `${lockPath('list/sync')}?force=true&reason=test`);
  const page = await scene.open('');
  await pressByKeyboard(page.getByRole('link', { name: 'Jobs' }));
  const jobs = page.getByRole('table', { name: '4 jobs, 2 failed or lost' });
  await jobs.waitFor();
  expect(await jobs.locator('tbody tr').allInnerTexts()).toEqual(
    ['report.*failed', 'sync.*lost', 'import.*running', 'archive.*succeeded'].map((start) =>
      expect.stringMatching(
        new RegExp(`^list/${start}\\s+[\\d: -]+\\s+[\\d.]+ m?s\\s+web-1\\s+1\\s*(2027-01-04)?$`),
      ),
    ),
  );
  expect(await barriersOn(page)).toEqual([]);
  await page.getByLabel('Name begins with').fill('list/r');
  await pressByKeyboard(page.getByRole('table', { name: '1 job,' }).getByRole('link'));
  const keys = page.getByRole('table', { name: 'Firings' }).getByRole('rowheader');
  await until(async () => expect(await keys.allTextContents()).toEqual(['2027-01-04', '2027-01-03']));
  expect(await barriersOn(page)).toEqual([]);
});

test('a failure shows while the next firing runs, also on the overview', async () => {
  await run('backup', 'monday', 'failed');
  await run('backup', 'tuesday');
  const page = await scene.open('#/jobs?prefix=backup');
  await page
    .getByRole('table', { name: '1 job, 1 failed' })
    .getByRole('row', { name: /tuesday running after a failure .* monday$/ })
    .waitFor();
  await page.getByRole('link', { name: 'Overview' }).click();
  await page.getByText(/failed: backup/).waitFor();
  expect(await page.getByText('No problem found').count()).toBe(0);
  expect(await barriersOn(page)).toEqual([]);
});

test('a failure shows while its own firing is retried', async () => {
  await run('retried', 'monday', 'failed');
  await run('retried', 'monday');
  const page = await scene.open('#/jobs?prefix=retried');
  await page.getByRole('table', { name: '1 job, 1 failed' }).getByText('after a failure').waitFor();
});

test('an admin skips a failed firing, and resets an old success', async () => {
  await succeed(
    scene.http,
    Array.from({ length: 60 }, (_, i) => ['db/migrate', `v${i}`] as const),
  );
  await run('db/migrate', 'v60', 'failed');
  const page = await scene.open('#/job/db/migrate');
  await pressByKeyboard(page.getByRole('button', { name: 'Skip v60' }));
  await page.getByRole('dialog').waitFor();
  expect(await barriersOn(page)).toEqual([]);
  await pressByKeyboard(page.getByRole('dialog').getByRole('button', { name: 'Skip' }));
  await page.getByText('The firing v60 is skipped.').waitFor();
  await page.getByRole('row', { name: /^v60 skipped .* web-1 1 / }).waitFor();
  expect((await scene.http.acquire('db/migrate', { firing: 'v60' })).body.code).toBe('already_succeeded');

  await page.getByRole('button', { name: 'Load older firings' }).click();
  await page.getByRole('button', { name: 'Reset v0' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Reset' }).click();
  await page.getByText('The firing v0 was reset').waitFor();
  await run('db/migrate', 'v0');
});

test('an admin skips a firing of a job that has no record', async () => {
  const page = await scene.open('#/jobs?prefix=holiday');
  await pressByKeyboard(page.getByRole('link', { name: 'Open the job holiday' }));
  await page.getByLabel('Key of a firing to skip').fill('<b>24.12. ');
  expect(await barriersOn(page)).toEqual([]);
  await pressByKeyboard(page.getByRole('button', { name: 'Skip a firing' }));
  const dialog = page.getByRole('dialog');
  for (const doubt of ['I have checked its name', 'The spaces around the key']) {
    await pressByKeyboard(dialog.getByRole('button', { name: 'Skip' }));
    await dialog.getByLabel(doubt).and(page.locator(':focus:invalid')).check();
  }
  expect(await barriersOn(page)).toEqual([]);
  await pressByKeyboard(dialog.getByRole('button', { name: 'Skip' }));
  await page.getByRole('row', { name: /^<b>24\.12\. *space +skipped/ }).waitFor();
  expect((await scene.http.acquire('holiday', { firing: '<b>24.12. ' })).body.code).toBe('already_succeeded');
});

test("the duration of a running firing ignores the viewer's clock", async () => {
  await run('import', 'today');
  const page = await scene.open('#/job/import');
  await page.clock.setSystemTime(Date.now() + 50 * 3_600_000);
  await page.reload();
  expect(await page.getByRole('row', { name: 'today running' }).innerText()).toMatch(/:\d\d\s+[\d.]+ m?s\s/);
});

test('a reset spares a success that the dialog has not shown', async () => {
  await run('billing', 'march', 'failed');
  const page = await scene.open('#/job/billing');
  await page.getByRole('button', { name: 'Reset march' }).click();
  await run('billing', 'march', 'succeeded');
  await page.getByRole('dialog').getByRole('button', { name: 'Reset' }).click();
  await page.getByText('this firing has changed meanwhile').waitFor();
  expect((await scene.http.acquire('billing', { firing: 'march' })).body.code).toBe('already_succeeded');
});
