/**
 * `npm run bench`: compares Holdfast with the ceiling, a program that only commits the same bytes to the same
 * etcd (bench/load/ceiling/main.ts), and also measures it on the embedded store. The load is an open model over
 * binary WebSockets. etcd runs with fsync, and everything shares this machine.
 */
import { join } from 'node:path';
import { type Latency, type LoadResult } from '../../loadtest/results/result.ts';
import { printToStderr as say } from '../../src/cli/dev/programs/provide.ts';
import type { Cluster } from '../../test/servers/cluster.ts';
import { folderBytes, runCeilingProgram } from '../load/driver.ts';
import { residentBytes, type ProcessCpu } from '../../loadtest/cpu.ts';
import { processors } from '../../loadtest/report/machine.ts';
import { aligned, mebibytes, digits, whole } from '../../loadtest/report/text.ts';
import { number, numbers, runScenario, scenarioCommand } from '../runner/scenario.ts';
import { interleave } from '../runner/interleave.ts';
import { measureLoad } from '../load/load.ts';
import { sum } from '../report/statistics.ts';
import { startSystem } from '../system/system.ts';
import type { CeilingResult } from '../load/ceiling/main.ts';

interface Options {
  readonly rates: readonly number[];
  readonly seconds: number;
  readonly warmup: number;
  readonly shards: number;
  readonly workload: string;
  readonly opsPerFrame: number;
  readonly names: number;
  readonly only: string;
  readonly nodeArgs: readonly string[];
  readonly workers: number | undefined;
}

interface Row {
  readonly what: string;
  readonly offered: number;
  readonly achieved: number;
  readonly latency: Omit<Latency, 'histogram'>;
  readonly sendLagP50Ms: number;
  readonly commitsPerSecond: number;
  readonly bad: number;
  readonly cpu: Readonly<Record<string, ProcessCpu>>;
}

const command = scenarioCommand('stores')
  .option('--rates <ops/s,…>', 'offered rates', numbers, [66_667, 600_000])
  .option('--seconds <s>', 'measured time of each run', number, 30)
  .option('--warmup <s>', 'warm-up before each run', number, 3)
  .option('--shards <n>', 'etcd shards, one member each', number, 1)
  .option('--workload <name>', 'acquire-release, renew or get', 'acquire-release')
  .option('--ops-per-frame <n>', 'ops per WebSocket frame', number, 64)
  .option('--names <n>', 'distinct locks', number, 131_072)
  .option('--only <what,…>', 'ceiling, etcd, embedded', 'ceiling,etcd,embedded')
  .option('--workers <n>', 'worker threads of Holdfast (default: chosen by Holdfast)', number)
  .option(
    '--node-args <flags>',
    'Node.js flags for the server, such as --cpu-prof',
    (text) => text.split(' '),
    [],
  )
  .parse();

const options = command.opts<Options>();
const { rates, seconds, warmup: warmupSeconds, workload, names, opsPerFrame } = options;
const disk: string[] = [];

function rowOf(what: string, result: CeilingResult | LoadResult, cpu: ReadonlyMap<string, ProcessCpu>) {
  const { offered, achieved, sendLag } = result;
  const { histogram: _, ...latency } = result.latency;
  return { what, offered, achieved, latency, sendLagP50Ms: sendLag.p50Ms, cpu: Object.fromEntries(cpu) };
}

async function ceiling(parent: Cluster, rate: number): Promise<Row> {
  const cluster = await parent.startAnother('ceiling');
  await cluster.startShards(options.shards);
  const settings = { shards: cluster.endpoints, rate, opsPerFrame, warmupSeconds, seconds };
  const { result, cpu } = await runCeilingProgram(settings, new Map(cluster.etcdPids));
  await cluster.kill();
  return { ...rowOf('ceiling', result, cpu), commitsPerSecond: result.commitsPerSecond, bad: 0 };
}

async function holdfast(parent: Cluster, store: 'etcd' | 'embedded', rate: number): Promise<Row> {
  const { shards, nodeArgs, workers } = options;
  const system = await startSystem(parent, { store, shards, nodeArgs, lanes: workers });
  const load = { workload, rate, seconds, warmupSeconds, names, opsPerFrame };
  const { figures, result, cpu } = await measureLoad(system, load);
  if (figures.failed > 0) say(`errors: ${JSON.stringify(figures.errors)}`);
  const { cluster } = system;
  for (const [i, [label, pid]] of cluster.etcdPids.entries()) {
    const size = (part: string) =>
      mebibytes(folderBytes(join(cluster.dataFolder(i), 'm0/data/member', part)));
    const files = `database and snapshots ${size('snap')}, write-ahead log ${size('wal')}`;
    disk.push(`${label}: ${files}, memory ${mebibytes(residentBytes(pid))} after ${rate} ops/s`);
  }
  if (store === 'embedded')
    disk.push(`embedded: data folder ${mebibytes(folderBytes(cluster.folder))} after ${rate} ops/s`);
  await cluster.stop();
  const { commitsPerSecond, failed: bad } = figures;
  return { ...rowOf(`Holdfast, ${store}`, result, cpu), commitsPerSecond, bad };
}

/** The rows of one rate. */
function lines(rows: readonly Row[]): string[][] {
  const times = ({ latency }: Row): number[] => [latency.p50Ms, latency.p95Ms, latency.p99Ms];
  const base = rows.find(({ what }) => what === 'ceiling');
  return rows.map((row) => {
    const ratios = base && row !== base ? times(row).map((ms, i) => ms / times(base)[i]) : [];
    return [
      ...[row.what, whole(row.offered), whole(row.achieved), ...times(row).map(digits)],
      ...[ratios.map(digits).join(' / '), whole(row.commitsPerSecond), String(row.bad), cores(row)],
    ];
  });
}

/** Cores by process; for Holdfast its main thread and its busiest other threads. */
function cores(row: Row): string {
  const short = (value: number): string => value.toFixed(2).replace(/^0/, '');
  const parts = Object.entries(row.cpu).map(([label, { total, main, others }]) => {
    if (!label.startsWith('holdfast')) return `${label} ${short(total)}`;
    const busy = others.filter((value) => value >= 0.005).slice(0, 4);
    const rest = total - main - sum(busy);
    return `main thread ${short(main)}, other threads ${[...busy, rest].map(short).join(' + ')}`;
  });
  return parts.join(', ');
}

await runScenario(command, async (cluster) => {
  const wanted = (['ceiling', 'etcd', 'embedded'] as const).filter((what) => options.only.includes(what));
  const found = await interleave(wanted, rates.length, (what, i) => {
    say(`${what} at ${rates[i]} ops/s for ${seconds} s`);
    return what === 'ceiling' ? ceiling(cluster, rates[i]) : holdfast(cluster, what, rates[i]);
  });
  const byRate = rates.map((_, i) => found.map((rows) => rows[i]));
  const rows = byRate.flat();
  const head = ['', 'offered/s', 'achieved/s', 'P50 ms', 'P95 ms', 'P99 ms', '× ceiling P50/P95/P99'];
  const lagMs = digits(Math.max(0, ...rows.map((row) => row.sendLagP50Ms)));
  console.log(`${workload}, frames of ${opsPerFrame} ops, 8 sockets, ${seconds} s per run, ${processors()}`);
  console.log(`Latency from the intended send time, including a driver lag of up to ${lagMs} ms at P50.`);
  console.log(aligned([[...head, 'commits/s', 'failed', 'cores'], ...byRate.flatMap(lines)]));
  console.log(disk.join('\n'));
  return { rows, disk };
});
