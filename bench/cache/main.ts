/**
 * `npm run bench:cache`: tests the guarantees of cached reads, with three processes on one etcd.
 *
 *   check   compares every response with the owner's while faults are injected into Redis
 *   locks   compares lock ops with and without a cache
 *
 * It exits with 1 if a response was wrong or more than a second old, or if the cache slows down lock ops.
 */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Command, Option } from 'commander';
import type { LoadResult } from '../../loadtest/results/result.ts';
import { printToStderr as say } from '../../src/cli/dev/programs/provide.ts';
import { runWithCluster, type Cluster } from '../../test/servers/cluster.ts';
import { ROOT } from '../../test/servers/holdfast.ts';
import type { Processes } from '../../test/servers/processes.ts';
import { type Measured, runLoadDriver } from '../children.ts';
import { scrape } from '../scrape.ts';
import { FAULTY, type FaultyRedis } from './faults.ts';
import { locks, type LocksOptions } from './locks.ts';
import { Releases } from './releases.ts';

interface CheckOptions {
  readonly rate: number;
  readonly seconds: number;
  readonly redis: keyof typeof FAULTY;
  readonly every: number;
}

const PROCESSES = 3;
const SOCKETS = 12;
const CHECKED = join(ROOT, 'bench', 'cache', 'checked.yaml');
const PROMISED_MS = 1_000;

async function check(cluster: Cluster, options: CheckOptions): Promise<boolean> {
  await cluster.startShards(1);
  const redis = cluster.stopLater(await FAULTY[options.redis](cluster.folder));
  const processes = await cluster.startProcesses(PROCESSES, {
    args: ['--redis', redis.url, '--cache-check', '1'],
  });
  const urls = processes.places.map(({ url }) => url);
  const releases = new Releases(urls);
  const pids = new Map(processes.places.map(({ name, server }) => [name, server.pid]));
  for (const [name, pid] of [...cluster.etcdPids]) pids.set(name, pid);
  const load = drive(processes, options, pids);
  const isOver = load.then(
    () => true,
    () => true,
  );
  await failInTurns(redis, options.every, isOver);
  const { result, cpu } = await load;
  await releases.stop();
  const cores = [...cpu].map(([name, { total }]) => `${name} ${total.toFixed(2)}`).join(', ');
  say(`load: ${result.answered} responses, errors ${JSON.stringify(result.errors)}  cores: ${cores}`);
  return report(urls, releases);
}

async function failInTurns({ faults }: FaultyRedis, everyS: number, isOver: Promise<boolean>): Promise<void> {
  for (let i = 0; ; i++) {
    if (await Promise.race([isOver, pause(everyS * 1_000, false)])) return;
    const fault = faults[i % faults.length];
    say(`Redis: ${fault.name}`);
    await fault.run();
  }
}

async function report(urls: readonly string[], { staleMs, failures }: Releases): Promise<boolean> {
  const counts = new Map<string, number>();
  for (const name of ['hits', 'misses', 'errors', 'checks']) {
    for (const url of urls) {
      for (const [labels, count] of await scrape(url, `holdfast_cache_${name}_total`))
        counts.set(`${name}${labels}`, (counts.get(`${name}${labels}`) ?? 0) + count);
    }
  }
  for (const [name, count] of counts) process.stdout.write(`${name} ${count}\n`);
  const sorted = staleMs.toSorted((a, b) => a - b);
  const at = (part: number): string => (sorted[Math.floor((sorted.length - 1) * part)] ?? 0).toFixed(1);
  process.stdout.write(
    `from a release to the last cached read with the old holder: P50 ${at(0.5)}  P99 ${at(0.99)}  max ${at(1)} ms ` +
      `(${sorted.length} releases, ${failures} failed)\n`,
  );
  const wrong = (counts.get('checks{result="different"}') ?? 0) + (counts.get('checks{result="old"}') ?? 0);
  return wrong === 0 && Number(at(1)) <= PROMISED_MS;
}

async function drive(
  { places }: Processes,
  { rate, seconds }: CheckOptions,
  pids: ReadonlyMap<string, number>,
): Promise<Measured<LoadResult>> {
  const url = places.map(({ wsUrl }) => wsUrl).join(',');
  const run = { url, workload: CHECKED, rate, seconds, warmupSeconds: 3, sockets: SOCKETS };
  return runLoadDriver(run, pids);
}

const program = new Command('cache').description('Tests the guarantees and the cost of cached reads.');
const run = (work: (cluster: Cluster) => Promise<boolean>) => async (): Promise<void> => {
  process.exitCode = (await runWithCluster('cache', work)) ? 0 : 1;
};
program
  .command('check')
  .description('compare every cached read with the owner while faults are injected into Redis')
  .option('--rate <ops/s>', 'total rate; 95 % are cached reads', Number, 110_000)
  .option('--seconds <s>', 'duration', Number, 60)
  .option('--every <s>', 'time between two faults', Number, 4)
  .addOption(new Option('--redis <kind>', 'Redis topology').choices(Object.keys(FAULTY)).default('server'))
  .action((options: CheckOptions) => run((cluster) => check(cluster, options))());
program
  .command('locks')
  .description('compare acquires and releases with and without a cache')
  .option('--rate <ops/s>', 'acquires and releases', Number, 20_000)
  .option('--reads <ops/s>', 'concurrent cached reads; 0 for none', Number, 2_000)
  .option('--read-names <n>', 'how many of the locks are read', Number, 512)
  .option('--seconds <s>', 'duration of each turn', Number, 3)
  .option('--turns <n>', 'turns per cluster, half of them in each start order', Number, 24)
  .option('--warmup <s>', 'warm-up of each cluster', Number, 20)
  .action((options: LocksOptions) => run((cluster) => locks(cluster, options))());
await program.parseAsync();
