/** `npm run bench -- screenshots`: the docs' pictures of the console, taken under the load of the profile `steady`. */
import { join } from 'node:path';
import type { Browser } from 'playwright-core';
import { Holdfast } from '../../src/client/index.ts';
import { pause, ROOT } from '../../harness/servers/holdfast.ts';
import { openChromium } from '../../harness/servers/programs/chromium.ts';
import { applyLoad } from '../load/load.ts';
import { number, runScenario, scenarioCommand } from '../runner/scenario.ts';
import { applyWeights } from '../system/shards.ts';
import { type RunningSystem, startSystem } from '../system/system.ts';

const LOAD = { workload: 'client-example', rate: 66_667, sockets: 8, opsPerFrame: 64, warmupSeconds: 0 };
/** The load goes on for this long while the pictures are taken. */
const PICTURES_SECONDS = 25;
/** A page needs two responses for its rates. */
const PAGE_MS = 5_000;
const LOCK = 'reports/nightly';
const CONTENDERS = 4;
const HOLD_MS = 2_000;
const MOVES_PER_SECOND = 150;

const command = scenarioCommand('screenshots')
  .option('--seconds <s>', 'the load before the first picture, which the charts show', number, 300)
  .option('--out <folder>', 'write the pictures here', join(ROOT, 'docs/figures'))
  .parse();
const { seconds, out } = command.opts<{ seconds: number; out: string }>();

async function contend(client: Holdfast, owner: string, signal: AbortSignal): Promise<void> {
  const options = { owner, ttlMs: 30_000, waitMs: 300_000, signal };
  try {
    for (;;) await client.using(LOCK, options, () => pause(HOLD_MS));
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}

async function takePicture(browser: Browser, url: string, name: string): Promise<string> {
  const path = join(out, `console-${name}.png`);
  const page = await browser.newPage({ viewport: { width: 1_200, height: 320 } });
  await page.goto(url);
  await pause(PAGE_MS);
  await page.getByText(/^Loading/).waitFor({ state: 'hidden' });
  await page.screenshot({ path, fullPage: true });
  await page.close();
  return path;
}

async function pictureOfLock(browser: Browser, url: string): Promise<string> {
  await using client = new Holdfast({ url });
  const done = new AbortController();
  const page = `${url}/console#/lock/${encodeURIComponent(LOCK)}`;
  const [picture] = await Promise.all([
    takePicture(browser, page, 'lock').finally(() => done.abort()),
    ...Array.from({ length: CONTENDERS }, (_, i) => contend(client, `report-worker-${i + 1}`, done.signal)),
  ]);
  return picture;
}

/** One job has failed, one is running, and the others have succeeded. */
async function pictureOfJobs(browser: Browser, url: string): Promise<string> {
  await using client = new Holdfast({ url });
  const today = new Date().toISOString().slice(0, 10);
  const run = <T>(name: string, owner: string, work: () => Promise<T>) =>
    client.once(name, today, { owner }, work);
  await run('backup/orders', 'cron-1', () => pause(HOLD_MS));
  await run('sessions/cleanup', 'cron-2', () => pause(HOLD_MS / 10));
  await run('billing/invoices', 'cron-2', () =>
    pause(HOLD_MS / 2).then(() => Promise.reject(new Error('on purpose'))),
  ).catch(() => {});
  let picture = '';
  await run(
    'search/reindex',
    'cron-1',
    async () => (picture = await takePicture(browser, `${url}/console#/jobs`, 'jobs')),
  );
  return picture;
}

async function picturesUnderLoad(browser: Browser, system: RunningSystem): Promise<string[]> {
  const pages = `${system.targets[0].server.url}/console#/`;
  await pause(seconds * 1_000);
  const overview = await takePicture(browser, pages, 'overview');
  await system.cluster.startShards(1);
  const [shards] = await Promise.all([
    takePicture(browser, `${pages}shards`, 'shards'),
    applyWeights(system, [1, 1], MOVES_PER_SECOND),
  ]);
  return [overview, shards];
}

await runScenario(command, async (cluster) => {
  const browser = await openChromium();
  if (browser === undefined) throw new Error('screenshots need Chromium');
  cluster.stopLater({ stop: () => browser.close() });
  // Under the load, the audit log may lag behind, and this page would wait for its history.
  const audited = await startSystem(cluster, { audit: true });
  const lock = await pictureOfLock(browser, audited.targets[0].server.url);
  const jobs = await pictureOfJobs(browser, audited.targets[0].server.url);
  await audited.cluster.kill();
  const system = await startSystem(cluster);
  const [pictures] = await Promise.all([
    picturesUnderLoad(browser, system),
    applyLoad(system, { ...LOAD, seconds: seconds + PICTURES_SECONDS }),
  ]);
  return { pictures: [lock, jobs, ...pictures] };
});
