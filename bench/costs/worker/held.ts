/**
 * `npm run bench:held`: measures what a million held locks cost: the memory of
 * Holdfast and of each etcd, and the time until another process has taken over
 * the locks after a `kill -9`. With --events, it measures a cluster instead.
 */
import { resolve } from 'node:path';
import { mebibytes } from '../../../loadtest/report/text.ts';
import { reportOf } from '../../../loadtest/results/summary.ts';
import type { Cluster } from '../../../test/servers/cluster.ts';
import { pause, spawnHoldfast, type HoldfastServer } from '../../../test/servers/holdfast.ts';
import { provideRelease } from '../../../test/servers/release.ts';
import { folderBytes, runLoadDriver } from '../../load/driver.ts';
import { residentBytes } from '../../../loadtest/cpu.ts';
import { EVENT_NAMES, type EventOptions, measureEvents, parseEvents } from '../cluster/held-events.ts';
import { scrapeSum } from '../../system/scrape.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { sum } from '../../report/statistics.ts';

interface Options extends EventOptions {
  readonly readSeconds: number;
  readonly loadSeconds: number;
  readonly restart: boolean;
  readonly release: boolean;
}

const SLOTS = 4_096;
const POLL_MS = 100;
const TAKEOVER_MS_MAX = 180_000;

async function run(options: Options, cluster: Cluster): Promise<object> {
  const { locks, shards, readSeconds, loadSeconds, program } = options;
  await cluster.startShards(shards);
  const version = program ? { program } : {};
  const first = await cluster.startHoldfast(version);
  console.log(`empty: Holdfast ${mebibytes(residentBytes(first.pid))}, etcd ${etcdMemory(cluster)}`);
  const startedAt = performance.now();
  const settings = {
    url: first.wsUrl,
    workload: 'hold',
    rate: 100_000,
    seconds: readSeconds,
    warmupSeconds: 0,
  } as const;
  const { result } = await runLoadDriver({ ...settings, names: locks }, new Map());
  const seconds = (performance.now() - startedAt) / 1000 - readSeconds;
  console.log(
    `${locks} locks taken in about ${seconds.toFixed(1)} s, errors ${JSON.stringify(result.errors)}`,
  );
  const heldNow = await scrapeSum(first.url, 'holdfast_held');
  const bytes = residentBytes(first.pid);
  console.log(`held: ${heldNow} by holdfast_held; Holdfast ${mebibytes(bytes)}, etcd ${etcdMemory(cluster)}`);
  for (const [i] of cluster.shards.entries())
    console.log(`etcd s${i} on disk: ${mebibytes(folderBytes(cluster.dataFolder(i)))}`);
  const etcdBytes = sum(cluster.etcdPids.map(([, pid]) => residentBytes(pid)));
  const load = loadSeconds > 0 ? await steadyLoad(first, loadSeconds) : undefined;
  const { folder, endpoints } = cluster;
  const standby = cluster.stopLater(await spawnHoldfast({ ...version, folder, etcd: endpoints }));
  await standby.listening();
  const killedAt = performance.now();
  first.signal('SIGKILL');
  const { requestedMs, halfMs, allMs } = await served(standby, killedAt);
  // A worker counts its claims when the takeover is over, and after its pause.
  await reaches(standby, 'holdfast_held', heldNow, killedAt);
  const kept = await scrapeSum(standby.url, 'holdfast_held');
  console.log(`after kill -9 the standby served a requested lock after ${requestedMs} ms,`);
  console.log(`half of the slots after ${halfMs} ms, and all after ${allMs} ms`);
  console.log(`${kept} locks held, ${mebibytes(residentBytes(standby.pid))}`);
  console.log(takeovers(standby));
  await standby.kill();
  const results = { held: heldNow, bytes, etcdBytes, load, requestedMs, halfMs, allMs, kept };
  if (!options.restart) return results;
  const againAt = performance.now();
  const again = await cluster.startHoldfast(version);
  const restartMs = await owns(again, SLOTS, againAt);
  console.log(`killed again, and a new process started: all slots served after ${restartMs} ms`);
  console.log(takeovers(again));
  return { ...results, restartMs };
}

async function steadyLoad({ wsUrl: url }: HoldfastServer, seconds: number): Promise<object> {
  const load = { url, workload: 'client-example', rate: 66_667, seconds, warmupSeconds: seconds / 2 };
  const { result } = await runLoadDriver(load, new Map());
  console.log(reportOf(result));
  return { achieved: result.achieved, p50Ms: result.latency.p50Ms, p95Ms: result.latency.p95Ms };
}

/** How long after `since` the server serves one requested lock, half of the slots, and all slots. */
async function served(
  server: HoldfastServer,
  since: number,
): Promise<Record<'requestedMs' | 'halfMs' | 'allMs', number>> {
  const requested = async (): Promise<number> => {
    while (!(await fetch(`${server.url}/v1/locks/asked`)).ok) await pause(POLL_MS);
    return Math.round(performance.now() - since);
  };
  const [requestedMs, halfMs, allMs] = await Promise.all([
    requested(),
    owns(server, SLOTS / 2, since),
    owns(server, SLOTS, since),
  ]);
  return { requestedMs, halfMs, allMs };
}

function owns(server: HoldfastServer, slots: number, since: number): Promise<number> {
  return reaches(server, 'holdfast_slots_owned', slots, since);
}

/** Returns how long after `since` the metric has reached `value`. */
async function reaches(
  server: HoldfastServer,
  metric: string,
  value: number,
  since: number,
): Promise<number> {
  while ((await scrapeSum(server.url, metric)) < value) {
    if (performance.now() - since > TAKEOVER_MS_MAX)
      throw new Error(`${metric} stays below ${value}: ${server.output}`);
    await pause(POLL_MS);
  }
  return Math.round(performance.now() - since);
}

/** The server's own log lines about takeovers. */
function takeovers(server: HoldfastServer): string {
  const lines = server.output.split('\n').filter((line) => line.includes('taken over'));
  return lines.map((line) => `  ${line}`).join('\n');
}

function etcdMemory({ etcdPids }: Cluster): string {
  return etcdPids.map(([, pid]) => mebibytes(residentBytes(pid))).join(' + ');
}

const command = scenarioCommand('held')
  .option('--locks <n>', 'held locks', number, 1_000_000)
  .option('--shards <n>', 'etcd shards', number, 2)
  .option('--release', 'measure the released version', false)
  .option('--program <folder>', 'measure another built checkout', (folder) => resolve(folder))
  .option('--read-seconds <s>', 'reads of them before the kill', number, 3)
  .option('--load-seconds <s>', 'then the load of the profile steady, on other locks', number, 0)
  .option('--no-restart', 'skip the second kill')
  .option('--events <event,…>', `measure a cluster during all, or ${EVENT_NAMES.join(', ')}`, parseEvents, [])
  .option('--processes <n>', 'with --events: owners', number, 3)
  .option('--rate <ops/s>', 'with --events: load from 5 s before each event until 6 s into it', number, 0)
  .option('--logs <folder>', "with --events: keep the servers' logs here")
  .parse();
const options = command.opts<Options>();
const program = options.release ? (await provideRelease()).path : options.program;
const measure = options.events.length > 0 ? measureEvents : run;
await runScenario(command, (cluster) => measure({ ...options, program }, cluster));
