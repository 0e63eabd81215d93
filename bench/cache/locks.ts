/**
 * Compares lock ops with and without a cache. Both clusters get the same requests: acquires and releases of
 * many locks, and repeated cached reads of some of them. Without a cache, those reads are served as strong
 * reads. Only the acquires and releases are judged.
 *
 * Two clusters of three processes run side by side and take the load alternately, so both are warm and noise
 * affects both equally. After half of the turns, two new clusters start in the opposite order, because the
 * one that starts first may be placed better by the operating system.
 */
import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ProcessCpu } from '../../loadtest/cpu.ts';
import { median } from '../../loadtest/results/median.ts';
import { aligned } from '../../loadtest/report/text.ts';
import { mergeLatencies, type LoadResult } from '../../loadtest/results/result.ts';
import { printToStderr as say } from '../../src/cli/dev/programs/provide.ts';
import type { RedisServer } from '../../src/cli/dev/servers/redis.ts';
import type { Cluster } from '../../test/servers/cluster.ts';
import { ROOT } from '../../test/servers/holdfast.ts';
import type { Processes } from '../../test/servers/processes.ts';
import { startRedis } from '../../test/servers/redis.ts';
import { runLoadDriver } from '../children.ts';
import { scrapeSum } from '../scrape.ts';

export interface LocksOptions {
  readonly rate: number;
  readonly reads: number;
  readonly readNames: number;
  readonly seconds: number;
  readonly turns: number;
  readonly warmup: number;
}

const PROCESSES = 3;
const SOCKETS = 12;
const NAMES = 32_768;
const READS = join(ROOT, 'bench', 'cache', 'reads.yaml');
const READS_PER_FRAME = 16;
/** The maximum slowdown that a cache may cause. */
const PART = 0.05;

interface Turn {
  readonly achieved: number;
  /** The latency of acquires and releases. */
  readonly p50Ms: number;
  readonly p95Ms: number;
  /** CPU time per op, in µs: Holdfast's main threads, its other threads, etcd, Redis. */
  readonly costs: readonly number[];
}

class Half {
  readonly name: string;
  private readonly processes: Processes;
  private readonly pids: ReadonlyMap<string, number>;
  private readonly namesFile: string;

  private constructor(
    name: string,
    processes: Processes,
    pids: Iterable<readonly [string, number]>,
    namesFile: string,
  ) {
    this.name = name;
    this.namesFile = namesFile;
    this.processes = processes;
    this.pids = new Map([
      ...pids,
      ...processes.places.map((place) => [place.name, place.server.pid] as const),
    ]);
  }

  static async start(name: string, cluster: Cluster, args: string[], redisPid?: number): Promise<Half> {
    await cluster.startShards(1);
    const processes = await cluster.startProcesses(PROCESSES, { args });
    const redis = redisPid === undefined ? [] : [['redis', redisPid] as const];
    const namesFile = join(cluster.folder, 'names.txt');
    const run = randomBytes(3).toString('hex');
    const names = Array.from({ length: NAMES }, (_, i) => `${run}-${String(i).padStart(8, '0')}`);
    await writeFile(namesFile, names.join('\n'));
    return new Half(name, processes, [['etcd', cluster.etcdPids[0][1]], ...redis], namesFile);
  }

  async load({ rate, reads, readNames }: LocksOptions, seconds: number): Promise<Turn> {
    const url = this.processes.places.map(({ wsUrl }) => wsUrl).join(',');
    const all = { url, namesFile: this.namesFile, seconds, warmupSeconds: 1, sockets: SOCKETS };
    const read = { workload: READS, rate: reads, names: readNames, opsPerFrame: READS_PER_FRAME };
    const [{ result, cpu }] = await Promise.all([
      runLoadDriver({ ...all, workload: 'acquire-release', rate, names: NAMES }, this.pids),
      ...(reads > 0 ? [runLoadDriver({ ...all, ...read }, new Map())] : []),
    ]);
    return turnOf(result, cpu);
  }

  /** The share of cached reads served without querying the owner. */
  async hits(): Promise<number> {
    const sum = async (name: string): Promise<number> => {
      const counts = await Promise.all(this.processes.places.map(({ url }) => scrapeSum(url, name)));
      return counts.reduce((total, count) => total + count, 0);
    };
    const hits = await sum('holdfast_cache_hits_total');
    return hits / Math.max(1, hits + (await sum('holdfast_cache_misses_total')));
  }
}

function turnOf({ byOp, achieved }: LoadResult, cpu: ReadonlyMap<string, ProcessCpu>): Turn {
  const { p50Ms, p95Ms } = mergeLatencies([byOp['acquire'], byOp['release']]);
  const holdfasts = [...cpu].filter(([label]) => /^p\d$/.test(label)).map(([, used]) => used);
  const main = holdfasts.reduce((sum, used) => sum + used.main, 0);
  const all = holdfasts.reduce((sum, used) => sum + used.total, 0);
  const cores = [main, all - main, cpu.get('etcd')?.total ?? 0, cpu.get('redis')?.total ?? 0];
  return { achieved, p50Ms, p95Ms, costs: cores.map((used) => (used * 1e6) / achieved) };
}

function row(name: string, of: (value: (turn: Turn) => number) => number): string[] {
  const costs = [0, 1, 2, 3].map((i) => of(({ costs }) => costs[i]).toFixed(1));
  const latencies = [of(({ p50Ms }) => p50Ms), of(({ p95Ms }) => p95Ms)].map((ms) => ms.toFixed(2));
  return [name, of(({ achieved }) => achieved).toFixed(0), ...latencies, ...costs];
}

/** The results of one cluster in one start order. */
interface Found {
  readonly name: 'off' | 'on';
  readonly started: 'first' | 'second';
  readonly turns: Turn[];
  hits: number;
}

/** Starts both clusters in the given order and loads them alternately. */
async function inOrder(cluster: Cluster, redis: RedisServer, options: LocksOptions, isOffFirst: boolean) {
  const both = await cluster.startAnother(isOffFirst ? 'off-first' : 'on-first');
  const args = ['--redis', `redis://127.0.0.1:${redis.port}`];
  const halves: (Found & { half: Half })[] = [];
  for (const name of isOffFirst ? (['off', 'on'] as const) : (['on', 'off'] as const)) {
    const own = await both.startAnother(name);
    const half = await (name === 'on' ? Half.start(name, own, args, redis.pid) : Half.start(name, own, []));
    halves.push({ half, name, started: halves.length === 0 ? 'first' : 'second', turns: [], hits: 0 });
  }
  for (const { half } of halves) await half.load(options, options.warmup);
  for (let turn = 0; turn < options.turns / 2; turn++) {
    // Reverse the order each turn (off on, on off, …), so that drift during the run affects both equally.
    for (const { half, turns } of turn % 2 === 0 ? halves : halves.toReversed()) {
      const found = await half.load(options, options.seconds);
      turns.push(found);
      say(row(`cache ${half.name}`, (value) => value(found)).join('  '));
    }
  }
  for (const found of halves) found.hits = await found.half.hits();
  await both.stop();
  return halves;
}

/** Returns whether the locks are as fast with a cache as without. */
export async function locks(cluster: Cluster, options: LocksOptions): Promise<boolean> {
  const redis = cluster.stopLater(await startRedis(cluster.folder));
  const all: Found[] = [];
  for (const isOffFirst of [true, false]) all.push(...(await inOrder(cluster, redis, options, isOffFirst)));
  const of = (name: string) => all.filter((found) => found.name === name);
  const medianOf = (founds: readonly Found[], value: (turn: Turn) => number): number =>
    median(founds.flatMap(({ turns }) => turns.map(value)));
  const head = ['cache', 'ops/s', 'P50 ms', 'P95 ms', 'µs/op: main threads', 'others', 'etcd', 'Redis'];
  const rows = [
    ...['off', 'on'].map((name) => row(name, (value) => medianOf(of(name), value))),
    ...all.map((found) =>
      row(`${found.name}, started ${found.started}`, (value) => medianOf([found], value)),
    ),
  ];
  // The machine's speed drifts, so compare only adjacent turns.
  const turnsOf = (name: string): Turn[] => of(name).flatMap(({ turns }) => turns);
  const without = turnsOf('off');
  const ratio = (value: (turn: Turn) => number): number =>
    median(turnsOf('on').map((turn, i) => value(turn) / value(without[i])));
  const rate = ratio(({ achieved }) => achieved);
  const p95 = ratio(({ p95Ms }) => p95Ms);
  const isMet = rate >= 1 - PART && p95 <= 1 + PART;
  process.stdout.write(
    `${aligned([head, ...rows])}\n` +
      `with a cache: throughput × ${rate.toFixed(3)}, P95 × ${p95.toFixed(2)}, ` +
      `${(median(of('on').map(({ hits }) => hits)) * 100).toFixed(0)} % of the cached reads were hits. ` +
      `${isMet ? 'Met' : 'MISSED'}: both within ${PART * 100} %\n`,
  );
  return isMet;
}
