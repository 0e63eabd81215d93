/**
 * `npm run bench:console`: measures how much of a core a server with many held locks uses
 * while people look at a page of the console, the opening of the page included, and while
 * nobody looks, before and after.
 */
import { Command } from 'commander';
import type { Browser, BrowserContext } from 'playwright-core';
import { CpuSampler } from '../../loadtest/cpu.ts';
import { openChromium } from '../../test/servers/programs/chromium.ts';
import { runWithCluster, type Cluster } from '../../test/servers/cluster.ts';
import { type HoldfastServer, pause } from '../../test/servers/holdfast.ts';
import { runLoadDriver } from '../children.ts';

interface Options {
  readonly locks: number;
  readonly viewers: number;
  readonly seconds: number;
  readonly only: readonly PageName[];
}

const PAGES = { overview: '', locks: '#/locks', owner: '#/locks?owner=nobody', contention: '#/contention' };
type PageName = keyof typeof PAGES;

async function run({ locks, viewers, seconds, only }: Options, cluster: Cluster): Promise<void> {
  const server = await cluster.startHoldfast();
  const browser = await openChromium();
  if (browser === undefined) throw new Error('there is no browser');
  cluster.stopLater({ stop: () => browser.close() });
  const load = { url: server.wsUrl, workload: 'hold', rate: 100_000, seconds: 1, warmupSeconds: 0 };
  await runLoadDriver({ ...load, names: locks }, new Map());
  // What it has just stored is tidied up meanwhile.
  await pause(seconds * 250);
  const measureIdle = async (): Promise<void> =>
    say('nobody looks', await coresDuring(server, () => pause(seconds * 500)));
  await measureIdle();
  for (const page of only) {
    const views: BrowserContext[] = [];
    const cores = await coresDuring(server, async () => {
      views.push(...(await openViews(browser, viewers, `${server.url}/console${PAGES[page]}`)));
      await pause(seconds * 1_000);
    });
    say(`${viewers} viewers of ${page}`, cores);
    for (const view of views) await view.close();
  }
  await measureIdle();
}

function say(what: string, cores: number): void {
  process.stdout.write(`${what}: ${(cores * 100).toFixed(2)} % of a core\n`);
}

/** Each in a context of its own, as if on a machine of its own. */
function openViews(browser: Browser, count: number, url: string) {
  return Promise.all(
    Array.from({ length: count }, async () => {
      const view = await browser.newContext();
      await (await view.newPage()).goto(url);
      return view;
    }),
  );
}

async function coresDuring(server: HoldfastServer, work: () => Promise<void>): Promise<number> {
  const sampler = new CpuSampler(new Map([['server', server.pid]]));
  const from = performance.timeOrigin + performance.now();
  await work();
  sampler.stop();
  return sampler.between(from, Infinity).get('server')!.total;
}

const options = new Command('console')
  .option('--locks <n>', 'held locks', Number, 100_000)
  .option('--viewers <n>', 'pages that are open at once', Number, 10)
  .option('--seconds <s>', 'for each page', Number, 50)
  .option('--only <page,…>', Object.keys(PAGES).join(', '), (text) => text.split(','), Object.keys(PAGES))
  .parse()
  .opts<Options>();
await runWithCluster('console', (cluster) => run(options, cluster));
