/**
 * `npm run bench -- console`: measures the CPU usage of a server with many held locks while viewers open and
 * watch a console page, and without viewers before and after.
 */
import type { Browser, BrowserContext } from 'playwright-core';
import { openChromium } from '../../../harness/servers/programs/chromium.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { type HoldfastServer, pause } from '../../../harness/servers/holdfast.ts';
import { fill } from '../../load/load.ts';
import { namesAmong, number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { startSystem } from '../../system/system.ts';
import { coresOf, Threads } from '../../system/threads.ts';

interface Options {
  readonly locks: number;
  readonly viewers: number;
  readonly seconds: number;
  readonly only: readonly PageName[];
}

const PAGES = { overview: '', locks: '#/locks', owner: '#/locks?owner=nobody', contention: '#/contention' };
type PageName = keyof typeof PAGES;

async function run({ locks, viewers, seconds, only }: Options, cluster: Cluster): Promise<object> {
  const rows: { what: string; cores: number }[] = [];
  const say = (what: string, cores: number): void => {
    rows.push({ what, cores });
    console.log(`${what}: ${(cores * 100).toFixed(2)} % of a core`);
  };
  const system = await startSystem(cluster, { store: 'embedded' });
  const [{ server }] = system.targets;
  const browser = await openChromium();
  if (browser === undefined) throw new Error('there is no browser');
  cluster.stopLater({ stop: () => browser.close() });
  await fill(system, locks);
  // Let the server finish the background work that the new locks cause.
  await pause(seconds * 250);
  const measureIdle = async (): Promise<void> =>
    say('no viewers', await coresDuring(server, () => pause(seconds * 500)));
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
  return { rows };
}

/** Opens each page in its own browser context, as if on a separate machine. */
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
  const threads = new Threads(server.pid);
  await work();
  return coresOf(threads.use());
}

const command = scenarioCommand('console')
  .option('--locks <n>', 'held locks', number, 100_000)
  .option('--viewers <n>', 'pages that are open at once', number, 10)
  .option('--seconds <s>', 'measured time per page', number, 50)
  .option('--only <page,…>', 'the pages to view', namesAmong(Object.keys(PAGES)), Object.keys(PAGES))
  .parse();
const options = command.opts<Options>();
await runScenario(command, (cluster) => run(options, cluster));
