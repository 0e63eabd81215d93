/**
 * `npm run bench:expiry`: measures what it costs when many claims expire within
 * a short time. It takes ten million claims that expire together, and reports
 * their memory, the longest pauses of the garbage collector, and the latency of
 * other locks before, during and after.
 */
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { pause, type HoldfastServer } from '../../../harness/servers/holdfast.ts';
import { applyLoad } from '../../load/load.ts';
import { recordText } from '../../../loadtest/report/report.ts';
import { type RunningSystem, startSystem } from '../../system/system.ts';
import { residentBytes } from '../../../loadtest/cpu.ts';
import { scrapeSum } from '../../system/scrape.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';

type Options = Readonly<Record<'claims' | 'ttl' | 'rate' | 'seconds', number>>;

const OTHERS = { workload: 'acquire-release', warmupSeconds: 1, names: 8_192 } as const;
/** The claims are acquired in this many runs of the load driver. */
const PARTS = 4;
const POLL_MS = 250;
const START_MS = 5_000;
const PAUSES_SHOWN = 8;

/**
 * The longest pauses of the garbage collector in any thread, from the output of `--trace-gc`.
 * Pauses during startup are ignored.
 */
function longestPauses(output: string): string[] {
  const pattern =
    /\[\d+:(0x[0-9a-f]+)[^\]]*\] +(\d+) ms: (\S+)[^\n]*? ([\d.]+) \([^\n]* MB, (?:pooled: [\d.]+ MB, )?([\d.]+) \/ /g;
  return [...output.matchAll(pattern)]
    .map(([, thread, at, kind, heap, ms]) => ({ thread, at: Number(at), kind, heap, ms: Number(ms) }))
    .filter(({ at }) => at > START_MS)
    .toSorted((a, b) => b.ms - a.ms)
    .slice(0, PAUSES_SHOWN)
    .map(
      ({ thread, at, kind, heap, ms }) =>
        `${ms} ms (${kind}, thread ${thread.slice(-6)}, heap ${heap} MB, at ${(at / 1_000).toFixed(0)} s)`,
    );
}

/** Waits until at most `rest` claims are held. Returns the seconds since the first one expired. */
async function expiring(server: HoldfastServer, claims: number, rest: number): Promise<number> {
  let begunAt = 0;
  for (;;) {
    const held = await scrapeSum(server.url, 'holdfast_held');
    if (begunAt === 0 && held < claims * 0.999) begunAt = performance.now();
    if (held <= rest) return (performance.now() - begunAt) / 1_000;
    await pause(POLL_MS);
  }
}

async function others(system: RunningSystem, { rate, seconds }: Options, when: string): Promise<object> {
  const { latency, achieved, errors } = (await applyLoad(system, { ...OTHERS, rate, seconds })).result;
  const { p50Ms, p95Ms, p99Ms, maxMs } = latency;
  const figures = { p50Ms, p95Ms, p99Ms, maxMs, achieved, errors };
  console.log(`${rate} ops/s on other locks ${when}: ${recordText(figures)}`);
  return figures;
}

async function run(options: Options, cluster: Cluster): Promise<object> {
  const { claims, ttl } = options;
  const system = await startSystem(cluster, { nodeArgs: ['--trace-gc'] });
  const [{ server }] = system.targets;
  const empty = residentBytes(server.pid);
  const before = await others(system, options, 'before');
  const startedAt = performance.now();
  for (let part = 0; part < PARTS; part++) {
    // Later parts get a shorter TTL, so that all parts expire at the same time.
    const ttlMs = ttl * 1_000 - Math.round(performance.now() - startedAt);
    const names = Math.ceil(claims / PARTS);
    const load = { workload: 'hold', rate: 64, seconds: 1, warmupSeconds: 0, opsPerFrame: 64 };
    await applyLoad(system, { ...load, names, ttlMs });
  }
  const held = await scrapeSum(server.url, 'holdfast_held');
  const bytes = (residentBytes(server.pid) - empty) / held;
  console.log(
    `${held} claims held after ${((performance.now() - startedAt) / 1_000).toFixed(1)} s; ` +
      `resident memory grew by ${bytes.toFixed(0)} bytes per claim, name included`,
  );
  const gone = expiring(server, held, held / 1_000);
  while ((await scrapeSum(server.url, 'holdfast_held')) > held * 0.99) await pause(POLL_MS);
  const during = await others(system, options, 'while they expire');
  console.log(`all of them were gone ${(await gone).toFixed(1)} s after the first`);
  const after = await others(system, options, 'afterwards');
  console.log(`longest pauses of the garbage collector:\n  ${longestPauses(server.output).join('\n  ')}`);
  return { held, bytesPerClaim: bytes, expirySeconds: await gone, before, during, after };
}

const command = scenarioCommand('expiry')
  .option('--claims <n>', 'claims', number, 10_000_000)
  .option('--ttl <s>', 'their TTL: longer than acquiring them all takes', number, 120)
  .option('--rate <ops/s>', 'load on other locks meanwhile', number, 5_000)
  .option('--seconds <s>', 'duration of each measurement', number, 15)
  .parse();
await runScenario(command, (cluster) => run(command.opts<Options>(), cluster));
