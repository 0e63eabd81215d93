/**
 * `npm run bench -- cache`: tests the guarantees of cached reads, with three processes on one etcd.
 *
 *   check   compares every response with the owner's while faults are injected into Redis
 *   locks   compares lock ops with and without a cache
 *   reads   compares cached reads with strong reads
 *
 * It exits with 1 if a response was wrong or more than a second old, or if the cache slows down lock ops.
 */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Option } from 'commander';
import { printToStderr as say } from '../../../src/cli/dev/programs/provide.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { valuesOf } from '../../system/scrape.ts';
import { FAULTY, type FaultyRedis } from './faults.ts';
import { locks, type LocksOptions } from './locks.ts';
import { reads, type ReadsOptions } from './reads.ts';
import { Releases } from './releases.ts';
import { measureLoad } from '../../load/load.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { quantile } from '../../../loadtest/results/statistics.ts';
import { type RunningSystem, startSystem } from '../../system/system.ts';

interface CheckOptions {
  readonly rate: number;
  readonly seconds: number;
  readonly redis: keyof typeof FAULTY;
  readonly every: number;
}

const PROCESSES = 3;
const SOCKETS = 12;
const CHECKED = join(ROOT, 'bench/costs/cache', 'checked.yaml');
const PROMISED_MS = 1_000;

async function check(cluster: Cluster, options: CheckOptions): Promise<object> {
  const { rate, seconds } = options;
  const redis = cluster.stopLater(await FAULTY[options.redis](cluster.folder));
  const args = ['--redis', redis.url, '--cache-check', '1'];
  const system = await startSystem(cluster, { processes: PROCESSES, args });
  const urls = system.targets.map(({ server }) => server.url);
  const releases = new Releases(urls);
  const load = measureLoad(system, { workload: CHECKED, rate, seconds, warmupSeconds: 3, sockets: SOCKETS });
  const isOver = load.then(
    () => true,
    () => true,
  );
  await failInTurns(redis, options.every, isOver);
  const { result, cpu } = await load;
  await releases.stop();
  const cores = [...cpu].map(([name, { total }]) => `${name} ${total.toFixed(2)}`).join(', ');
  say(`load: ${result.answered} responses, errors ${JSON.stringify(result.errors)}  cores: ${cores}`);
  return report(system, releases);
}

async function failInTurns({ faults }: FaultyRedis, everyS: number, isOver: Promise<boolean>): Promise<void> {
  for (let i = 0; ; i++) {
    if (await Promise.race([isOver, pause(everyS * 1_000, false)])) return;
    const fault = faults[i % faults.length];
    say(`Redis: ${fault.name}`);
    await fault.run();
  }
}

async function report({ targets }: RunningSystem, { staleMs, failures }: Releases): Promise<object> {
  const counts = new Map<string, number>();
  const texts = await Promise.all(targets.map((target) => target.get('/metrics')));
  for (const name of ['hits', 'misses', 'errors', 'checks']) {
    for (const [labels, count] of texts.flatMap((text) => [
      ...valuesOf(text, `holdfast_cache_${name}_total`),
    ]))
      counts.set(`${name}${labels}`, (counts.get(`${name}${labels}`) ?? 0) + count);
  }
  for (const [name, count] of counts) process.stdout.write(`${name} ${count}\n`);
  const at = (part: number): string => (quantile(staleMs, part) || 0).toFixed(1);
  process.stdout.write(
    `from a release to the last cached read with the old holder: P50 ${at(0.5)}  P99 ${at(0.99)}  max ${at(1)} ms ` +
      `(${staleMs.length} releases, ${failures} failed)\n`,
  );
  const wrong = (counts.get('checks{result="different"}') ?? 0) + (counts.get('checks{result="old"}') ?? 0);
  if (wrong > 0 || Number(at(1)) > PROMISED_MS) process.exitCode = 1;
  return { counts: Object.fromEntries(counts), staleMs, failures };
}

const program = scenarioCommand('cache');
program
  .command('check')
  .description('compare every cached read with the owner while faults are injected into Redis')
  .option('--rate <ops/s>', 'total rate; 95 % are cached reads', number, 110_000)
  .option('--seconds <s>', 'duration', number, 60)
  .option('--every <s>', 'time between two faults', number, 4)
  .addOption(new Option('--redis <kind>', 'Redis topology').choices(Object.keys(FAULTY)).default('server'))
  .action((options: CheckOptions) => runScenario(program, (cluster) => check(cluster, options)));
program
  .command('locks')
  .description('compare acquires and releases with and without a cache')
  .option('--rate <ops/s>', 'acquires and releases', number, 20_000)
  .option('--reads <ops/s>', 'concurrent cached reads; 0 for none', number, 2_000)
  .option('--read-names <n>', 'how many of the locks are read', number, 512)
  .option('--seconds <s>', 'duration of each turn', number, 3)
  .option('--turns <n>', 'turns per cluster, half of them in each start order', number, 24)
  .option('--warmup <s>', 'warm-up of each cluster', number, 20)
  .action((options: LocksOptions) => runScenario(program, (cluster) => locks(cluster, options)));
program
  .command('reads')
  .description('compare cached reads with strong reads')
  .option('--rate <ops/s>', 'offered reads', number, 66_667)
  .option('--names <n>', 'how many locks are read', number, 4_096)
  .option('--seconds <s>', 'measured time of each run', number, 10)
  .option('--warmup <s>', 'warm-up before each run', number, 6)
  .option('--runs <n>', 'runs of each kind', number, 1)
  .action((options: ReadsOptions) => runScenario(program, (cluster) => reads(cluster, options)));
await program.parseAsync();
