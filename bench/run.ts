/**
 * `npm run bench`: compares Holdfast with the ceiling, a program that only commits the same bytes to the same
 * etcd (bench/ceiling/main.ts), and also measures it on the embedded store. The load is an open model over
 * binary WebSockets. etcd runs with fsync, and everything shares this machine.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Command } from 'commander';
import { failuresOf, type Latency } from '../loadtest/results/result.ts';
import { printToStderr as say } from '../src/cli/dev/programs/provide.ts';
import { runWithCluster, type Cluster } from '../test/servers/cluster.ts';
import type { HoldfastServer } from '../test/servers/holdfast.ts';
import { folderBytes, runCeilingProgram, runLoadDriver } from './children.ts';
import { residentBytes, type ProcessCpu } from '../loadtest/cpu.ts';
import { scrapeSum } from './scrape.ts';
import { processors } from '../loadtest/report/machine.ts';
import { aligned, mebibytes } from '../loadtest/report/text.ts';

interface Options {
  readonly rates: readonly number[];
  readonly seconds: number;
  readonly warmup: number;
  readonly shards: number;
  readonly workload: string;
  readonly opsPerFrame: number;
  readonly names: number;
  readonly only: string;
  readonly json: string | undefined;
  readonly nodeArgs: readonly string[];
  readonly workers: string | undefined;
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

function readOptions(): Options {
  const numbers = (text: string): number[] => text.split(',').map(Number);
  const o = new Command('bench')
    .option('--rates <ops/s,…>', 'offered rates', numbers, [66_667, 600_000])
    .option('--seconds <s>', 'measured time of each run', Number, 30)
    .option('--warmup <s>', 'warm-up before each run', Number, 3)
    .option('--shards <n>', 'etcd shards, one member each', Number, 1)
    .option('--workload <name>', 'acquire-release, renew or get', 'acquire-release')
    .option('--ops-per-frame <n>', 'ops per WebSocket frame', Number, 64)
    .option('--names <n>', 'distinct locks', Number, 131_072)
    .option('--only <what,…>', 'ceiling, etcd, embedded', 'ceiling,etcd,embedded')
    .option('--json <file>', 'write the results to this file')
    .option('--workers <n>', 'worker threads of Holdfast (default: chosen by Holdfast)')
    .option(
      '--node-args <flags>',
      'Node.js flags for the server, such as --cpu-prof',
      (text) => text.split(' '),
      [],
    )
    .parse()
    .opts();
  return o as Options;
}

class Bench {
  private readonly options: Options;
  private readonly cluster: Cluster;
  readonly rows: Row[] = [];
  readonly disk: string[] = [];

  constructor(options: Options, cluster: Cluster) {
    this.options = options;
    this.cluster = cluster;
  }

  async run(): Promise<void> {
    const wanted = this.options.only.split(',');
    if (wanted.includes('ceiling') || wanted.includes('etcd')) {
      await this.startEtcd();
      for (const rate of this.options.rates) {
        if (wanted.includes('ceiling')) await this.ceiling(rate);
        if (wanted.includes('etcd')) await this.holdfast('etcd', this.cluster, rate);
      }
      for (const [i, [, pid]] of this.cluster.etcdPids.entries()) this.recordDisk(i, pid);
    }
    if (wanted.includes('embedded')) {
      const withoutEtcd = await this.cluster.startAnother('embedded');
      for (const rate of this.options.rates) await this.holdfast('embedded', withoutEtcd, rate);
      const data = folderBytes(join(withoutEtcd.folder, 'data'));
      this.disk.push(`embedded: data folder ${mebibytes(data)}`);
    }
  }

  private async startEtcd(): Promise<void> {
    await this.cluster.startShards(this.options.shards);
    const { shards, folder } = this.cluster;
    say(`${shards.length} etcd ${shards[0].binary.version}, fsync on, data in ${folder}`);
  }

  private async ceiling(rate: number): Promise<void> {
    say(`ceiling at ${rate} ops/s for ${this.options.seconds} s`);
    const { seconds, warmup, opsPerFrame } = this.options;
    const shards = this.cluster.endpoints;
    const settings = { shards, rate, opsPerFrame, warmupSeconds: warmup, seconds };
    const { result, cpu } = await runCeilingProgram(settings, new Map(this.cluster.etcdPids));
    const { latency, sendLag } = result;
    this.add({
      ...result,
      what: 'ceiling',
      latency,
      sendLagP50Ms: sendLag.p50Ms,
      bad: 0,
      cpu: Object.fromEntries(cpu),
    });
  }

  private async holdfast(store: 'etcd' | 'embedded', cluster: Cluster, rate: number): Promise<void> {
    say(`Holdfast on ${store} at ${rate} ops/s for ${this.options.seconds} s`);
    const { nodeArgs, workers } = this.options;
    const server = await cluster.startHoldfast({
      nodeArgs,
      ...(workers === undefined ? {} : { env: { HOLDFAST_WORKERS: workers } }),
    });
    await this.load(store, rate, server, cluster.etcdPids);
    await server.stop();
  }

  private async load(
    store: 'etcd' | 'embedded',
    rate: number,
    server: HoldfastServer,
    etcdPids: readonly (readonly [string, number])[],
  ): Promise<void> {
    const { seconds, warmup, workload, names, opsPerFrame } = this.options;
    const pids = new Map([['holdfast', server.pid], ...etcdPids]);
    const commits = () => scrapeSum(server.url, 'holdfast_commit_duration_seconds_count');
    const before = await commits();
    const run = { url: server.wsUrl, workload, rate, seconds, warmupSeconds: warmup, names, opsPerFrame };
    const { result, cpu } = await runLoadDriver(run, pids);
    const { latency, sendLag, errors } = result;
    if (Object.keys(errors).length > 0) say(`errors: ${JSON.stringify(errors)}`);
    const { fallingFences } = result.safety;
    if (fallingFences > 0) say(`FALLING FENCING TOKENS: ${fallingFences}`);
    this.add({
      what: `Holdfast, ${store}`,
      offered: result.offered,
      achieved: result.achieved,
      latency,
      sendLagP50Ms: sendLag.p50Ms,
      commitsPerSecond: ((await commits()) - before) / (seconds + warmup),
      bad: failuresOf(result),
      cpu: Object.fromEntries(cpu),
    });
  }

  private recordDisk(shard: number, pid: number): void {
    const member = join(this.cluster.dataFolder(shard), 'm0', 'data', 'member');
    const database = mebibytes(folderBytes(join(member, 'snap')));
    const log = mebibytes(folderBytes(join(member, 'wal')));
    const memory = mebibytes(residentBytes(pid));
    this.disk.push(
      `etcd s${shard}: database and snapshots ${database}, write-ahead log ${log}, memory ${memory}`,
    );
  }

  private add(row: Row): void {
    const { p50Ms, p95Ms, p99Ms, p999Ms, maxMs, count } = row.latency;
    this.rows.push({ ...row, latency: { count, p50Ms, p95Ms, p99Ms, p999Ms, maxMs } });
    say(`  p50 ${p50Ms.toFixed(2)}  p95 ${p95Ms.toFixed(2)}  p99 ${p99Ms.toFixed(2)} ms`);
  }
}

/** The printed table. Ratios compare with the run of the ceiling at the same rate. */
function table(rows: readonly Row[], rates: readonly number[]): string {
  const head = [
    '',
    'offered/s',
    'achieved/s',
    'P50 ms',
    'P95 ms',
    'P99 ms',
    '× ceiling P50/P95/P99',
    'commits/s',
    'failed',
    'cores',
  ];
  const lines = rows.map((row, i) => {
    const rate = rates.toSorted((a, b) => Math.abs(a - row.offered) - Math.abs(b - row.offered))[0];
    const near = (other: Row): boolean => Math.abs(other.offered - rate) <= 0.02 * rate;
    const ceiling = rows.slice(0, i).findLast((other) => other.what === 'ceiling' && near(other));
    const { latency } = row;
    const ratio = (of: 'p50Ms' | 'p95Ms' | 'p99Ms'): string =>
      (latency[of] / ceiling!.latency[of]).toFixed(2);
    const ratios = ceiling === undefined ? '' : `${ratio('p50Ms')} / ${ratio('p95Ms')} / ${ratio('p99Ms')}`;
    const times = [latency.p50Ms, latency.p95Ms, latency.p99Ms].map((ms) => ms.toFixed(2));
    const counts = [row.offered.toFixed(0), row.achieved.toFixed(0)];
    return [
      row.what,
      ...counts,
      ...times,
      ratios,
      row.commitsPerSecond.toFixed(0),
      String(row.bad),
      cores(row),
    ];
  });
  return aligned([head, ...lines]);
}

/** Cores by process; for Holdfast its main thread and its busiest other threads. */
function cores(row: Row): string {
  const short = (value: number): string => value.toFixed(2).replace(/^0/, '');
  const parts = Object.entries(row.cpu).map(([label, { total, main, others }]) => {
    if (label !== 'holdfast') return `${label} ${short(total)}`;
    const busy = others.filter((value) => value >= 0.005).slice(0, 4);
    const rest = total - main - busy.reduce((sum, value) => sum + value, 0);
    return `main thread ${short(main)}, other threads ${[...busy, rest].map(short).join(' + ')}`;
  });
  return parts.join(', ');
}

const options = readOptions();
await runWithCluster('bench', async (cluster) => {
  const bench = new Bench(options, cluster);
  await bench.run();
  const { workload, opsPerFrame, seconds } = options;
  const lines = [
    `${workload}, frames of ${opsPerFrame} ops, 8 sockets, ${seconds} s per run, ${processors()}, Node ${process.version}`,
    'Latency from the intended send time; it includes a driver lag with a P50 of ' +
      `${Math.max(0, ...bench.rows.map((row) => row.sendLagP50Ms)).toFixed(2)} ms at most (its timer counts whole milliseconds).`,
    table(bench.rows, options.rates),
    ...bench.disk,
  ];
  process.stdout.write(`\n${lines.join('\n')}\n`);
  if (options.json !== undefined) {
    await writeFile(options.json, JSON.stringify({ options, rows: bench.rows, disk: bench.disk }, null, 2));
  }
});
