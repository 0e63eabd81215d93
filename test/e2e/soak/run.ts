/** One run of the soak test: deploy ─► load and events ─► stop the load ─► checks ─► report. */
import { once } from 'node:events';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { runWithCluster } from '../../../harness/servers/cluster.ts';
import { Random } from '../../../harness/random.ts';
import { Clients } from './clients.ts';
import { Deployment } from './deployment.ts';
import { runEvents } from './events.ts';
import { checkCache, checkHistory, checkLevel, History } from './history.ts';
import type { Certificate } from './secrets.ts';
import { checkArchive, checkUsage, Sampler } from './stored.ts';

export interface SoakOptions {
  readonly minutes: number;
  readonly seed: number;
  readonly reports: string;
  /** The servers alternate between these. This process trusts their authority. */
  readonly certificates: readonly Certificate[];
}

const PROBLEMS_SHOWN = 20;

/** Returns the broken promises. */
async function soak(deployment: Deployment, history: History, options: SoakOptions): Promise<string[]> {
  const random = new Random(options.seed);
  const clients = new Clients(deployment, history, random.fork('clients'));
  const sampler = new Sampler(deployment, history);
  try {
    await runEvents(deployment, history, random.fork('events'), options.minutes * 60_000);
  } finally {
    await sampler.stop();
    await clients.stop();
  }
  return [
    ...checkHistory(history),
    ...checkLevel(history.samples.map(({ etcdBytes }) => etcdBytes)),
    ...(await checkUsage(deployment, history)),
    ...(await checkArchive(deployment, history)),
    ...checkCache(history),
    ...deployment.unexpectedEnds(),
  ];
}

async function keep(
  folder: string,
  history: History,
  problems: string[],
  deployment: Deployment,
): Promise<void> {
  await mkdir(folder, { recursive: true });
  await writeFile(join(folder, 'history.json'), JSON.stringify({ problems, ...history }));
  for (const [name, text] of deployment.logs()) await writeFile(join(folder, `${name}.log`), text);
  console.log(`the history and the logs are in ${folder}`);
}

const [options] = (await once(process, 'message')) as [SoakOptions];
process.disconnect!();
console.log(`npm run test:soak -- --minutes ${options.minutes} --seed ${options.seed}`);
const { length } = await runWithCluster('soak', async (cluster) => {
  const history = new History();
  const deployment = new Deployment(cluster, options.certificates);
  const problems = await deployment
    .start()
    .then(() => soak(deployment, history, options))
    .catch((error: Error) => [error.stack ?? error.message, ...checkHistory(history)]);
  console.log([history.summary(), ...problems.slice(0, PROBLEMS_SHOWN)].join('\n'));
  if (problems.length > 0)
    await keep(join(options.reports, `soak-${options.seed}`), history, problems, deployment);
  return problems;
});
console.log(length === 0 ? 'every promise was kept' : `${length} problems`);
process.exitCode = length === 0 ? 0 : 1;
