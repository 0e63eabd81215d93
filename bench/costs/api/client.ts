/**
 * `npm run bench:client`: measures the TypeScript client in one process, with 1,000 callers that acquire and
 * release locks as fast as they can. It first uses a fake network that responds at once, which shows the cost
 * of the client itself. It then uses a local server with the embedded store, alternating with the load
 * driver. Finally it measures the cost of renewing 10,000 held locks.
 */
import { Holdfast } from '../../../src/client/index.ts';
import { pause } from '../../../test/servers/holdfast.ts';
import { hostWithoutService } from '../worker/fake-link.ts';
import { digits } from '../../../loadtest/report/text.ts';
import { compare, type Metrics } from '../../runner/interleave.ts';
import { measureLoad } from '../../load/load.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { type RunningSystem, startSystem } from '../../system/system.ts';

interface Options {
  readonly callers: number;
  readonly held: number;
  readonly ttl: number;
  readonly seconds: number;
  readonly runs: number;
  readonly rate: number;
}

const WARMUP_SECONDS = 2;
/** The number of locks that each caller cycles through. */
const NAMES = 64;

const command = scenarioCommand('client')
  .option('--callers <n>', 'concurrent callers, each holding one lock at a time', number, 1_000)
  .option('--held <n>', 'held locks in the renewal measurement', number, 10_000)
  .option('--ttl <ms>', 'TTL of the held locks', number, 30_000)
  .option('--seconds <s>', 'measured time of each run', number, 10)
  .option('--runs <n>', 'runs, alternating with the load driver', number, 3)
  .option('--rate <ops/s>', 'rate that the load driver offers', number, 200_000)
  .parse();
const options = command.opts<Options>();

/** Measures this process's CPU usage during `work`, in microseconds and in cores. */
async function measured(
  work: () => Promise<void>,
): Promise<{ cpuUs: number; cores: number; seconds: number }> {
  const [cpu, from] = [process.cpuUsage(), performance.now()];
  await work();
  const { user, system } = process.cpuUsage(cpu);
  const seconds = (performance.now() - from) / 1_000;
  return { cpuUs: user + system, cores: (user + system) / 1e6 / seconds, seconds };
}

async function takeAndRelease(holdfast: Holdfast): Promise<Metrics> {
  let count = 0;
  const over = new AbortController();
  const caller = async (i: number): Promise<void> => {
    for (let turn = 0; !over.signal.aborted; turn = (turn + 1) % NAMES) {
      const lock = await holdfast.acquire(`client/${i}/${turn}`);
      await lock.release();
      count++;
    }
  };
  const callers = Array.from({ length: options.callers }, (_, i) => caller(i));
  await pause(WARMUP_SECONDS * 1_000);
  const before = count;
  const { cpuUs, cores, seconds } = await measured(() => pause(options.seconds * 1_000));
  const locks = count - before;
  over.abort();
  await Promise.all(callers);
  await holdfast.close();
  return { opsPerSecond: (2 * locks) / seconds, cpuUsPerLock: cpuUs / locks, cores };
}

async function drive(system: RunningSystem): Promise<Metrics> {
  const { rate, seconds } = options;
  const load = { workload: 'acquire-release', rate, seconds, warmupSeconds: WARMUP_SECONDS };
  const { achieved, cores } = (await measureLoad(system, load)).figures;
  return { opsPerSecond: achieved, cpuUsPerLock: (2e6 * cores.load) / achieved, cores: cores.load };
}

async function hold(url: string): Promise<number> {
  await using holdfast = new Holdfast({ url, ttlMs: options.ttl });
  const names = Array.from({ length: options.held }, (_, i) => `held/${i}`);
  const locks = await Promise.all(names.map((name) => holdfast.acquire(name)));
  // The first renewals are all due at once, because the acquires were.
  await pause(options.ttl / 2);
  const { cores } = await measured(() => pause(Math.max(options.ttl, options.seconds * 1_000)));
  for (const lock of locks) lock.assertHeld();
  console.log(
    `${locks.length} held locks with a TTL of ${options.ttl} ms: ${digits(100 * cores)} % of a core`,
  );
  return cores;
}

await runScenario(command, async (cluster) => {
  const alone = await compare(['client alone'], 1, () =>
    takeAndRelease(new Holdfast({ url: 'http://nowhere' }, hostWithoutService())),
  );
  const system = await startSystem(cluster, { store: 'embedded' });
  const { url } = system.targets[0].server;
  const rows = await compare(['load driver', 'client'], options.runs, (name) =>
    name === 'client' ? takeAndRelease(new Holdfast({ url })) : drive(system),
  );
  return { rows: [...alone, ...rows], renewalCores: await hold(url) };
});
