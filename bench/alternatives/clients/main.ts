/**
 * `npm run bench -- clients`: locks per second and the client's CPU time per lock, for the four clients beside redlock,
 * redis-py's Lock, redsync and Redisson. In one process, each caller acquires and releases a lock of its own as
 * fast as it can. Both services sync to disk before they respond. The runs are interleaved, and each Redis library
 * that has a pool runs with several sizes.
 */
import { execFile } from 'node:child_process';
import { basename } from 'node:path';
import { promisify } from 'node:util';
import { Option } from 'commander';
import { startDurableRedis } from '../../../harness/servers/redis.ts';
import { compare, type Compared, type Metrics } from '../../runner/interleave.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { startSystem } from '../../system/system.ts';
import { buildGo, buildJava, buildPython, buildTypeScript } from './programs.ts';

interface Options {
  readonly only?: string;
  readonly callers: number;
  readonly pools: string;
  readonly redis: boolean;
  readonly warmupSeconds?: number;
  readonly seconds: number;
  readonly runs: number;
}

const command = scenarioCommand('clients')
  .addOption(
    new Option('--only <language>', 'measure one language').choices(['TypeScript', 'Python', 'Go', 'Java']),
  )
  .option('--callers <n>', 'concurrent callers, each holding one lock at a time', number, 1_000)
  .option('--pools <n,n>', 'sizes of the Redis connection pool to try', '100,1000')
  .option('--no-redis', 'measure only the clients of Holdfast')
  .option('--warmup-seconds <s>', 'unmeasured time of each run (default: 2; TypeScript and Java: 10)', number)
  .option('--seconds <s>', 'measured time of each run', number, 5)
  .option('--runs <n>', 'runs of each client', number, 3)
  .parse();
const options = command.opts<Options>();

const COMPARISONS = [
  { title: 'TypeScript', build: buildTypeScript, ours: 'holdfast', theirs: 'redlock' },
  { title: 'Python, asyncio', build: buildPython, ours: 'holdfast-asyncio', theirs: 'redis-asyncio' },
  { title: 'Python, threads', build: buildPython, ours: 'holdfast-threads', theirs: 'redis-threads' },
  { title: 'Go', build: buildGo, ours: 'holdfast', theirs: 'redsync' },
  { title: 'Java', build: buildJava, ours: 'holdfast', theirs: 'redisson' },
].filter(({ title }) => title.startsWith(options.only ?? ''));

async function measure(load: readonly string[], client: string, url: string, pool: string): Promise<Metrics> {
  // V8 and the JVM reach their speed only after they have compiled the hot code.
  const { callers, warmupSeconds = ['java', 'node'].includes(basename(load[0])) ? 10 : 2, seconds } = options;
  const [program, ...args] = [...load, client, url, callers, pool, warmupSeconds, seconds].map(String);
  const { stdout } = await promisify(execFile)(program, args);
  const [locks, elapsed, cpu] = stdout.split(' ').map(Number);
  if (!(locks > 0)) throw new Error(`${client} completed no lock, and printed: ${stdout}`);
  return { locksPerSecond: locks / elapsed, cpuUsPerLock: (1e6 * cpu) / locks };
}

/** ioredis has no pool: all callers share one connection. */
function poolsOf(library: string): string[] {
  return library === 'redlock' || options.callers === 1 ? ['1'] : options.pools.split(',');
}

await runScenario(command, async (cluster) => {
  const { url } = (await startSystem(cluster)).targets[0].server;
  const redis = cluster.stopLater(await startDurableRedis(cluster.folder));
  const rows: Compared[] = [];
  for (const { title, build, ours, theirs } of COMPARISONS) {
    const load = await build();
    const variants = new Map([[`${title}: Holdfast`, () => measure(load, ours, url, '1')]]);
    for (const pool of options.redis ? poolsOf(theirs) : []) {
      const name = `${title}: ${theirs}, pool of ${pool}`;
      variants.set(name, () => measure(load, theirs, `redis://127.0.0.1:${redis.port}`, pool));
    }
    const run = (name: string) => variants.get(name)!();
    rows.push(...(await compare([...variants.keys()], options.runs, run)));
  }
  return { rows };
});
