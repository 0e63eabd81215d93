/**
 * `npm run bench -- held`: measures what a million held locks cost: the memory of
 * Holdfast and of each etcd, and the time until another process has taken over
 * the locks after a `kill -9`. With --events, it measures a cluster instead.
 */
import { mebibytes } from '../../../loadtest/report/text.ts';
import { reportOf } from '../../../loadtest/results/summary.ts';
import { residentBytes } from '../../../loadtest/cpu.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { until } from '../../../harness/patience.ts';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { spawnHoldfast, type HoldfastServer } from '../../../harness/servers/holdfast.ts';
import { applyLoad } from '../../load/load.ts';
import { recordText } from '../../../loadtest/report/report.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { programOption, versionOf } from '../../runner/versions.ts';
import { scrapeSum } from '../../system/scrape.ts';
import { etcdBytesOf, memoryOf, type RunningSystem, startSystem } from '../../system/system.ts';
import { EVENT_NAMES, type EventOptions, measureEvents, parseEvents } from '../cluster/held-events.ts';
import { measureSessions, type SessionOptions } from '../cluster/held-sessions.ts';

interface Options extends EventOptions, SessionOptions {
  readonly readSeconds: number;
  readonly loadSeconds: number;
  readonly restart: boolean;
}

const SLOTS_OWNED = 'holdfast_slots_owned';
const TAKEOVER_POLL = { timeout: 180_000, interval: 100 };

async function run(options: Options, parent: Cluster): Promise<object> {
  const { locks, shards, readSeconds, loadSeconds, program } = options;
  const system = await startSystem(parent, { shards, program });
  const { cluster } = system;
  const [{ server: first }] = system.targets;
  console.log(`empty: ${memoryText(system)}`);
  const startedAt = performance.now();
  const reads = { workload: 'hold', rate: 100_000, seconds: readSeconds, warmupSeconds: 0, names: locks };
  const { errors } = (await applyLoad(system, reads)).result;
  const seconds = (performance.now() - startedAt) / 1000 - readSeconds;
  console.log(`${locks} locks taken in about ${seconds.toFixed(1)} s, errors ${JSON.stringify(errors)}`);
  // A worker counts its claims only periodically.
  if (Object.keys(errors).length === 0)
    await until(() => reaches(first, 'holdfast_held', locks), TAKEOVER_POLL);
  const held = await scrapeSum(first.url, 'holdfast_held');
  const { holdfast: bytes, etcd: etcdBytes } = memoryOf(system);
  console.log(`held: ${held} by holdfast_held; ${memoryText(system)}`);
  for (let i = 0; i < shards; i++) console.log(`etcd s${i} on disk: ${recordText(etcdBytesOf(system, i))}`);
  const load = loadSeconds > 0 ? await steadyLoad(system, loadSeconds) : undefined;
  const { folder, endpoints } = cluster;
  const standby = cluster.stopLater(await spawnHoldfast({ program, folder, etcd: endpoints }));
  await standby.listening();
  const killedAt = performance.now();
  first.signal('SIGKILL');
  const [requestedMs, halfMs, allMs] = await Promise.all([
    msUntil(killedAt, async () => (await fetch(`${standby.url}/v1/locks/asked`)).ok),
    msUntil(killedAt, () => reaches(standby, SLOTS_OWNED, LIMITS.slots / 2)),
    msUntil(killedAt, () => reaches(standby, SLOTS_OWNED, LIMITS.slots)),
  ]);
  // A worker counts its claims when the takeover is over, and after its pause.
  await msUntil(killedAt, () => reaches(standby, 'holdfast_held', held));
  const kept = await scrapeSum(standby.url, 'holdfast_held');
  console.log(`after kill -9 the standby served a requested lock after ${requestedMs} ms,`);
  console.log(`half of the slots after ${halfMs} ms, and all after ${allMs} ms`);
  console.log(`${kept} locks held, ${mebibytes(residentBytes(standby.pid))}`);
  console.log(takeovers(standby));
  await standby.kill();
  const results = { held, bytes, etcdBytes, load, requestedMs, halfMs, allMs, kept };
  if (!options.restart) return results;
  const againAt = performance.now();
  const again = await cluster.startHoldfast({ program });
  const restartMs = await msUntil(againAt, () => reaches(again, SLOTS_OWNED, LIMITS.slots));
  console.log(`killed again, and a new process started: all slots served after ${restartMs} ms`);
  console.log(takeovers(again));
  return { ...results, restartMs };
}

async function steadyLoad(system: RunningSystem, seconds: number): Promise<object> {
  const load = { workload: 'client-example', rate: 66_667, seconds, warmupSeconds: seconds / 2 };
  const { result } = await applyLoad(system, load);
  console.log(reportOf(result));
  return { achieved: result.achieved, p50Ms: result.latency.p50Ms, p95Ms: result.latency.p95Ms };
}

async function msUntil(since: number, condition: () => Promise<boolean>): Promise<number> {
  await until(condition, TAKEOVER_POLL);
  return Math.round(performance.now() - since);
}

/** Throws the server's output while the metric is lower, which `until` reports if it gives up. */
async function reaches(server: HoldfastServer, metric: string, value: number): Promise<boolean> {
  if ((await scrapeSum(server.url, metric)) >= value) return true;
  throw new Error(`${metric} stays below ${value}: ${server.output}`);
}

/** The server's own log lines about takeovers. */
function takeovers(server: HoldfastServer): string {
  const lines = server.output.split('\n').filter((line) => line.includes('taken over'));
  return lines.map((line) => `  ${line}`).join('\n');
}

function memoryText(system: RunningSystem): string {
  const { holdfast, etcd } = memoryOf(system);
  return `Holdfast ${mebibytes(holdfast)}, etcd ${mebibytes(etcd)}`;
}

const command = scenarioCommand('held')
  .option('--locks <n>', 'held locks', number, 1_000_000)
  .option('--shards <n>', 'etcd shards', number, 2)
  .addOption(programOption())
  .option('--read-seconds <s>', 'reads of them before the kill', number, 3)
  .option('--load-seconds <s>', 'then the load of the profile steady, on other locks', number, 0)
  .option('--no-restart', 'skip the second kill')
  .option('--sessions <n>', 'hold the locks in sessions of 30 s, and keep those alive', number, 0)
  .option('--empty', 'with --sessions: release each lock at once', false)
  .option('--no-plain', 'with --sessions: skip the run with plain locks')
  .option('--no-expiry', 'with --sessions: let none of them expire')
  .option('--events <event,…>', `measure a cluster during all, or ${EVENT_NAMES.join(', ')}`, parseEvents, [])
  .option('--processes <n>', 'with --events: owners', number, 3)
  .option(
    '--rate <ops/s>',
    'with --events: load from 5 s before each event until 6 s into it, or to the end of surge, scale-in and drain',
    number,
    0,
  )
  .option('--logs <folder>', "with --events: keep the servers' logs here")
  .parse();
const options = command.opts<Options>();
const { program } = await versionOf(options.program);
const measure = options.events.length > 0 ? measureEvents : options.sessions > 0 ? measureSessions : run;
await runScenario(command, (cluster) => measure({ ...options, program }, cluster));
