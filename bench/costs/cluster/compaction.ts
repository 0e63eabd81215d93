/**
 * `npm run bench -- compaction`: what etcd's compactions cost the commits, and whether they keep up. Each run
 * has new servers. The database has levelled off if it is no larger in the last quarter of a run than in the second.
 */
import { Option } from 'commander';
import type { Cluster } from '../../../harness/servers/cluster.ts';
import { printToStderr as say } from '../../../src/cli/dev/programs/provide.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { fill, measureLoad } from '../../load/load.ts';
import { compare, type Metrics } from '../../runner/interleave.ts';
import { number, numbers, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { sumOf } from '../../system/scrape.ts';
import { type RunningSystem, type Setup, startSystem } from '../../system/system.ts';
import { fillBacklog } from './audit-backlog.ts';

const SAMPLE_MS = 1_000;
const WARMUP_SECONDS = 6;

const command = scenarioCommand('compaction')
  .option('--sleeps <ms,…>', 'values of --compaction-sleep-interval', numbers, [5, 40])
  .option('--rate <ops/s>', 'the load', number, 300_000)
  .option('--in-flight <n>', 'keep this many ops open instead of a rate', number)
  .option('--ops-per-frame <n>', 'ops in each frame', number, 64)
  .option('--workers <n>', 'workers of the process', number, 1)
  .option('--held <n>', 'locks that are held meanwhile', number, 0)
  .option('--quota-mib <n>', "etcd's quota", number, 8_192)
  .addOption(
    new Option('--absent <reader>', 'begin with the largest audit backlog, kept for this reader').choices([
      'kafka',
      'log',
    ]),
  )
  .option('--seconds <s>', 'measured time', number, 60)
  .option('--runs <n>', 'runs with each sleep', number, 5)
  .parse();
const { rate, inFlight, opsPerFrame, workers, held, seconds, runs } = command.opts<Record<string, number>>();
const { sleeps, quotaMib, absent } = command.opts<{
  sleeps: number[];
  quotaMib: number;
  absent?: 'kafka' | 'log';
}>();

type Sample = Record<'bytes' | 'fileBytes' | 'compactions' | 'steps' | 'blockedMs' | 'busyMs', number>;

async function sampleOf({ cluster }: RunningSystem): Promise<Sample> {
  const text = await (await fetch(`${cluster.endpoints[0][0]}/metrics`)).text();
  const of = (name: string): number => sumOf(text, `etcd_debugging_mvcc_db_compaction_${name}`);
  return {
    bytes: sumOf(text, 'etcd_mvcc_db_total_size_in_use_in_bytes'),
    fileBytes: sumOf(text, 'etcd_mvcc_db_total_size_in_bytes'),
    compactions: of('total_duration_milliseconds_count'),
    busyMs: of('total_duration_milliseconds_sum'),
    steps: of('pause_duration_milliseconds_count'),
    blockedMs: of('pause_duration_milliseconds_sum'),
  };
}

/** The largest size of the database in one quarter of the samples, counted from 0. */
function largestMb(samples: readonly Sample[], quarter: number): number {
  const part = samples.slice((quarter * samples.length) / 4, ((quarter + 1) * samples.length) / 4);
  return Math.max(0, ...part.map(({ bytes }) => bytes)) / 1e6;
}

async function auditSetup(): Promise<Setup> {
  if (absent !== 'kafka') return { audit: absent === 'log' };
  const [unused] = await freePorts(1);
  return { args: ['--kafka', `127.0.0.1:${unused}`] };
}

async function measure(cluster: Cluster, sleep: string): Promise<Metrics> {
  const settings = [
    ['compaction-sleep-interval', sleep],
    ['quota-backend-bytes', String(quotaMib * 2 ** 20)],
  ] as const;
  const system = await startSystem(cluster, { lanes: workers, etcd: { settings }, ...(await auditSetup()) });
  await fill(system, held);
  const backlogKeys = absent === undefined ? 0 : await fillBacklog(system);
  const samples = [await sampleOf(system)];
  const sample = async (): Promise<void> => void samples.push(await sampleOf(system));
  const timer = setInterval(() => void sample().catch((error) => say(`no sample: ${error}`)), SAMPLE_MS);
  const load = { workload: 'acquire-release', rate, inFlight, opsPerFrame, sockets: 8 };
  const { figures } = await measureLoad(system, { ...load, seconds, warmupSeconds: WARMUP_SECONDS }).finally(
    () => clearInterval(timer),
  );
  await sample();
  await system.cluster.stop();
  const growth = (name: keyof Sample): number => samples.at(-1)![name] - samples[0][name];
  const { achieved, p50Ms, p95Ms, p99Ms, failed, commitsPerSecond } = figures;
  const runMs = 1_000 * (seconds + WARMUP_SECONDS);
  return {
    ...{ achieved, p50Ms, p95Ms, p99Ms, failed, commitsPerSecond, backlogKeys },
    compactions: growth('compactions'),
    stepMs: growth('blockedMs') / Math.max(1, growth('steps')),
    blockedShare: growth('blockedMs') / runMs,
    compactingShare: growth('busyMs') / runMs,
    firstQuarterMb: largestMb(samples, 0),
    secondQuarterMb: largestMb(samples, 1),
    thirdQuarterMb: largestMb(samples, 2),
    lastQuarterMb: largestMb(samples, 3),
    fileMb: samples.at(-1)!.fileBytes / 1e6,
  };
}

await runScenario(command, async (cluster) => ({
  rows: await compare(
    sleeps.map((ms) => `${ms}ms`),
    runs,
    (sleep) => measure(cluster, sleep),
  ),
}));
