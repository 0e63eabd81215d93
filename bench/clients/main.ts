/**
 * `npm run bench:clients`: locks per second of the Python, Go and Java clients, beside redis-py's Lock, redsync
 * and Redisson. In one process, each caller acquires and releases a lock of its own as fast as it can. Both
 * services sync to disk before they respond. The runs are interleaved, and each Redis library counts with its
 * best pool size.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Command, Option } from 'commander';
import { mustRun } from '../../src/cli/dev/programs/provide.ts';
import { startTestEtcd } from '../../test/servers/etcd.ts';
import { ROOT, startHoldfast, temporaryFolder } from '../../test/servers/holdfast.ts';
import { buildJavaProgram, JAVA_LOAD, provideJdk } from '../../test/servers/programs/java.ts';
import { provideGo, provideVirtualEnvironment, WEBSOCKETS } from '../../test/servers/programs/languages.ts';
import { startRedis } from '../services/redis.ts';

interface Options {
  readonly only?: string;
  readonly callers: number;
  readonly pools: string;
  readonly warmupSeconds?: number;
  readonly seconds: number;
  readonly runs: number;
}

const options: Options = new Command('bench:clients')
  .addOption(new Option('--only <language>', 'measure one language').choices(['Python', 'Go', 'Java']))
  .option('--callers <n>', 'concurrent callers, each holding one lock at a time', Number, 1_000)
  .option('--pools <n,n>', 'sizes of the Redis connection pool to try', '100,1000')
  .option('--warmup-seconds <s>', 'unmeasured time of each run (default: 2, and 10 for Java)', Number)
  .option('--seconds <s>', 'measured time of each run', Number, 5)
  .option('--runs <n>', 'runs of each client', Number, 3)
  .parse()
  .opts();

const HERE = join(ROOT, 'bench/clients');
const GO_LOAD = join(ROOT, 'build/clients/go-load');

async function buildPython(): Promise<string[]> {
  const python = await provideVirtualEnvironment([WEBSOCKETS, 'redis[hiredis]==8.2.1']);
  return [python.path, '-B', join(HERE, 'load.py')];
}

async function buildGo(): Promise<string[]> {
  await mustRun((await provideGo()).path, ['build', '-o', GO_LOAD, '.'], join(HERE, 'go'));
  return [GO_LOAD];
}

async function buildJava(): Promise<string[]> {
  await provideJdk();
  return ['java', '-cp', await buildJavaProgram(JAVA_LOAD), 'dev.holdfast.bench.Load'];
}

const COMPARISONS = [
  { title: 'Python, asyncio', build: buildPython, ours: 'holdfast-asyncio', theirs: 'redis-asyncio' },
  { title: 'Python, threads', build: buildPython, ours: 'holdfast-threads', theirs: 'redis-threads' },
  { title: 'Go', build: buildGo, ours: 'holdfast', theirs: 'redsync' },
  { title: 'Java', build: buildJava, ours: 'holdfast', theirs: 'redisson' },
].filter(({ title }) => title.startsWith(options.only ?? ''));

async function measure(load: readonly string[], client: string, url: string, pool: string): Promise<number> {
  // A JVM reaches its speed only after it has compiled the hot code.
  const { callers, warmupSeconds = load[0] === 'java' ? 10 : 2, seconds } = options;
  const [program, ...args] = [...load, client, url, callers, pool, warmupSeconds, seconds].map(String);
  const env = { ...process.env, PYTHONPATH: join(ROOT, 'clients/python/src') };
  return Number((await promisify(execFile)(program, args, { env })).stdout);
}

const median = (rates: readonly number[]): number => rates.toSorted((a, b) => a - b)[rates.length >> 1];
const whole = (rate: number): string => Math.round(rate).toLocaleString('en');
const show = (rates: readonly number[]): string =>
  `${whole(median(rates))} (${whole(Math.min(...rates))}–${whole(Math.max(...rates))})`;

async function compare(holdfastUrl: string, redisUrl: string): Promise<void> {
  console.log('median locks/s (range)');
  for (const { title, build, ours, theirs } of COMPARISONS) {
    const load = await build();
    const own: number[] = [];
    const pools = options.pools.split(',').map((size) => ({ size, rates: [] as number[] }));
    for (let run = 0; run < options.runs; run++) {
      own.push(await measure(load, ours, holdfastUrl, '1'));
      for (const { size, rates } of pools) rates.push(await measure(load, theirs, redisUrl, size));
    }
    const best = Math.max(...pools.map(({ rates }) => median(rates)));
    console.log(`${title}: Holdfast ${show(own)}, ${(median(own) / best).toFixed(1)} times the best of`);
    for (const { size, rates } of pools) console.log(`  ${theirs} with ${size} connections ${show(rates)}`);
  }
}

const folder = await temporaryFolder();
const cleanups: (() => Promise<unknown>)[] = [() => folder.remove()];
try {
  const etcd = await startTestEtcd();
  cleanups.push(() => etcd.stop());
  const redis = await startRedis(folder.path, 'always');
  cleanups.push(() => redis.stop());
  const server = await startHoldfast({ folder: folder.path, etcd: [etcd.endpoints] });
  cleanups.push(() => server.kill());
  await compare(server.url, `redis://127.0.0.1:${redis.port}`);
} finally {
  for (const cleanup of cleanups.reverse()) await cleanup();
}
