/**
 * `npm run bench:client`: measures the TypeScript client in one process, with 1,000 callers that acquire and
 * release locks as fast as they can. It first uses a fake network that responds at once, which shows the cost
 * of the client itself. It then uses a local server with the embedded store, alternating with the load
 * driver. Finally it measures the cost of renewing 10,000 held locks.
 */
import { Command } from 'commander';
import { Holdfast } from '../../src/client/index.ts';
import { pause, startHoldfast, temporaryFolder, type HoldfastServer } from '../../test/servers/holdfast.ts';
import { runLoadDriver } from '../children.ts';
import { hostWithoutService } from '../worker/fake-link.ts';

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

const options: Options = new Command('bench:client')
  .option('--callers <n>', 'concurrent callers, each holding one lock at a time', Number, 1_000)
  .option('--held <n>', 'held locks in the renewal measurement', Number, 10_000)
  .option('--ttl <ms>', 'TTL of the held locks', Number, 30_000)
  .option('--seconds <s>', 'measured time of each run', Number, 10)
  .option('--runs <n>', 'runs, alternating with the load driver', Number, 3)
  .option('--rate <ops/s>', 'rate that the load driver offers', Number, 200_000)
  .parse()
  .opts();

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

async function takeAndRelease(who: string, holdfast: Holdfast): Promise<void> {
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
  say(
    `${who.padEnd(12)} ${perSecond(locks / seconds)} locks/s taken and released (${perSecond((2 * locks) / seconds)} ops/s), ` +
      `${(cpuUs / locks).toFixed(1)} µs of CPU time per lock, ${cores.toFixed(2)} cores`,
  );
}

async function drive(server: HoldfastServer): Promise<void> {
  const { rate, seconds } = options;
  const run = {
    url: server.wsUrl,
    workload: 'acquire-release',
    rate,
    seconds,
    warmupSeconds: WARMUP_SECONDS,
  };
  const { result, cpu } = await runLoadDriver(run, new Map([['holdfast', server.pid]]));
  const cores = cpu.get('load')!.total.toFixed(2);
  say(
    `load driver  ${perSecond(result.achieved)} ops/s of ${perSecond(result.offered)} offered, ${cores} cores`,
  );
}

async function hold({ url }: HoldfastServer): Promise<void> {
  await using holdfast = new Holdfast({ url, ttlMs: options.ttl });
  const names = Array.from({ length: options.held }, (_, i) => `held/${i}`);
  const locks = await Promise.all(names.map((name) => holdfast.acquire(name)));
  // The first renewals are all due at once, because the acquires were.
  await pause(options.ttl / 2);
  const { cores } = await measured(() => pause(Math.max(options.ttl, options.seconds * 1_000)));
  for (const lock of locks) lock.assertHeld();
  say(
    `held locks   ${perSecond(locks.length)} with a TTL of ${options.ttl} ms: ${(100 * cores).toFixed(2)} % of a core`,
  );
}

function perSecond(value: number): string {
  return Math.round(value).toLocaleString('en');
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

await takeAndRelease('client alone', new Holdfast({ url: 'http://nowhere' }, hostWithoutService()));
const folder = await temporaryFolder();
const server = await startHoldfast({ folder: folder.path });
try {
  for (let i = 0; i < options.runs; i++) {
    await drive(server);
    await takeAndRelease('client', new Holdfast({ url: server.url }));
  }
  await hold(server);
} finally {
  await server.stop();
  await folder.remove();
}
